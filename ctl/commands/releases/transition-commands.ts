/**
 * The `config promote`, `config abort` and `config rollback` commands. Each performs only its named transition,
 * regardless of the current state.
 */
import type { Command } from 'commander';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { isRollbackTarget } from '../../../model/releases/failed-values.ts';
import { assertNoCanary } from '../../../model/releases/publication.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { wasEverStable } from '../../../model/releases/release.ts';
import type { CanaryState, ReleasedState } from '../../../model/releases/state.ts';
import { type CanaryFailure, findCanaryFailure } from '../../../model/releases/subscribers.ts';
import { readCurrentOutcomes } from '../../../model/rollout-status/failed-release.ts';
import { readIfPermitted } from '../../../model/store.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { rethrowForUser, UNCHANGED_CANARY } from './errors.ts';
import { type PublishOutcome, toOwnChange } from './outcome.ts';
import { rejectMistypedPrefix } from './prefix-typos.ts';
import { endCanary, type PublishFlags, publish } from './publish.ts';
import { loadConfiguration, openReader, openStore, parseConfigRef, requireRelease } from './releases.ts';
import { addWaitFlags, type WaitFlags, waitForRollout } from './wait.ts';

type RollbackFlags = PublishFlags & { to?: number };

const SKIP_REASONS = {
  failed: 'failed',
  incomplete: 'was not rolled out completely',
  repeats: 'has the values of a failed release',
} as const;

export function addTransitionCommands(config: Command, context: Context): void {
  const add = <Flags>(
    name: string,
    description: string,
    run: (state: Configuration & ReleasedState, flags: Flags) => Promise<PublishOutcome | undefined>,
  ): Command => {
    const command = allowBinaryArgs(config.command(`${name} [args...]`))
      .usage(name === 'rollback' ? '<prefix> [options]' : '<prefix>[@N] [options]')
      .description(description);
    return addWaitFlags(command).action(async (args: string[], flags: Flags & WaitFlags) => {
      const state = await load(context, name, args);
      const outcome = await run(state, flags);
      await waitForRollout(context, state.prefix, flags, toOwnChange(outcome));
    });
  };
  const addWriteFlags = (command: Command): Command =>
    command
      .option('--plan', 'preview the changes; exit with code 2 if there are any')
      .option('--force', 'overwrite all drift (changes made outside a release), and accept values that have failed')
      .option('--keys-only', 'hide values, which may contain secrets');
  addWriteFlags(
    add(
      'promote',
      'Rolls out the canary release to all instances; with @N, only if it is release N',
      (state, flags: PublishFlags) => promote(context, state, flags),
    ),
  );
  add(
    'abort',
    'Returns the canary instances to the stable release; with @N, only if the canary is release N',
    (state) => endCanary(context, requireCanary(state), state.record.release, {}),
  );
  const rollback = add(
    'rollback',
    'Restores the values of an earlier release, as a new release',
    (state, flags: RollbackFlags) => rollBack(context, state, flags).catch(rethrowForUser),
  );
  addWriteFlags(
    rollback.option(
      '--to <n>',
      'release number (default: the newest earlier release that is not failed or incomplete)',
      createIntegerParser('to'),
    ),
  );
}

async function load(
  context: Context,
  command: string,
  args: readonly string[],
): Promise<Configuration & ReleasedState> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const [name] = args;
  if (name === undefined || args.length > 1)
    throw new CommandError(`config ${command} requires one prefix`, Exit.BAD_ARGUMENTS);
  const { prefix, release } = parseConfigRef(name);
  if (release !== undefined && command === 'rollback') {
    const failure = new CommandError(`config rollback requires a prefix without @${release}`, Exit.BAD_ARGUMENTS);
    failure.hint = `use --to ${release}`;
    throw failure;
  }
  await rejectMistypedPrefix(context, name);
  const configuration = await loadConfiguration(context, prefix);
  if (configuration.kind === 'unreleased')
    throw new CommandError(`${formatDisplayKey(prefix)} has no releases yet`, Exit.INVALID_INPUT);
  const canary = release === undefined ? undefined : requireCanary(configuration).canary.release;
  if (canary !== release)
    throw new CommandError(`the canary of ${formatDisplayKey(prefix)} is release ${canary}, not ${release}`);
  return configuration;
}

