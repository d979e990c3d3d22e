/** Publishes a configuration with changes or as an earlier release, for everyone or for a few first. */
import type { ByteString } from '../../core/util/bytes.ts';
import { nextNumber } from '../../model/releases/publication.ts';
import type { ReleaseRecord } from '../../model/releases/release.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { askLine } from '../prompt.ts';
import { shownKey } from '../state/change-text.ts';
import { plural } from '../state/plan.ts';
import { showConflicts } from '../apply/conflicts.ts';
import type { Edits } from './edits.ts';
import { canaryOf, programsOf } from './programs.ts';
import {
  beingTried,
  type Draft,
  endCanary,
  moveCanary,
  nameOf,
  publishCanary,
  publishRelease,
  type Trial,
} from './publication.ts';
import { type Outcome, type PrintFlags, showOutcome, showPlanned } from './publish-report.ts';
import { edited, type ReleasePlan, repeated, type Situation, situationOf } from './release-plan.ts';
import { findRelease, type Place, releaseOf } from './releases.ts';
import { refuseMisfits } from '../schema/schema-check.ts';

export interface PublishFlags extends PrintFlags {
  plan?: boolean;
  force?: boolean;
  canary?: string;
}

interface Task {
  place: Place;
  /** Undefined: `place` is a release that is published again. */
  edits: Edits | undefined;
  flags: PublishFlags;
  /** Of the canary's key, with --everyone-after. */
  lease: bigint;
}

/** Who tries a release first. */
interface Choice {
  /** Such as `10%`. */
  readonly canary: string;
  /** Of the canary's key; 0n for none. */
  readonly lease: bigint;
}

/** Others may write to the configuration all the time. */
const ATTEMPTS_MAX = 10;

/** Ends a trial: `release` is the one that was tried, or the one of the others. */
export function publishAgain(context: Context, prefix: ByteString, release: number): Promise<number> {
  const place = { prefix, release };
  return publishChecked(context, { place, edits: undefined, flags: { known: true }, lease: 0n });
}

/** Publishes the release on top of those that others publish meanwhile. Returns its number. */
export async function publishChecked(context: Context, task: Task): Promise<number> {
  const { place, edits, flags } = task;
  const { prefix, release } = place;
  let first: Situation | undefined;
  let message: string | undefined;
  for (let attempt = 1; ; attempt++) {
    const now = await situationOf(context, prefix);
    refuseDuringTrial(now, task);
    const target = release === undefined ? undefined : await releaseOf(context, prefix, release);
    const plan = target === undefined ? edited(now, edits!) : repeated(now, target, flags.force === true);
    if (first !== undefined) refuseOvertaken(first, now, plan, target !== undefined);
    first ??= now;
    const { record, canary } = now.configuration;
    // Going back from a trial writes no value, so no schema may stop it.
    const goesBack = canary !== undefined && release !== canary.release;
    if (!goesBack) await refuseMisfits(context, plan.changes, target !== undefined);
    if (flags.plan === true && (canary !== undefined || isAnything(now, plan))) {
      showPlanned(context, prefix, plan, flags);
      return 0;
    }
    if (canary === undefined && !isAnything(now, plan)) {
      showOutcome(context, prefix, { kind: 'nothing', release: record!.release }, flags);
      return record!.release;
    }
    refuseConflicts(context, plan, task);
    let outcome: Outcome | undefined;
    if (canary !== undefined) outcome = await continued(context, now, target!, plan, task);
    else {
      message ??= await messageOf(context, place);
      outcome = await started(context, now, plan, { message, task, target });
    }
    if (outcome !== undefined) {
      showOutcome(context, prefix, outcome, flags);
      return outcome.release;
    }
    if (attempt === ATTEMPTS_MAX) {
      throw new CommandError(`${shownKey(prefix)} is being changed all the time: nothing was published`);
    }
  }
}

/** Publishes a new release. Returns undefined if the configuration has changed meanwhile. */
async function started(
  context: Context,
  { configuration, pairs }: Situation,
  plan: ReleasePlan,
  { message, task, target }: { message: string; task: Task; target: ReleaseRecord | undefined },
): Promise<Outcome | undefined> {
  const { place, flags } = task;
  const again = place.release;
  // Nobody else has seen it yet, so it still comes from `apply`.
  const applied = target?.ended === 'back' ? target.applied : undefined;
  const draft: Draft = {
    configuration,
    pairs,
    changes: plan.changes,
    message,
    by: nameOf(context),
    again,
    ...(applied !== undefined && { applied }),
  };
  if (flags.canary === undefined) {
    const release = await publishRelease(context, draft);
    return release === undefined ? undefined : { kind: 'everyone', release, plan, keys: pairs.size, again };
  }
  return startTrial(context, draft, plan, { canary: flags.canary, lease: task.lease });
}

