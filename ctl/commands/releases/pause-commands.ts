/** The `config pause`, `config resume` and `config restart` commands. */
import type { Command } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { readsUnder } from '../../../model/releases/reads.ts';
import { pauseRollouts, readPause, restartGroups, resumeRollouts } from '../../../model/rollouts/operations.ts';
import {
  findBlockedMember,
  type GroupProgress,
  isRollingOut,
  listForcible,
  listUnpacedSubscribers,
  type ReportedHalt,
} from '../../../model/rollouts/progress.ts';
import { readIfPermitted, type Store } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { warnUnpausableMembers } from '../rollouts/format.ts';
import { describePause, formatDetail, suggestResume } from '../rollouts/problems.ts';
import { formatConfigCommand, suggestUndo } from '../rollouts/undo.ts';
import { formatNameList } from '../services/format.ts';
import { rethrowForUser } from './errors.ts';
import { rejectMistypedPrefix } from './prefix-typos.ts';
import { getAuthor } from './publish.ts';
import { openReader, openStore, parseConfigRef } from './releases.ts';
import { addWaitFlags, type WaitFlags, waitForRollout } from './wait.ts';

type ResumeFlags = WaitFlags & { force?: boolean };

const NO_RESTART = 'these instances take no turns on this prefix, or need an upgrade';

export function addPauseCommands(config: Command, context: Context): void {
  allowBinaryArgs(config.command('pause [args...]'))
    .usage('<prefix> [options]')
    .description('Halts the rollouts of a prefix until you resume them or roll back')
    .action((args: string[]) => pause(context, args));
  const command = allowBinaryArgs(config.command('resume [args...]'))
    .usage('<prefix> [options]')
    .description('Continues a paused or halted rollout; an instance that failed retries last')
    .option(
      '--force',
      'also restart although too few instances are serving, and let all unhealthy instances try the change at once',
    );
  addWaitFlags(command).action((args: string[], flags: ResumeFlags) => resume(context, args, flags));
  const restartCommand = allowBinaryArgs(config.command('restart [args...]'))
    .usage('<prefix> [options]')
    .description('Restarts the instances of a prefix in turn with the same values, for a new binary or certificate');
  addWaitFlags(restartCommand).action((args: string[], flags: WaitFlags) => restart(context, args, flags));
}

async function parsePrefix(context: Context, command: string, args: readonly string[]): Promise<ByteString> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const [name = ''] = args;
  const { prefix, release } = parseConfigRef(name);
  if (args.length !== 1 || name === '' || release !== undefined)
    throw new CommandError(`config ${command} requires one prefix, without @N`, Exit.BAD_ARGUMENTS);
  await rejectMistypedPrefix(context, name);
  return prefix;
}

const toJsonKey = (prefix: ByteString) => encodeJsonKey(byteStringToText(prefix));
const hasPendingChange = (group: GroupProgress): boolean => group.halts.length > 0 || isRollingOut(group);
const formatNames = (names: readonly string[]): string => sanitizeForTerminal(formatNameList([...new Set(names)]));

async function pause(context: Context, args: readonly string[]): Promise<void> {
  const prefix = await parsePrefix(context, 'pause', args);
  const [store, reader, name] = [openStore(context), openReader(context), formatDisplayKey(prefix)];
  const state = await reader.readState(prefix);
  const readGroups = () => readIfPermitted(store, new ProgressReader(context.client, context.call).read(prefix));
  const readsPrefix = ({ records }: GroupProgress) =>
    records.some(({ stamps }) => Object.hasOwn(stamps, byteStringToUtf8(prefix)));
  if (state.kind === 'unreleased' && (await readGroups())?.some(readsPrefix) === false)
    throw new CommandError(`${name} has no releases, and no instance takes turns on it`, Exit.INVALID_INPUT);
  await pauseRollouts(store, prefix, getAuthor(context));

  const groups = await readGroups();
  const members = groups?.flatMap((group) => group.members) ?? [];
  const restarting = members.flatMap(({ instance, state }) => (state === 'restarting' ? instance : []));
  const paused = groups?.flatMap((group) => (group.members.length > 0 ? group.group : []));
  if (context.globals.format === 'json')
    context.print(JSON.stringify({ prefix: toJsonKey(prefix), paused, restarting: groups && restarting }));
  else {
    context.print(`Paused the rollouts of ${name}.`);
    const details = [
      ...formatDetail('Finishing', restarting.length > 0 ? [formatNames(restarting)] : []),
      ...formatDetail('To undo', groups?.some(hasPendingChange) ? suggestUndo(state, []) : []),
      ...formatDetail('To continue', [formatConfigCommand('resume', byteStringToUtf8(prefix))]),
    ];
    for (const line of details) context.print(`  ${line}`);
  }
  if (groups === undefined) {
    context.warn("Warning: cannot confirm the pause: no permission to read the instances' reports");
    return;
  }
  warnUnpausableMembers(context, groups, byteStringToUtf8(prefix));
  const unpaced = listUnpacedSubscribers((await readIfPermitted(store, reader.readSubscribers(state))) ?? [], groups);
  if (unpaced.length > 0)
    context.warn(
      `Warning: these instances take no turns, and still get every change at once:\n  ${formatNames(unpaced.map((each) => each.name))}`,
    );
  else if (members.length === 0) context.warn(`Warning: no instance reports that it takes turns on ${name}`);
}

