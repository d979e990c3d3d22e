/** The `config status` command: shows which release each instance is running and why any are out of sync. */
import type { Command } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { describeDeletion, isDeleted } from '../../../model/releases/deletion.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import { CONFIGURATIONS_PREFIX } from '../../../model/releases/prefixes.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { readsUnder } from '../../../model/releases/reads.ts';
import { getCanaryRelease, getStableRelease } from '../../../model/releases/state.ts';
import { findCanaryFailure, isInSync, type Subscriber } from '../../../model/releases/subscribers.ts';
import { hasUnreleasedValues, listRows, type Row } from '../../../model/rollout-status/rows.ts';
import { isHeld, isLost } from '../../../model/rollout-status/unreported.ts';
import type { Pause } from '../../../model/rollouts/controls.ts';
import { readPause } from '../../../model/rollouts/operations.ts';
import {
  type GroupProgress,
  isRollingOut,
  listUncoordinatedSubscribers,
  selectReaders,
} from '../../../model/rollouts/progress.ts';
import { readIfPermitted } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { warnPartialResult } from '../../queries/own-permissions.ts';
import { describeGroup, describeMember, warnUnpausableMembers } from '../rollouts/format.ts';
import { describePause } from '../rollouts/problems.ts';
import { formatConfigCommand } from '../rollouts/undo.ts';
import { formatNameList } from '../services/format.ts';
import { UNCHANGED_CANARY } from './errors.ts';
import { ListingCache } from './listing-cache.ts';
import { rejectMistypedPrefix } from './prefix-typos.ts';
import { loadConfiguration, openReader, parseConfigRef } from './releases.ts';
import { createRolloutStatus, createStatus, formatJson, type JsonStatus } from './status-json.ts';
import { printSilent, readUnreported, warnHeld, warnLost } from './unreachable.ts';

/** Exit code when an instance is out of sync. */
const EXIT_OUT_OF_SYNC = 2;

export function addStatusCommand(config: Command, context: Context): void {
  allowBinaryArgs(config.command('status [args...]'))
    .usage('[<prefix>] [options]')
    .description("Shows each instance's release and any rollout; exits with code 2 if any instance is out of sync")
    .option('--all', 'list all instances, including those that are in sync')
    .action((args: string[], { all = false }: { all?: boolean }) => showStatus(context, args, all));
}

