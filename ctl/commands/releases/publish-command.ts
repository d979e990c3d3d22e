/**
 * The `config publish` command: publishes the keys under a prefix as a release, with or without edits, to all instances
 * or to a canary first.
 */
import type { Command } from 'commander';
import type { ByteString } from '../../../core/util/bytes.ts';
import { findReservedPrefix } from '../../../model/prefixes.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { type AutoPromoteFlags, addAutoPromoteFlags, autoPromote, parseAutoPromoteFlags } from './auto-promote.ts';
import { type EditFlags, readEdits } from './edits.ts';
import { toOwnChange } from './outcome.ts';
import { rejectMistypedPrefix } from './prefix-typos.ts';
import { type PublishFlags, publish } from './publish.ts';
import { parseConfigRef } from './releases.ts';
import { addWaitFlags, type WaitFlags, waitForRollout } from './wait.ts';

type CommandFlags = EditFlags & PublishFlags & AutoPromoteFlags & WaitFlags;

export function addPublishCommand(config: Command, context: Context): void {
  const command = config.command('publish [args...]');
  allowBinaryArgs(command, { args: [0, Number.POSITIVE_INFINITY], options: ['from'] })
    .usage('<prefix>[@N] [NAME=VALUE]... -m <text> [options]')
    .description('Publishes the keys under a prefix as a numbered release')
    .option('--delete <name>', 'delete an option (repeatable)', (name, names: string[]) => [...names, name], [])
    .option('--from <prefix>', 'copy the named options from this prefix; db/* matches everything under db/')
    .option('--canary <selector>', 'canary instances: a count (2), percentage (10%) or label (zone=a, instance=web-2)');
  addWaitFlags(addAutoPromoteFlags(command))
    .option('--plan', 'preview the changes; exit with code 2 if there are any')
    .option('--force', 'publish values that have failed before; with <prefix>@N, also overwrite drift')
    .option('--allow-empty', 'publish an empty release of a prefix whose keys were all deleted')
    .option('--keys-only', 'hide values, which may contain secrets')
    .addHelpText(
      'after',
      `
A release records all values under the prefix, with an author, time and message.
Clients can still read the keys as usual. <prefix>@N, such as /config/web/@2,
refers to release N. See also config promote, config abort and config rollback.

Examples:
  $ rosterctl config publish /config/web/ -m "First release"
  $ rosterctl config publish /config/web/ port=9090 db/pool=20 -m "Scale up"
  $ rosterctl config publish /config/web/ db/pool=50 -m Sale --canary 10%
  $ rosterctl config publish /config/web/@2 --canary 50% --promote-after 10m
  $ rosterctl config publish /config/web/ --from /config/test/ 'db/*' -m Sale`,
    )
    .action((args: string[], flags: CommandFlags) => runPublish(context, args, flags));
}

async function runPublish(context: Context, args: readonly string[], flags: CommandFlags): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const [name, ...options] = args;
  if (name === undefined) throw new CommandError('config publish requires a prefix', Exit.BAD_ARGUMENTS);
  const place = parseConfigRef(name);
  rejectReservedPrefix(place.prefix);
  const isRepublish = place.release !== undefined;
  if (isRepublish && options.length + flags.delete.length > 0) {
    throw new CommandError(`cannot modify ${name}; publish the changes as a new release`, Exit.BAD_ARGUMENTS);
  }
  const promoteAfter = parseAutoPromoteFlags(flags);
  if (!isRepublish) await rejectMistypedPrefix(context, name);
  const edits = isRepublish ? new Map() : await readEdits(context, place.prefix, options, flags);
  const start = (lease: bigint) => publish(context, { place, edits, flags, lease });
  const isAutomatic = promoteAfter !== undefined && flags.plan !== true;
  const outcome = await (isAutomatic ? autoPromote(context, place.prefix, promoteAfter, start) : start(0n));
  await waitForRollout(context, place.prefix, flags, toOwnChange(outcome));
}

/** Throws a CommandError if the prefix overlaps keys that are reserved for Roster. */
function rejectReservedPrefix(prefix: ByteString): void {
  const reserved = findReservedPrefix(prefix);
  if (reserved === undefined) return;
  const name = prefix === '' ? 'all keys' : formatDisplayKey(prefix);
  throw new CommandError(
    `${name}: keys under ${reserved} are reserved for Roster and cannot be published`,
    Exit.BAD_ARGUMENTS,
  );
}
