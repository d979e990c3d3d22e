/** Translates a publish request into a model/releases transition, and retries if another client wins the race. */
import { formatDefaultAuthor } from '../../../client/etcd/author-name.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { RosterError } from '../../../core/errors.ts';
import { type CanarySelection, parseSelector, selectCanaries } from '../../../model/releases/canary.ts';
import {
  applyChanges,
  type Edits,
  EMPTY_PLAN,
  needsRelease,
  type Plan,
  planEdits,
  planPromotion,
  planRollback,
} from '../../../model/releases/plan.ts';
import {
  assertCanaryAllowed,
  assertNoCanary,
  commit,
  type Draft,
  type Publication,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
  prepareRetarget,
  validatePublication,
} from '../../../model/releases/publication.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import { type Release, type ReleaseRecord, wasEverStable } from '../../../model/releases/release.ts';
import {
  type CanaryState,
  getCanaryRelease,
  getNextRelease,
  getStableRelease,
  type ReleaseState,
} from '../../../model/releases/state.ts';
import { hasSharedName, type Subscriber } from '../../../model/releases/subscribers.ts';
import { withFailedCanary, withFailedRelease } from '../../../model/rollout-status/failed-release.ts';
import { findCanaryFinding } from '../../../model/rollout-status/warnings.ts';
import { isCanaryTrack } from '../../../model/rollouts/change.ts';
import { readPause } from '../../../model/rollouts/operations.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { pluralize } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/warn-if-denied.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { promptLine } from '../../input/prompt.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ProgressBar } from '../../output/progress-bar.ts';
import { describePause, suggestResume } from '../rollouts/problems.ts';
import { formatConfigCommand } from '../rollouts/undo.ts';
import { assertMatchesSchemas, checkRelease } from '../schema/schema-check.ts';
import { formatNameList } from '../services/format.ts';
import { rethrowForUser } from './errors.ts';
import { assertNotFailed, assertNotRejected } from './failed-values.ts';
import {
  type PrintFlags,
  type PublishOutcome,
  showDriftConflicts,
  showOutcome,
  showPlan,
  toPairChange,
} from './outcome.ts';
import { type ConfigRef, loadConfiguration, openReader, openStore, requireRelease } from './releases.ts';

export interface PublishFlags extends PrintFlags {
  plan?: boolean;
  force?: boolean;
  allowEmpty?: boolean;
  canary?: string;
  promoteAfter?: string;
  check?: string;
  allowUnconfirmed?: boolean;
}

interface PublishRequest {
  readonly place: ConfigRef;
  /** Empty if `place` refers to an existing release. */
  readonly edits: Edits;
  readonly flags: PublishFlags;
  /** Lease for the canary record, or 0n for none. */
  readonly lease: bigint;
  /** The canary release that must be in progress, or null to require that no canary is in progress. */
  readonly expectedCanary?: number | null;
  /** For an abort: whether the caller has seen the canary take an instance down. */
  readonly hasCrashed?: boolean;
}

const ATTEMPTS_MAX = 10;

export function getAuthor({ globals, io }: Context): string {
  return globals.credentials.user ?? globals.author ?? formatDefaultAuthor(io.env);
}

/**
 * Promotes the canary if `release` is the canary release, or aborts it if `release` is the stable release. Fails if the
 * canary has already ended.
 */
export function endCanary(
  context: Context,
  state: CanaryState,
  release: number,
  flags: PublishFlags,
  hasCrashed = false,
): Promise<PublishOutcome | undefined> {
  const ref = { prefix: state.prefix, release };
  return publish(context, {
    place: ref,
    edits: new Map(),
    flags,
    lease: 0n,
    expectedCanary: state.canary.release,
    hasCrashed,
  });
}

/** Returns undefined if only the plan was shown. */
export function publish(context: Context, request: PublishRequest): Promise<PublishOutcome | undefined> {
  return publishWithRetries(context, request).catch(rethrowForUser);
}

