/** HAProxy accepts a frontend's directive in a backend, and only warns that it ignores it. */

/** Returns those warnings in the output of a check that name a line, without the names of the sample's backends. */
export function listIgnoredDirectives(output: string): string[] {
  return output.split('\n').flatMap((line) => {
    const [, position, warning] = /^\[WARNING\].*?\[([^[\]]+:\d+)\] ?: (.*\bignored\b.*)/.exec(line) ?? [];
    if (warning === undefined) return [];
    const reason = warning.replace(/^backend '[^']*' : /, '').replace(/backend '[^']*'/, 'a backend');
    return `${position}: ${reason.replace(/\.$/, '')}`;
  });
}
