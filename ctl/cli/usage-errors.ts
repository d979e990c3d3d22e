/** Error messages for unknown commands and flags, in etcdctl's format. */
import type { Command, CommanderError } from 'commander';
import { findSimilarNames } from '../../core/util/similar-names.ts';

/** Appends suggestions for `word` to `message`. `usage` is the command whose help lists the valid choices. */
export function formatUnknownName(message: string, word: string, known: Iterable<string>, usage: string): string {
  const names = findSimilarNames(word, known);
  const suggestions =
    names.length === 0 ? '' : `\n\nDid you mean this?\n${names.map((name) => `\t${name}\n`).join('')}`;
  return `${message}${suggestions}\nRun '${usage} --help' for usage.`;
}

/** Maps `config` subcommands that users may expect from other tools to their rosterctl equivalents. */
const CONFIG_EQUIVALENTS: Readonly<Record<string, string>> = {
  rollback: 'config rollback',
  revert: 'config rollback',
  undo: 'config rollback',
  abort: 'config abort',
  promote: 'config promote',
  deploy: 'config publish PREFIX@N',
  release: 'config publish PREFIX -m REASON',
  set: 'config publish PREFIX NAME=VALUE -m REASON',
  copy: 'config publish PREFIX NAME --from OTHER -m REASON',
  history: 'history PREFIX',
  diff: 'diff PREFIX@N PREFIX',
  list: 'config status',
};

/** Formats a commander error. `args` is the command line that commander parsed. */
export function formatUsageError({ code, message }: CommanderError, program: Command, args: readonly string[]): string {
  const path = resolveCommandPath(program, args);
  const command = path.at(-1)!;
  const usage = path.map((one) => one.name()).join(' ');
  const word = /'(.*?)'/.exec(message)?.[1] ?? '';
  if (code === 'commander.unknownOption') {
    const flags = path.flatMap((one) => one.options.map(({ long, short }) => (long ?? short)!));
    return formatUnknownName(`unknown flag: ${word}`, word, flags, usage);
  }
  if (code === 'commander.unknownCommand') {
    const names = command.commands.map((one) => one.name());
    const equivalent =
      command.name() === 'config' && Object.hasOwn(CONFIG_EQUIVALENTS, word) ? CONFIG_EQUIVALENTS[word] : undefined;
    if (equivalent !== undefined) {
      return `unknown command "${word}" for "${usage}"\n\nDid you mean this?\n\trosterctl ${equivalent}`;
    }
    return formatUnknownName(`unknown command "${word}" for "${usage}"`, word, names, usage);
  }
  return message.replace(/^error: /, '');
}

function resolveCommandPath(program: Command, args: readonly string[]): Command[] {
  const path = [program];
  for (const arg of args) {
    const next = path.at(-1)!.commands.find((one) => one.name() === arg);
    if (next !== undefined) path.push(next);
  }
  return path;
}