async function publishWithRetries(context: Context, request: PublishRequest): Promise<PublishOutcome | undefined> {
  const { place, edits, flags, lease } = request;
  const { prefix } = place;
  let initial: Configuration | undefined;
  let message: string | undefined;
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    const current = await loadConfiguration(context, prefix);
    const isAbort = checkCanaryStep(current, request);
    // An abort writes no values, so it must not be blocked by a schema or a corrupt stable release.
    const source =
      place.release === undefined || isAbort ? undefined : await requireRelease(context, prefix, place.release);
    const plan = isAbort ? EMPTY_PLAN : planRequest(current, source, edits, flags);
    initial ??= current;
    assertNoConflictingRelease(initial, current, plan, place);
    const isRollback = source !== undefined && wasEverStable(source.record);
    await assertMatchesSchemas(context, prefix, plan.changes.map(toPairChange), isRollback);
    if (!isAbort && plan.conflicts.length === 0 && (current.kind === 'canary' || needsRelease(current, plan)))
      await checkRelease(context, prefix, applyChanges(current, plan.changes), isRollback);
    // A canary's values were checked when it started.
    if (current.kind === 'stable' && needsRelease(current, plan)) {
      const values = applyChanges(current, [...plan.changes, ...plan.conflicts]);
      const hint = 'correct the values, or use --force to publish them again';
      await assertNotFailed(context, current, values, { force: flags.force, hint });
    }
    const submit = (text: string): Promise<PublishOutcome | undefined> => {
      if (current.kind === 'canary') return advanceCanary(context, current, source?.record, plan, request);
      const draft = { changes: plan.changes, message: text, by: getAuthor(context), source };
      return publishDraft(context, current, draft, { plan, flags, lease });
    };
    let outcome: PublishOutcome | undefined;
    if (current.kind !== 'canary' && !needsRelease(current, plan))
      outcome = { kind: 'unchanged', release: getStableRelease(current) };
    else if (plan.conflicts.length > 0) throw reportConflicts(context, current, plan, request);
    else if (flags.plan === true) {
      await warnIfDenied(context, submit(context.globals.message));
      showPlan(context, prefix, plan, flags);
      return undefined;
    } else {
      message ??= await promptForMessage(context, place);
      outcome = await submit(message);
    }
    if (outcome === undefined) continue;
    showOutcome(context, prefix, outcome, flags);
    if (outcome.kind === 'aborted') await warnIfHalted(context, prefix);
    return outcome;
  }
  throw new CommandError(
    `${formatDisplayKey(prefix)} kept changing; gave up after ${ATTEMPTS_MAX} attempts: nothing was published`,
  );
}

/** The abort has succeeded, so a failure to check is not an error. */
async function warnIfHalted(context: Context, prefix: string): Promise<void> {
  const groups = await new ProgressReader(context.client, context.call).read(prefix).catch(ignoreStoreError);
  if (!groups?.some(({ halts }) => halts.some(({ record }) => record && !isCanaryTrack(record.change.track)))) return;
  context.warn(
    "Warning: the rollout of the stable release is halted, so the canaries return to\n  their group's previous values. Confirm this with rosterctl config status.",
  );
}

function planRequest(
  current: Configuration,
  source: Release | undefined,
  edits: Edits,
  { force, allowEmpty }: PublishFlags,
): Plan {
  const planChanges = current.kind === 'canary' ? planPromotion : planRollback;
  if (source !== undefined) return planChanges(current, source.record, { force: force === true });
  for (const [key, value] of edits) {
    if (value === undefined && !current.entries.has(key)) {
      throw new CommandError(`${formatDisplayKey(key)} does not exist`, Exit.INVALID_INPUT);
    }
  }
  return planEdits(current, edits, { allowEmpty: allowEmpty === true });
}

/**
 * Commits the publication, or only validates it with --plan. Returns false if the configuration changed concurrently.
 */
async function submitPublication(context: Context, publication: Publication, flags: PublishFlags): Promise<boolean> {
  const store = openStore(context);
  if (flags.plan === true) {
    await validatePublication(store, publication);
    return true;
  }
  const bar = new ProgressBar(context.io.stderr, 'rolling back');
  const onProgress = (written: number, total: number) => bar.show(written, total, (keys) => pluralize(keys, 'key'));
  const isCommitted = await commit(store, publication, onProgress).finally(() => bar.end());
  // The change has succeeded, so a failure to check is not an error.
  const pause = isCommitted ? await readPause(store, publication.prefix).catch(ignoreStoreError) : undefined;
  if (pause !== undefined)
    context.warn(
      `Warning: ${describePause(pause)}, so instances wait with changes\n  To continue:  ${formatConfigCommand('resume', pause.prefix)}`,
    );
  return isCommitted;
}