function requireCanary(state: ReleasedState): CanaryState {
  if (state.kind === 'canary') return state;
  throw new CommandError(
    `${formatDisplayKey(state.prefix)} has no canary in progress; release ${state.record.release} is stable`,
  );
}

/** Warns about failures that the canaries report, but leaves the decision to the operator. */
async function promote(
  context: Context,
  configuration: ReleasedState,
  flags: PublishFlags,
): Promise<PublishOutcome | undefined> {
  const state = requireCanary(configuration);
  const subscribers = await readIfPermitted(openStore(context), openReader(context).readSubscribers(state));
  const failure = findCanaryFailure(state, subscribers ?? []);
  // Without --force, a rejection is an error.
  if (failure !== undefined && (flags.force || failure.kind !== 'rejected'))
    context.warn(`Warning: ${describeFailure(failure)}`);
  return endCanary(context, state, state.canary.release, flags);
}

function describeFailure(failure: CanaryFailure): string {
  if (failure.kind === 'rejected') return sanitizeForTerminal(`${failure.name} rejected this release: ${failure.why}`);
  if (failure.kind === 'unchanged') return UNCHANGED_CANARY;
  if (failure.kind === 'no-instances') return 'no instance reports that it has run this release';
  return `${pluralize(failure.names.length, 'canary instance')} did not apply this release`;
}

async function rollBack(
  context: Context,
  state: Configuration & ReleasedState,
  flags: RollbackFlags,
): Promise<PublishOutcome | undefined> {
  assertNoCanary(state);
  const { prefix, record } = state;
  const name = formatDisplayKey(prefix);
  if (flags.to === undefined && record.previous === 0) {
    const failure = new CommandError(`${name} has no release before release ${record.release}`, Exit.INVALID_INPUT);
    failure.hint = `to undo changes made outside a release, add --to ${record.release} --force`;
    throw failure;
  }
  const target = await requireRelease(context, prefix, flags.to ?? (await findRollbackTarget(context, state)));
  if (!wasEverStable(target.record)) {
    const failure = new CommandError(`release ${target.number} of ${name} is an aborted canary`, Exit.INVALID_INPUT);
    failure.hint = `to publish it anyway, run rosterctl config publish ${shellQuoteKey(`${prefix}@${target.number}`)}`;
    throw failure;
  }
  const ref = { prefix, release: target.number };
  return publish(context, { place: ref, edits: new Map(), flags, lease: 0n, expectedCanary: null });
}

async function findRollbackTarget(context: Context, state: Configuration & ReleasedState): Promise<number> {
  const { prefix, record } = state;
  const { haltSource } = new ProgressReader(context.client, context.call);
  const outcomes = await readCurrentOutcomes(openStore(context), haltSource, state);
  if (outcomes.size === 0) return record.previous;
  const history = await openReader(context).readHistory(prefix);
  for (const release of history) {
    const { number } = release;
    if (isRollbackTarget(prefix, release, record.release, history, outcomes)) return number;
    if (number >= record.release || !wasEverStable(release.record)) continue;
    context.warn(`Skipping release ${number}, which ${SKIP_REASONS[outcomes.get(number) ?? 'repeats']}.`);
  }
  const failure = new CommandError(
    `every earlier release of ${formatDisplayKey(prefix)} has failed or is incomplete`,
    Exit.INVALID_INPUT,
  );
  failure.hint = `choose one with --to N --force; see rosterctl history ${shellQuoteKey(prefix)}`;
  throw failure;
}