/** Publishes a new release for some programs. Returns undefined if the configuration has changed meanwhile. */
export async function startTrial(
  context: Context,
  draft: Draft,
  plan: ReleasePlan,
  choice: Choice,
): Promise<Outcome | undefined> {
  const { prefix, record, canary } = draft.configuration;
  if (canary !== undefined) throw beingTried(draft.configuration);
  if (record === undefined) {
    const failure = new CommandError(`${shownKey(prefix)} has no release that the others could stay on`);
    failure.hint = `record the present values first: rosterctl config publish ${shownKey(prefix)} -m WHY`;
    throw failure;
  }
  const { trial, names } = await trialOf(context, prefix, nextNumber(draft.configuration), choice);
  const release = await publishCanary(context, draft, trial);
  const others = record.release;
  return release === undefined ? undefined : { kind: 'canary', release, plan, names, text: trial.text, others };
}

/** Goes on with the release that is being tried: for everyone, for others than before, or for nobody. */
async function continued(
  context: Context,
  { configuration }: Situation,
  target: ReleaseRecord,
  plan: ReleasePlan,
  task: Task,
): Promise<Outcome | undefined> {
  const { place, flags } = task;
  const release = configuration.canary!.release;
  const others = configuration.record!.release;
  if (place.release !== release) {
    const tried = await findRelease(context, place.prefix, release);
    const done = await endCanary(context, configuration, tried, undefined);
    return done ? { kind: 'back', release: others, tried: release } : undefined;
  }
  if (flags.canary === undefined) {
    const done = await endCanary(context, configuration, target, plan.changes);
    return done ? { kind: 'everyone', release, plan, keys: 0, again: undefined } : undefined;
  }
  const { trial, names } = await trialOf(context, place.prefix, release, { canary: flags.canary, lease: task.lease });
  const done = await moveCanary(context, configuration, target, trial);
  return done ? { kind: 'canary', release, plan, names, text: trial.text, others } : undefined;
}

async function trialOf(
  context: Context,
  prefix: ByteString,
  release: number,
  { canary: which, lease }: Choice,
): Promise<{ trial: Trial; names: string[] }> {
  const programs = await programsOf(context, prefix);
  const { canary, chosen } = canaryOf(which, prefix, release, programs);
  const text = `${chosen.length} of ${programs.length}`;
  return { trial: { canary, text, lease }, names: chosen.map(({ name }) => name) };
}

async function messageOf({ globals, io }: Context, { release }: Place): Promise<string> {
  const { message } = globals;
  if (message !== '' || release !== undefined) return message;
  const answer = (await askLine(io, 'Why? '))?.trim() ?? '';
  if (answer !== '') return answer;
  throw new CommandError('say why with -m TEXT', Exit.BAD_ARGUMENTS);
}

function refuseDuringTrial({ configuration }: Situation, { place, flags }: Task): void {
  const { record, canary } = configuration;
  if (canary === undefined || place.release === canary.release) return;
  if (place.release === record!.release && flags.canary === undefined) return;
  throw beingTried(configuration);
}

/** Another publication may go before this one, unless it has changed the same keys, or this one is a way back. */
function refuseOvertaken(first: Situation, now: Situation, { changes }: ReleasePlan, isRepeat: boolean): void {
  const number = now.configuration.record?.release;
  if (number === first.configuration.record?.release) return;
  const revisionIn = ({ pairs }: Situation, key: ByteString) => pairs.get(key)?.mod_revision;
  if (!isRepeat && changes.every(({ key }) => revisionIn(first, key) === revisionIn(now, key))) return;
  throw new CommandError(
    `${now.current?.by ?? 'somebody'} has published release ${number} meanwhile: nothing was changed`,
  );
}

function refuseConflicts(context: Context, { conflicts }: ReleasePlan, { place, flags }: Task): void {
  if (conflicts.length === 0) return;
  showConflicts(context, conflicts, flags);
  const failure = new CommandError(`nothing was changed, because of ${plural(conflicts.length, 'conflict')}`);
  failure.hint = `overwrite with --force, or keep: rosterctl config publish ${shownKey(place.prefix)} -m WHY`;
  throw failure;
}

const isAnything = ({ current, isDamaged }: Situation, { changes, conflicts, drifted }: ReleasePlan): boolean =>
  current === undefined || isDamaged || changes.length + conflicts.length + drifted.length > 0;