function ignoreStoreError(error: unknown): undefined {
  if (!(error instanceof RosterError)) throw error;
}

/** Submits a publication that replaces the stable release. */
async function submitRelease(
  context: Context,
  configuration: Configuration,
  publication: Publication,
  flags: PublishFlags,
): Promise<boolean> {
  const { haltSource } = new ProgressReader(context.client, context.call);
  const complete = await withFailedRelease(openStore(context), haltSource, configuration, publication);
  return submitPublication(context, complete, flags);
}

/** Publishes a stable release or starts a canary. Returns undefined if the configuration changed concurrently. */
export async function publishDraft(
  context: Context,
  configuration: Configuration,
  draft: Draft,
  { plan, flags, lease }: { plan: Plan; flags: PublishFlags; lease: bigint },
): Promise<PublishOutcome | undefined> {
  const { canary } = flags;
  const release = getNextRelease(configuration);
  if (canary === undefined) {
    if (!(await submitRelease(context, configuration, prepareRelease(configuration, draft), flags))) return undefined;
    return { kind: 'stable', release, plan, keys: configuration.entries.size, source: draft.source };
  }
  assertCanaryAllowed(configuration);
  const { selection, canaries } = await resolveSelector(context, configuration, release, canary, draft.changes);
  assertPromotable(canaries, flags);
  if (!(await submitPublication(context, prepareCanary(configuration, draft, selection, lease), flags)))
    return undefined;
  return { kind: 'canary', release, plan, selection, canaries, stable: configuration.record.release };
}

/**
 * Promotes or retargets the canary if `record` is given, and aborts it otherwise. Returns undefined if the
 * configuration changed concurrently.
 */
async function advanceCanary(
  context: Context,
  state: Configuration & CanaryState,
  record: ReleaseRecord | undefined,
  plan: Plan,
  { flags, lease, hasCrashed }: PublishRequest,
): Promise<PublishOutcome | undefined> {
  const { release } = state.canary;
  const stable = state.record.release;
  if (record === undefined) {
    const abort = prepareAbort(state, await openReader(context).readRelease(state.prefix, release));
    const { haltSource } = new ProgressReader(context.client, context.call);
    const complete = await withFailedCanary(openStore(context), haltSource, state, abort, hasCrashed);
    return (await submitPublication(context, complete, flags))
      ? { kind: 'aborted', release: stable, canary: release }
      : undefined;
  }
  if (flags.canary === undefined) {
    await assertNoFinding(context, state.prefix);
    if (!flags.force) await assertNotRejected(context, state);
    if (!(await submitRelease(context, state, preparePromotion(state, record, plan.changes), flags))) return undefined;
    return { kind: 'stable', release, plan, keys: 0, source: undefined };
  }
  const { selection, canaries } = await resolveSelector(context, state, release, flags.canary, plan.changes);
  assertPromotable(canaries, flags);
  if (!(await submitPublication(context, prepareRetarget(state, record, selection, lease), flags))) return undefined;
  return { kind: 'canary', release, plan, selection, canaries, stable };
}

async function assertNoFinding(context: Context, prefix: string): Promise<void> {
  const groups = await new ProgressReader(context.client, context.call).read(prefix).catch(ignoreDenial);
  const finding = findCanaryFinding(groups ?? []);
  if (finding === undefined) return;
  const { group, halt } = finding;
  const failure = new CommandError(sanitizeForTerminal(`the canary has halted: ${halt.instance} ${halt.reason}`));
  failure.hint = `abort it, or run ${suggestResume(group)} before you promote it`;
  throw failure;
}

