/** Turns a request to publish into a transition of model/releases, and retries if another client was faster. */
import { ownName } from '../../client/own-name.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { type CanarySelection, parseSelector, selectCanaries } from '../../model/releases/canary.ts';
import { type Edits, EMPTY_PLAN, needsRelease, type Plan, planChanges, planEdits } from '../../model/releases/plan.ts';
import {
  assertCanaryAllowed,
  assertNoCanary,
  commit,
  type Draft,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
  prepareRetarget,
} from '../../model/releases/publication.ts';
import type { Configuration } from '../../model/releases/reader.ts';
import type { Release, ReleaseRecord } from '../../model/releases/release.ts';
import { type CanaryState, getNextRelease, getStableRelease, type ReleaseState } from '../../model/releases/state.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { askLine } from '../prompt.ts';
import { refuseMisfits } from '../schema/schema-check.ts';
import { shownKey } from '../state/change-text.ts';
import { plural } from '../state/plan.ts';
import { rethrowForUser } from './errors.ts';
import {
  type Outcome,
  type PrintFlags,
  showDriftConflicts,
  showOutcome,
  showPlanned,
  toPairChange,
} from './outcome.ts';
import { loadConfiguration, openReader, openStore, type Place, requireRelease } from './releases.ts';

export interface PublishFlags extends PrintFlags {
  plan?: boolean;
  force?: boolean;
  canary?: string;
}

interface PublishRequest {
  readonly place: Place;
  /** Empty if `place` is a release. */
  readonly edits: Edits;
  readonly flags: PublishFlags;
  /** Of the canary record; 0n for none. */
  readonly lease: bigint;
}

const ATTEMPTS_MAX = 10;

export function getAuthor({ globals, io }: Context): string {
  return globals.credentials.user ?? globals.author ?? ownName(io.env);
}

/** Promotes if `release` is the canary, and aborts if it is the stable release. */
export function endCanary(context: Context, prefix: ByteString, release: number): Promise<number> {
  return publish(context, { place: { prefix, release }, edits: new Map(), flags: { known: true }, lease: 0n });
}

/** Returns the release number, or 0 if only the plan was shown. */
export function publish(context: Context, request: PublishRequest): Promise<number> {
  return publishWithRetries(context, request).catch(rethrowForUser);
}

async function publishWithRetries(context: Context, request: PublishRequest): Promise<number> {
  const { place, edits, flags, lease } = request;
  const { prefix } = place;
  let first: Configuration | undefined;
  let message: string | undefined;
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    const now = await loadConfiguration(context, prefix);
    const isAbort = checkCanaryStep(now, request);
    // An abort writes no value, so neither a schema nor a damaged stable release may block it.
    const source =
      place.release === undefined || isAbort ? undefined : await requireRelease(context, prefix, place.release);
    const plan = isAbort ? EMPTY_PLAN : planRequest(now, source, edits, flags);
    first ??= now;
    assertNotOvertaken(first, now, plan, place);
    await refuseMisfits(context, plan.changes.map(toPairChange), source !== undefined);
    let outcome: Outcome | undefined;
    if (now.kind !== 'canary' && !needsRelease(now, plan))
      outcome = { kind: 'unchanged', release: getStableRelease(now) };
    else if (flags.plan === true) {
      showPlanned(context, prefix, plan, flags);
      return 0;
    } else if (plan.conflicts.length > 0) throw reportConflicts(context, plan, request);
    else if (now.kind === 'canary') outcome = await advanceCanary(context, now, source?.record, plan, request);
    else {
      message ??= await askMessage(context, place);
      const draft = { changes: plan.changes, message, by: getAuthor(context), source };
      outcome = await publishDraft(context, now, draft, { plan, canary: flags.canary, lease });
    }
    if (outcome === undefined) continue;
    showOutcome(context, prefix, outcome, flags);
    return outcome.release;
  }
  throw new CommandError(
    `${shownKey(prefix)} kept changing; gave up after ${ATTEMPTS_MAX} attempts: nothing was published`,
  );
}

function planRequest(now: Configuration, source: Release | undefined, edits: Edits, { force }: PublishFlags): Plan {
  if (source !== undefined) return planChanges(now, source.record, { force: force === true });
  for (const [key, value] of edits) {
    if (value === undefined && !now.entries.has(key)) {
      throw new CommandError(`${shownKey(key)} does not exist`, Exit.INVALID_INPUT);
    }
  }
  return planEdits(now, edits);
}