export async function showStatus(context: Context, args: readonly string[], all: boolean): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  if (args.length > 1) throw new CommandError('config status accepts at most one prefix', Exit.BAD_ARGUMENTS);
  const [name] = args;
  const isOverview = name === undefined;
  if (!isOverview) await rejectMistypedPrefix(context, name);
  const store = new ListingCache(context);
  const reader = openReader(context, store);
  // For a part of a configuration, the releases are those of the whole, and the instances are those that read the part.
  const part = isOverview ? '' : parseConfigRef(name).prefix;
  const prefixes = isOverview ? await reader.listConfigurations() : [await reader.resolvePrefix(part)];
  if (store.partialPrefixes.has(CONFIGURATIONS_PREFIX)) warnPartialResult(context, 'configurations');
  const statuses: JsonStatus[] = [];
  const allSubscribers: Subscriber[][] = [];
  let findSubscribers: Awaited<ReturnType<typeof reader.readReports>> | undefined;
  const progress = new ProgressReader(context.client, context.call, store);
  const allGroups = (await readIfPermitted(store, progress.read(part))) ?? [];
  const stamps = await progress.readStamps(allGroups);
  const isUnder = (prefix: ByteString, group: GroupProgress): boolean =>
    utf8ToByteString(group.prefix).startsWith(prefix);
  if (allGroups.some((group) => group.halts.length + group.crashes.length > 0 || isRollingOut(group)))
    context.exitCode = EXIT_OUT_OF_SYNC;
  for (const prefix of prefixes) {
    const readers = isOverview ? selectReaders(allGroups, byteStringToUtf8(prefix)) : allGroups;
    // The overview describes each group once, under its own prefix.
    const groups = isOverview ? readers.filter((group) => isUnder(prefix, group)) : readers;
    const configuration = await (isOverview ? loadOrWarn : loadConfiguration)(context, prefix);
    if (configuration === undefined || configuration.isDamaged) context.exitCode = EXIT_OUT_OF_SYNC;
    if (configuration === undefined) continue;
    const isReleased = configuration.kind !== 'unreleased';
    if (isReleased) findSubscribers ??= await reader.readReports(isOverview ? '' : prefix);
    const subscribers = isReleased
      ? findSubscribers!(configuration).filter(({ reads }) => readsUnder(reads, part))
      : [];
    const rows = listRows({ stamps, hasDrift: hasUnreleasedValues(configuration) }, { subscribers, groups: readers });
    const isPart = !isOverview && part !== prefix;
    const pause = (await readPause(store, prefix)) ?? (isPart ? await readPause(store, part) : undefined);
    const groupLines = [
      ...groups.flatMap((group) => describeGroup(group, rows, configuration)),
      ...describeIdlePause(pause, groups),
    ];
    const hasHeld = async (): Promise<boolean> =>
      (await readUnreported(context, { prefixes: [prefix], subscribers, groups })).rows.some(isHeld);
    if (!isReleased && groupLines.length === 0 && !(await hasHeld()))
      throw noReleasesError(prefix, (await readIfPermitted(store, reader.listConfigurations())) ?? []);
    allSubscribers.push(subscribers);
    if (!subscribers.every(isInSync)) context.exitCode = EXIT_OUT_OF_SYNC;
    if (format === 'json') statuses.push(createStatus(configuration, { subscribers, groups }, rows, pause));
    else {
      if (isOverview) context.print(formatDisplayKey(prefix));
      if (isPart) context.print(`${formatDisplayKey(part)} is released as part of ${formatDisplayKey(prefix)}.`);
      const lines = [...(isReleased ? formatLines(configuration, rows, all) : []), ...groupLines];
      for (const line of lines) context.print(isOverview ? `  ${line}` : line);
    }
    if (pause !== undefined) warnUnpausableMembers(context, readers, pause.prefix);
    if (
      !isPart &&
      configuration.kind === 'canary' &&
      findCanaryFailure(configuration, subscribers)?.kind === 'unchanged'
    )
      context.warn(`Warning: ${UNCHANGED_CANARY}`);
    const uncoordinated = listUncoordinatedSubscribers(subscribers, allGroups).map(({ name }) => name);
    if (uncoordinated.length > 0)
      context.warn(
        `Warning: these instances of ${sanitizeForTerminal(formatDisplayKey(prefix))} restart without taking turns:\n  ${formatNameList(uncoordinated)}`,
      );
  }
  // A prefix can have a rollout without having any releases.
  for (const group of isOverview ? allGroups : []) {
    const rows = listRows({ stamps, hasDrift: true }, { subscribers: [], groups: [group] });
    const lines = describeGroup(group, rows);
    if (lines.length === 0 || prefixes.some((prefix) => isUnder(prefix, group))) continue;
    const prefix = utf8ToByteString(group.prefix);
    if (format === 'json') statuses.push(createRolloutStatus(prefix, group, rows));
    else for (const line of [formatDisplayKey(prefix), ...lines.map((text) => `  ${text}`)]) context.print(line);
  }
  // These cover the prefixes that have rollouts but no releases.
  const ranges = allGroups.flatMap(({ records }) => records.flatMap(({ stamps }) => Object.keys(stamps)));
  const shown = [...new Set([...prefixes, ...ranges.filter((range) => range.endsWith('/')).map(utf8ToByteString)])];
  const scope = { prefixes: isOverview ? prefixes : [part], subscribers: allSubscribers.flat(), groups: allGroups };
  const unreported = await readUnreported(context, scope, shown);
  if (format === 'json') context.print(formatJson(statuses, unreported, isOverview));
  else if (prefixes.length === 0)
    context.print('No releases yet. To create one: rosterctl config publish PREFIX -m MESSAGE');
  if (format !== 'json') printSilent(context, unreported.rows, all);
  warnHeld(context, unreported.rows);
  warnLost(context, unreported.rows.filter(isLost));
  if (unreported.rows.some(isHeld)) context.exitCode = EXIT_OUT_OF_SYNC;
}