async function resolveSelector(
  context: Context,
  state: ReleaseState,
  release: number,
  text: string,
  changes: Plan['changes'],
): Promise<{ selection: CanarySelection; canaries: Subscriber[] }> {
  const selector = parseSelector(text);
  if (selector === undefined) {
    throw new CommandError(
      `--canary ${text}: expected a count (2), percentage (10%) or label (zone=a, instance=NAME)`,
      Exit.BAD_ARGUMENTS,
    );
  }
  const subscribers = await openReader(context).readSubscribers(state);
  const shared = subscribers.filter(hasSharedName).map(({ name }) => name);
  if (shared.length > 0)
    context.warnOnce(
      `Warning: several processes share an instance name: ${formatNameList(shared)}\n  A canary treats them as one instance. Give each process its own name.`,
    );
  const selection = selectCanaries(
    selector,
    state.prefix,
    release,
    subscribers,
    changes.map(({ key }) => key),
  );
  const names = new Set(selection.names);
  return { selection, canaries: subscribers.filter(({ name }) => names.has(name)) };
}

/** A program that rejects a reload stays healthy with its old configuration, which would promote a bad release. */
function assertPromotable(canaries: readonly Subscriber[], flags: PublishFlags): void {
  const names = canaries.filter(({ isUnconfirmed }) => isUnconfirmed).map(({ name }) => name);
  const isAutomatic = flags.promoteAfter !== undefined;
  if (!isAutomatic || names.length === 0 || flags.check !== undefined || flags.allowUnconfirmed) return;
  const failure = new CommandError(
    `nothing was published, because these canaries cannot confirm a reload:\n  ${sanitizeForTerminal(formatNameList(names))}`,
  );
  failure.hint = 'add --check COMMAND, set confirm_reload or probe_cmd, or add --allow-unconfirmed';
  throw failure;
}

async function promptForMessage({ globals, io }: Context, { release }: ConfigRef): Promise<string> {
  const { message } = globals;
  if (message !== '' || release !== undefined) return message;
  const answer = (await promptLine(io, 'Release message: '))?.trim() ?? '';
  if (answer !== '') return answer;
  throw new CommandError('a release requires a message; add -m MESSAGE', Exit.BAD_ARGUMENTS);
}

/**
 * During a canary, only the canary release or the stable release can be published. Returns true for the stable release,
 * which aborts the canary.
 */
function checkCanaryStep(state: ReleaseState, { place, flags, expectedCanary }: PublishRequest): boolean {
  if (expectedCanary === null) assertNoCanary(state);
  else if (expectedCanary !== undefined && expectedCanary !== getCanaryRelease(state)) {
    throw new CommandError(`the canary for release ${expectedCanary} has already ended: nothing was changed`);
  }
  if (state.kind !== 'canary' || place.release === state.canary.release) return false;
  const isAbort = place.release === state.record.release && flags.canary === undefined;
  if (!isAbort) assertNoCanary(state);
  return isAbort;
}

/** Edits can be applied on top of a concurrent release that changed other keys, but a rollback cannot. */
function assertNoConflictingRelease(
  initial: Configuration,
  current: Configuration,
  { changes }: Plan,
  ref: ConfigRef,
): void {
  const release = getStableRelease(current);
  if (release === getStableRelease(initial)) return;
  const isUntouched = changes.every(({ key, before }) => initial.entries.get(key)?.modRevision === before?.modRevision);
  if (ref.release === undefined && isUntouched) return;
  throw new CommandError(
    `${sanitizeForTerminal(current.stable?.by ?? 'another client')} published release ${release} concurrently: nothing was changed`,
  );
}

function reportConflicts(
  context: Context,
  state: ReleaseState,
  plan: Plan,
  { place, flags }: PublishRequest,
): CommandError {
  showDriftConflicts(context, place.prefix, plan, flags);
  const failure = new CommandError(`found ${pluralize(plan.conflicts.length, 'conflict')}: nothing was changed`);
  failure.hint = `use --force to overwrite the drift, or publish the current values to keep it: rosterctl config publish ${shellQuoteKey(place.prefix)} -m MESSAGE`;
  // The drift is often what the user wants to undo, and an earlier release would undo more.
  if (state.kind === 'stable' && place.release !== state.record.release)
    failure.hint += `\nhint: to undo only the drift: rosterctl config rollback ${shellQuoteKey(place.prefix)} --to ${state.record.release} --force`;
  return failure;
}