/** Publishes a stable release or starts a canary. Returns undefined if the configuration has changed. */
export async function publishDraft(
  context: Context,
  configuration: Configuration,
  draft: Draft,
  { plan, canary, lease }: { plan: Plan; canary: string | undefined; lease: bigint },
): Promise<Outcome | undefined> {
  const store = openStore(context);
  const release = getNextRelease(configuration);
  if (canary === undefined) {
    if (!(await commit(store, prepareRelease(configuration, draft)))) return undefined;
    return { kind: 'stable', release, plan, keys: configuration.entries.size, source: draft.source };
  }
  assertCanaryAllowed(configuration);
  const selection = await resolveSelector(context, configuration, release, canary);
  if (!(await commit(store, prepareCanary(configuration, draft, selection, lease)))) return undefined;
  return { kind: 'canary', release, plan, selection, stable: configuration.record.release };
}

/** Promotes or retargets the canary with `record`, or aborts it without. Undefined if the configuration has changed. */
async function advanceCanary(
  context: Context,
  state: Configuration & CanaryState,
  record: ReleaseRecord | undefined,
  plan: Plan,
  { flags, lease }: PublishRequest,
): Promise<Outcome | undefined> {
  const store = openStore(context);
  const { release } = state.canary;
  const stable = state.record.release;
  if (record === undefined) {
    const abort = prepareAbort(state, await openReader(context).readRelease(state.prefix, release));
    return (await commit(store, abort)) ? { kind: 'aborted', release: stable, canary: release } : undefined;
  }
  if (flags.canary === undefined) {
    if (!(await commit(store, preparePromotion(state, record, plan.changes)))) return undefined;
    return { kind: 'stable', release, plan, keys: 0, source: undefined };
  }
  const selection = await resolveSelector(context, state, release, flags.canary);
  if (!(await commit(store, prepareRetarget(state, record, selection, lease)))) return undefined;
  return { kind: 'canary', release, plan, selection, stable };
}

async function resolveSelector(
  context: Context,
  state: ReleaseState,
  release: number,
  text: string,
): Promise<CanarySelection> {
  const selector = parseSelector(text);
  if (selector === undefined) {
    throw new CommandError(
      `--canary ${text}: expected a count (2), percentage (10%) or label (zone=a, instance=NAME)`,
      Exit.BAD_ARGUMENTS,
    );
  }
  return selectCanaries(selector, state.prefix, release, await openReader(context).readSubscribers(state));
}

async function askMessage({ globals, io }: Context, { release }: Place): Promise<string> {
  const { message } = globals;
  if (message !== '' || release !== undefined) return message;
  const answer = (await askLine(io, 'Release message: '))?.trim() ?? '';
  if (answer !== '') return answer;
  throw new CommandError('a release requires a message; add -m MESSAGE', Exit.BAD_ARGUMENTS);
}

/** During a canary, only its release or the stable one can be published. Returns true for the latter, an abort. */
function checkCanaryStep(state: ReleaseState, { place, flags }: PublishRequest): boolean {
  if (state.kind !== 'canary' || place.release === state.canary.release) return false;
  const isAbort = place.release === state.record.release && flags.canary === undefined;
  if (!isAbort) assertNoCanary(state);
  return isAbort;
}

/** Edits can follow a concurrent release that changed other keys. A rollback cannot. */
function assertNotOvertaken(first: Configuration, now: Configuration, { changes }: Plan, place: Place): void {
  const release = getStableRelease(now);
  if (release === getStableRelease(first)) return;
  const isUntouched = changes.every(({ key, before }) => first.entries.get(key)?.modRevision === before?.modRevision);
  if (place.release === undefined && isUntouched) return;
  throw new CommandError(
    `${now.stable?.by ?? 'another client'} published release ${release} concurrently: nothing was changed`,
  );
}

function reportConflicts(context: Context, plan: Plan, { place, flags }: PublishRequest): CommandError {
  showDriftConflicts(context, plan, flags);
  const failure = new CommandError(`found ${plural(plan.conflicts.length, 'conflict')}: nothing was changed`);
  failure.hint = `use --force to overwrite the drift, or publish the current values to keep it: rosterctl config publish ${shownKey(place.prefix)} -m MESSAGE`;
  return failure;
}