/** A pause that holds back a change is shown with the group. */
function describeIdlePause(pause: Pause | undefined, groups: readonly GroupProgress[]): string[] {
  if (pause === undefined || groups.some(({ halts }) => halts.some((halt) => halt.pause?.prefix === pause.prefix)))
    return [];
  return [
    `Changes will wait, because ${describePause(pause)}.`,
    `  To continue:  ${formatConfigCommand('resume', pause.prefix)}`,
  ];
}

/** One unreadable configuration must not hide the others. */
async function loadOrWarn(context: Context, prefix: ByteString): Promise<Configuration | undefined> {
  try {
    return await loadConfiguration(context, prefix);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.warn(`Warning: skipped ${formatDisplayKey(prefix)}: ${error.message}`);
    return undefined;
  }
}

function noReleasesError(prefix: ByteString, released: readonly ByteString[]): CommandError {
  const failure = new CommandError(`${formatDisplayKey(prefix)} has no releases yet`, Exit.INVALID_INPUT);
  if (released.length > 0)
    failure.hint = `prefixes with releases: ${released.slice(0, 5).map(formatDisplayKey).join(', ')}`;
  return failure;
}

function formatLines(configuration: Configuration, rows: readonly Row[], all: boolean): string[] {
  const [stable, canary] = [getStableRelease(configuration), getCanaryRelease(configuration)];
  const lines = [stable, ...(canary === undefined ? [] : [canary])].flatMap((release) => {
    const due = rows.filter(({ subscriber }) => (subscriber?.due ?? stable) === release);
    const running = due.filter(({ state }) => state === 'updated');
    const drifted = due.filter(({ cause }) => cause === 'drift').map(({ name }) => name);
    const count =
      due.length === 0 ? 'no instances report this release' : `running on ${running.length} of ${due.length} instances`;
    return [
      `Release ${release}${release === canary ? ' (canary)' : ''}: ${count}.`,
      ...new Set(due.flatMap((row) => explainRow(row) ?? [])),
      ...(drifted.length > 0 ? [`  Unknown because of the drift: ${formatNameList(drifted)}`] : []),
      ...(all ? running.map(({ name }) => `  ${name}`) : []),
    ];
  });
  const drift = findDrift(configuration);
  if (drift.length > 0) lines.push(`Drift (changed outside a release): ${drift.map(formatDisplayKey).join(', ')}`);
  if (isDeleted(configuration.entries.size, configuration.stable)) {
    const deletion = { prefix: formatDisplayKey(configuration.prefix), release: getStableRelease(configuration) };
    lines.push(`Warning: ${describeDeletion(deletion)}`);
  }
  return lines.map(sanitizeForTerminal);
}

/** Returns undefined if the instance is updated, or another line explains it. */
function explainRow({ name, state, cause, subscriber, member }: Row): string | undefined {
  // The group's lines explain these. Their reports lag, or describe a run that has ended.
  if (cause === 'crashing' || cause === 'unhealthy' || member?.state === 'restarting') return undefined;
  if (cause === 'halted' && subscriber?.runs === subscriber?.due) return undefined;
  if (member?.state === 'starting') return `  ${describeMember(member)}`;
  if (subscriber !== undefined && !isInSync(subscriber)) return formatOutOfSync(subscriber);
  if (state === 'unconfirmed') return `  ${name}: reload sent, not confirmed`;
  return state === 'waiting' ? `  ${name} has not applied the current values` : undefined;
}

function formatOutOfSync({ name, runs, due, rejection }: Subscriber): string {
  const start = `  ${name} ${runs === 0 ? 'has no release loaded' : `is running release ${runs}`}`;
  if (rejection === undefined) return start;
  if (runs === due) return `${start} but rejected the current values: ${rejection.why}`;
  return `${start} because it rejected release ${rejection.release}: ${rejection.why}`;
}