async function resume(context: Context, args: readonly string[], flags: ResumeFlags): Promise<void> {
  const prefix = await parsePrefix(context, 'resume', args);
  const store = openStore(context);
  const groups = await new ProgressReader(context.client, context.call).read(prefix);
  const isPaused = (await readPause(store, prefix)) !== undefined;
  const isLifted = ({ record, pause }: ReportedHalt): boolean =>
    pause === undefined ? record !== undefined : pause.prefix === byteStringToUtf8(prefix);
  const resumed = groups.filter(
    (group) => group.halts.some(isLifted) || (flags.force && listForcible(group).length > 0),
  );
  if (resumed.length === 0 && !isPaused) throw explainRefusal(prefix, groups);
  await resumeRollouts(store, prefix, { force: flags.force === true });
  const names = resumed.map(({ group }) => group);
  if (context.globals.format === 'json') context.print(JSON.stringify({ prefix: toJsonKey(prefix), resumed: names }));
  else if (names.length === 0) context.print(`${formatDisplayKey(prefix)} is no longer paused.`);
  else for (const group of names) context.print(`Resumed the rollout of ${sanitizeForTerminal(group)}.`);
  await waitForRollout(context, prefix, flags);
}

async function restart(context: Context, args: readonly string[], flags: WaitFlags): Promise<void> {
  const prefix = await parsePrefix(context, 'restart', args);
  const [store, reader, name] = [openStore(context), openReader(context), formatDisplayKey(prefix)];
  const readers = await new ProgressReader(context.client, context.call).read(prefix);
  const released = await reader.resolvePrefix(prefix);
  // Rejects a prefix that contains releases, for which the wait would fail after the request.
  const state = flags.wait
    ? await reader.readConfiguration(released).catch(rethrowForUser)
    : await reader.readState(released);
  await assertNotHalted(store, [released, prefix, ...readers.map((group) => utf8ToByteString(group.prefix))], readers);
  const subscribers = (await readIfPermitted(store, reader.readSubscribers(state))) ?? [];
  const isOwn = (group: GroupProgress): boolean => group.prefix.startsWith(byteStringToUtf8(prefix));
  const skipped = [
    ...readers
      .flatMap((group) => group.members.filter((each) => !isOwn(group) || each.restart === undefined))
      .map(({ instance }) => instance),
    ...listUnpacedSubscribers(
      subscribers.filter(({ reads }) => readsUnder(reads, prefix)),
      readers,
    ).map((each) => each.name),
  ];
  const other = readers.find((group) => !isOwn(group));
  if (!readers.some((group) => isOwn(group) && group.members.length > 0)) {
    const failure = new CommandError(`no instance takes turns on ${name}`, Exit.INVALID_INPUT);
    if (other) failure.hint = `a group belongs to its last prefix; run ${formatConfigCommand('restart', other.prefix)}`;
    throw failure;
  }
  const names = `  ${formatNames(skipped)}`;
  if (skipped.length > 0 && flags.wait) {
    const failure = new CommandError(`${NO_RESTART}:\n${names}`);
    failure.hint = 'nothing was restarted; to restart the others, omit --wait';
    throw failure;
  }
  const restarting = (await restartGroups(store, prefix)).map(({ group }) => group);
  if (context.globals.format === 'json') context.print(JSON.stringify({ prefix: toJsonKey(prefix), restarting }));
  else
    for (const group of restarting)
      context.print(`Asked the instances of ${sanitizeForTerminal(group)} to restart in turn.`);
  if (skipped.length > 0) context.warn(`Warning: ${NO_RESTART}:\n${names}`);
  await waitForRollout(context, prefix, flags);
}

async function assertNotHalted(
  store: Store,
  prefixes: readonly ByteString[],
  groups: readonly GroupProgress[],
): Promise<void> {
  const pauses = await Promise.all(
    [...new Set(prefixes)].map((each) => readIfPermitted(store, readPause(store, each))),
  );
  const [pause, halted] = [pauses.find(Boolean), groups.find(({ halts }) => halts.length > 0)];
  if (pause === undefined && halted === undefined) return;
  const failure = new CommandError(
    pause ? describePause(pause) : `the rollout of ${sanitizeForTerminal(halted!.group)} is halted`,
  );
  failure.hint = pause
    ? `run ${formatConfigCommand('resume', pause.prefix)} first`
    : `for the cause, run ${formatConfigCommand('status', halted!.prefix)}`;
  throw failure;
}

function explainRefusal(prefix: ByteString, groups: readonly GroupProgress[]): CommandError {
  const halted = groups.find(({ halts }) => halts.length > 0);
  const blocked = groups.find(findBlockedMember);
  const halt = halted?.halts[0];
  const other = halt?.pause ? 'another prefix is paused' : 'the halted rollout belongs to another prefix';
  const failure = new CommandError(
    halted === undefined ? `no rollout of ${formatDisplayKey(prefix)} is halted` : other,
  );
  if (halted !== undefined)
    failure.hint = `${halt?.pause ? '' : 'a group belongs to its last prefix; '}run ${suggestResume(halted, halt)}`;
  else if (blocked !== undefined)
    failure.hint = `too few instances are serving; to restart anyway, run ${suggestResume(blocked)} --force`;
  return failure;
}
