/** Observes commands and flags by reading the `--help` output of every command. */
import type { Program, Run } from './build.ts';

/** `roster registrator exec` and `rosterctl --api 2 user add` are the longest commands. */
const WORDS_MAX = 4;
/** These commands take no flags, and not every version accepts `--help` for them. */
const WITHOUT_HELP = ['roster dev', 'roster version', 'rosterctl options'];

export async function observeCommands(run: Run): Promise<string[]> {
  return [
    ...(await crawl(run, 'roster', [])),
    ...(await crawl(run, 'rosterctl', [])),
    ...parseFlags(await run('rosterctl', ['options'])).map((flag) => `flag rosterctl ${flag}`),
    ...(await crawl(run, 'rosterctl', ['--api', '2'])),
  ];
}

async function crawl(run: Run, program: Program, words: readonly string[]): Promise<string[]> {
  const command = [program, ...words].join(' ');
  if (words.length > WORDS_MAX) throw new Error(`the help of ${command} repeats that of its parent`);
  if (WITHOUT_HELP.includes(command)) return [`command ${command}`];
  const help = await run(program, [...words, '--help']);
  const entries = [
    `command ${command}`,
    ...parseUsageWords(command, help).map((word) => `command ${command} ${word}`),
    ...parseFlags(help)
      .filter((flag) => flag !== '-h' && flag !== '--help')
      .map((flag) => `flag ${command} ${flag}`),
  ];
  for (const [name, ...aliases] of parseSubcommands(command, help)) {
    entries.push(...aliases.map((alias) => `command ${command} ${alias}`));
    entries.push(...(await crawl(run, program, [...words, name!])));
  }
  return entries;
}

/** Returns each spelling of each flag, followed by `VALUE` if it requires a value, or `?` if the help does not say. */
export function parseFlags(help: string): string[] {
  return help.split('\n').flatMap((line) => {
    // The server's help ends with bare lists of the flags that it accepts for compatibility with etcd.
    if (/^ (?: --[\w-]+)+$/.test(line))
      return line
        .trim()
        .split(' ')
        .map((name) => `${name} ?`);
    const [, names, placeholder = ''] = /^ {2}((?:--?\w[\w.-]*(?:, )?)+)(?: (\S+))?/.exec(line) ?? [];
    // The server's help shows the default in place of a placeholder.
    const takesValue = /^[^[]/.test(placeholder) && !/^'(?:true|false)'$/.test(placeholder);
    return names?.split(', ').map((name) => (takesValue ? `${name} VALUE` : name)) ?? [];
  });
}

/** Returns the name and aliases of each subcommand that has its own help. */
function parseSubcommands(command: string, help: string): string[][] {
  // The top-level help has no Commands heading.
  const isTopLevel = command === 'roster' || command === 'rosterctl';
  const section = /^Commands:\n(.*?)(?:\n\n|$(?!\n))/ms.exec(help)?.[1] ?? (isTopLevel ? help : '');
  return [...section.matchAll(/^ {2}([a-z][\w|-]*)/gm)]
    .map(([, names]) => names!.split('|'))
    .filter(([name]) => name !== 'help');
}

/** Returns the subcommands that share their parent's help, as in `usage: roster snapshot status FILE`. */
function parseUsageWords(command: string, help: string): string[] {
  return [...help.matchAll(new RegExp(`^(?:usage:| {6}) ${command} ([a-z][a-z-]*)`, 'gm'))].map(([, word]) => word!);
}
