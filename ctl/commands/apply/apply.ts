/**
 * The `apply` command: syncs the keys under a prefix with the files in a directory, such as a Git checkout. It updates
 * only keys that no other client has modified, and deletes only keys that it wrote.
 */

import type { Command } from 'commander';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { APPLY_PREFIX } from '../../../model/prefixes.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';
import { addAutoPromoteFlags, parseAutoPromoteFlags } from '../releases/auto-promote.ts';
import { addWaitFlags, waitForRollout } from '../releases/wait.ts';
import type { ApplyFlags } from './flags.ts';
import { addMappingFlags, readPairs } from './mapping.ts';
import { applyPerDirectory } from './per-directory.ts';
import { prepareApply } from './prefix-apply.ts';
import { locateSource } from './sources.ts';

export function addApplyCommand(program: Command, context: Context): void {
  const command = allowBinaryArgs(program.command('apply [args...]'), { options: ['prefix', 'forceKey'] })
    .usage('<directory> --prefix <prefix> [options]')
    .description('Syncs the keys under a prefix with the files in a directory')
    .requiredOption('--prefix <prefix>', 'key prefix; a trailing slash is added if missing')
    .option('--plan', 'preview the changes; exit with code 2 if there are any')
    .option('--prune', 'delete previously applied keys that are no longer in the directory')
    .option('--per-directory', 'apply each subdirectory to its own prefix, with its own releases')
    .option('--force', 'override all conflicts, and publish values that have failed or were rolled back')
    .option(
      '--force-key <key>',
      'overwrite or delete this key even if another client changed it (repeatable)',
      (key, keys: string[] | undefined) => [...(keys ?? []), key],
    )
    .option(
      '--canary <selector>',
      'canary instances: a count (2), percentage (10%) or label (zone=a, instance=web-2); requires -m',
    );
  addWaitFlags(addAutoPromoteFlags(command)).option(
    '--name <name>',
    'name to track this directory under, when several directories share a prefix',
    'default',
  );
  addMappingFlags(command)
    .option('--all', 'show all changes instead of the first 50')
    .option('--keys-only', 'hide values, which may contain secrets')
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
    .addHelpText(
      'after',
      `
Each file becomes a key: DIR/web/port is stored as PREFIX/web/port. Hidden files
and editor backups are ignored. If another client has changed one of the keys
since the last apply, nothing is written unless you use --force-key. With -m,
the result is published as a release (see rosterctl config publish --help).

Examples:
  $ rosterctl apply config/prod --prefix /config/prod/ --plan
  $ rosterctl apply config/prod --prefix /config/prod/ --prune -m "New ports"
  $ rosterctl apply prod --prefix /config/prod/ --per-directory -m Sale --wait
  $ rosterctl apply values.yaml --lossless --prefix /config/web/
  $ rosterctl apply config-repo --spring --prefix /config/`,
    )
    .action((args: string[], flags: ApplyFlags) => apply(context, args, flags));
}

async function apply(context: Context, args: readonly string[], flags: ApplyFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  if (args.length !== 1) throw new CommandError('apply requires exactly one directory', Exit.BAD_ARGUMENTS);
  if (flags.name === '' || flags.name.includes('/')) {
    throw new CommandError('--name must not be empty or contain slashes', Exit.BAD_ARGUMENTS);
  }
  checkCanaryFlags(context, flags);
  const prefix = ensureTrailingSeparator({ prefix: flags.prefix, separator: '/' });
  const outside = flags.forceKey?.find((key) => !textToByteString(key).startsWith(prefix));
  if (outside !== undefined)
    throw new CommandError(`--force-key ${outside}: expected a key under ${flags.prefix}`, Exit.BAD_ARGUMENTS);
  const path = args[0]!;
  const desired = await readPairs(context, path, prefix, flags);
  const reserved = desired.find(({ key }) => key.startsWith(APPLY_PREFIX));
  if (reserved !== undefined) {
    throw new CommandError(
      `${formatDisplayKey(reserved.key)}: keys under ${APPLY_PREFIX} are reserved for Roster`,
      Exit.INVALID_INPUT,
    );
  }
  if (desired.length === 0 && flags.prune && !flags.force && !flags.perDirectory) {
    const failure = new CommandError(`${path} contains no files: nothing was deleted`);
    failure.hint = 'if this is intended, use --force to delete all previously applied keys';
    throw failure;
  }
  context.setDefaultReason(`applied from ${path}`);
  if (flags.perDirectory) await applyPerDirectory(context, { path, prefix, desired }, flags);
  else {
    const { commit } = await prepareApply(context, { prefix, desired, location: locateSource(path) }, flags);
    if (!flags.plan) await waitForRollout(context, prefix, flags, await commit(context));
  }
  if (flags.plan && format === 'simple') context.print('Plan only: nothing was changed.');
}

function checkCanaryFlags({ globals }: Context, flags: ApplyFlags): void {
  if (flags.canary !== undefined && globals.message === '') {
    throw new CommandError('--canary requires a release message; add -m MESSAGE', Exit.BAD_ARGUMENTS);
  }
  if (flags.canary !== undefined && flags.perDirectory) {
    const failure = new CommandError('--canary cannot be used with --per-directory', Exit.BAD_ARGUMENTS);
    failure.hint = 'to run a canary, apply one subdirectory to its own prefix';
    throw failure;
  }
  parseAutoPromoteFlags(flags);
}
