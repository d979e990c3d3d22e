/** Decides whether an output needs the proxy's check, which takes as long as the reload. */

/**
 * `validated` matches what the built-in template derives from instances and plain routes. Their grammar admits nothing that
 * the proxy rejects, so two outputs that are otherwise equal get the same verdict.
 */
export function differOnlyIn(validated: RegExp, before: Buffer, after: Buffer): boolean {
  const strip = (output: Buffer): string => output.toString('latin1').replace(validated, '');
  return strip(before) === strip(after);
}

export const joinPatterns = (...patterns: readonly string[]): RegExp => new RegExp(patterns.join('|'), 'g');

export const ENDPOINT = String.raw`(?:[\d.]+|\[[\da-f:.]+\]):\d+`;
