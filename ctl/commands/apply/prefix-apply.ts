/** Applies a directory to one prefix in two steps. The first shows the plan and makes every check, and writes nothing. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { toEntry } from '../../../client/kv/model-store.ts';
import { type ByteString, toByteString } from '../../../core/util/bytes.ts';
import { applyChanges, EMPTY_PLAN, findDrift, needsRelease, type PlannedChange } from '../../../model/releases/plan.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { OwnChange } from '../../../model/rollout-status/awaited-change.ts';
import { formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import { ChangeWriter } from '../../changes/change-writer.ts';
import type { KeyEdit } from '../../changes/changes.ts';
import { EXIT_HAS_CHANGES, pluralize, writeChanges } from '../../changes/plan.ts';
import { warnIfDenied } from '../../changes/warn-if-denied.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { autoPromote, parseAutoPromoteFlags } from '../releases/auto-promote.ts';
import { rethrowForUser } from '../releases/errors.ts';
import { assertNotFailed } from '../releases/failed-values.ts';
import type { PublishOutcome } from '../releases/outcome.ts';
import { getAuthor, publishDraft } from '../releases/publish.ts';
import { loadConfiguration, openReader } from '../releases/releases.ts';
import { assertCanWait } from '../releases/wait.ts';
import { assertMatchesSchemas, checkRelease } from '../schema/schema-check.ts';
import type { ApplyConflict } from './apply-plan.ts';
import type { ApplyFlags } from './flags.ts';
import { ApplyOutput } from './output.ts';
import { type ApplyTarget, planApply } from './planner.ts';

/** Number of changes between progress bar updates. */
const CHANGES_PER_STEP = 500;

const FIX_HINT = 'revert or fix the change in Git, or use --force to publish it again';

export interface PreparedApply {
  /** Whether the apply would write a key or publish a release. */
  readonly hasWork: boolean;
  /** Prints the result through `context`. Must not be called with --plan. */
  readonly commit: (context: Context) => Promise<OwnChange>;
}

type Publish = (flags: ApplyFlags, lease: bigint) => Promise<PublishOutcome>;

/** Throws if the apply is rejected, also with --plan. */
export async function prepareApply(context: Context, target: ApplyTarget, flags: ApplyFlags): Promise<PreparedApply> {
  const { prefix } = target;
  const isRelease = context.globals.message !== '';
  const { plan, ownership, pruned, sources } = await planApply(context, target, flags);
  const { changes, conflicts, records } = plan;
  const { maxTxnOps } = flags;
  const writer = new ChangeWriter(context.client, context.call, maxTxnOps, (change) => ownership.buildRecordOp(change));
  const output = new ApplyOutput(context, prefix, plan, flags);
  const isAtomic = isRelease || changes.length === 0 || writer.tryMakeAtomic(changes);
  await output.showPlan(isAtomic);
  await assertMatchesSchemas(context, prefix, changes);
  if (conflicts.length > 0) output.showResult();
  const planned = [...changes, ...conflicts.map(({ change }) => change)].map(toPlannedChange);
  const configuration = isRelease ? await loadConfiguration(context, prefix) : undefined;
  const isPublishing =
    configuration !== undefined &&
    needsRelease(configuration, { changes: planned, conflicts: [], drift: findDrift(configuration) });
  const hasWork = isPublishing || planned.length > 0;
  const released = hasWork ? (configuration ?? (await loadIfReleased(context, prefix))) : undefined;
  if (released !== undefined)
    await assertNotFailed(context, released, applyChanges(released, planned), { force: flags.force, hint: FIX_HINT });
  if (conflicts.length > 0) throw createConflictError(conflicts);
  output.warnRepeated();
  if (flags.wait && !flags.plan) await assertCanWait(context, prefix);
  const publish = isPublishing ? await prepareRelease(context, configuration, planned, flags.name) : undefined;
  const validate = () => publish?.({ ...flags, plan: true }, 0n) ?? writer.validate(splitIntoSteps(changes));
  if (flags.plan === true) {
    await warnIfDenied(context, validate());
    output.showResult();
    if (changes.length > 0) context.exitCode = EXIT_HAS_CHANGES;
  } else if (!isAtomic || flags.perDirectory) await validate();
  const commit = async (reporter: Context): Promise<OwnChange> => {
    const result = new ApplyOutput(reporter, prefix, plan, flags);
    const writeRecords = async (): Promise<void> => {
      // Conflicts are safe to ignore here: a record that a concurrent run has updated is already correct.
      const recordWriter = new ChangeWriter(context.client, context.call, maxTxnOps);
      await recordWriter.write(records);
      await recordWriter.finish();
      await pruned.add(plan.prunedKeys);
      await sources.save(context, new Set(changes.flatMap(({ key, after }) => (after ? key : []))));
    };
    if (publish === undefined) {
      if (changes.length > 0) await writeChanges(reporter, splitIntoSteps(changes), writer, changes.length);
      result.showResult(changes.length === 0 ? 'Nothing to change.' : undefined);
      await writeRecords();
      return { writes: planned };
    }
    const start = async (lease: bigint): Promise<PublishOutcome> => {
      const outcome = await publish(flags, lease);
      result.showRelease(outcome);
      await writeRecords();
      return outcome;
    };
    const promoteAfter = parseAutoPromoteFlags(flags);
    const outcome = await (promoteAfter === undefined ? start(0n) : autoPromote(context, prefix, promoteAfter, start));
    return { release: outcome?.release, writes: outcome?.kind === 'stable' ? planned : undefined };
  };
  return { hasWork, commit };
}

function toPlannedChange({ key, before, after }: KeyEdit): PlannedChange {
  return { key, before: before && toEntry(before), value: after && toByteString(after.value), lease: after?.lease };
}

/** A run without -m needs no permission on releases, and may apply to a prefix that cannot have any. */
async function loadIfReleased(context: Context, prefix: ByteString): Promise<Configuration | undefined> {
  const state = await openReader(context).readState(prefix).catch(ignoreDenial);
  if (state === undefined || state.kind === 'unreleased') return undefined;
  return loadConfiguration(context, prefix).catch(ignoreDenial);
}

function createConflictError(conflicts: readonly ApplyConflict[]): CommandError {
  const failure = new CommandError(`found ${pluralize(conflicts.length, 'conflict')}: nothing was changed`);
  const { rollback, source, edit } = Object.groupBy(conflicts, ({ kind }) => kind);
  const hints = [
    rollback && `${FIX_HINT}\n  (--force-key does not override a rollback)`,
    source?.some(({ change }) => change.after) &&
      'check the directory and --prefix, or use --force to take over these keys',
    source?.some(({ change }) => !change.after) &&
      'give each directory its own --name, or use --force to delete these keys',
    edit && 'copy the conflicting changes into the directory, or overwrite a key with',
  ].filter((hint) => typeof hint === 'string');
  failure.hint = hints.join('\nhint: ') + (edit ? `\n  --force-key ${shellQuoteKey(edit[0]!.change.key)}` : '');
  return failure;
}

/** Returns a function that publishes the changes, or only validates them if its flags include --plan. */
async function prepareRelease(
  context: Context,
  configuration: Configuration,
  changes: readonly PlannedChange[],
  name: string,
): Promise<Publish> {
  const { prefix } = configuration;
  await checkRelease(context, prefix, applyChanges(configuration, changes));
  const draft = { changes, message: context.globals.message, by: getAuthor(context), applied: name };
  return async (flags, lease) => {
    // Pass an empty plan because the real plan has already been shown.
    const options = { plan: EMPTY_PLAN, flags, lease };
    const outcome = await publishDraft(context, configuration, draft, options).catch(rethrowForUser);
    if (outcome === undefined) throw stalePlanError(prefix);
    return outcome;
  };
}

function stalePlanError(prefix: ByteString): CommandError {
  const failure = new CommandError(
    `${formatDisplayKey(prefix)} changed after the plan was computed: nothing was changed`,
  );
  failure.hint = 'run the command again to see an updated plan';
  return failure;
}

function* splitIntoSteps(changes: readonly KeyEdit[]): Generator<{ changes: readonly KeyEdit[] }, void> {
  for (let at = 0; at < changes.length; at += CHANGES_PER_STEP) {
    yield { changes: changes.slice(at, at + CHANGES_PER_STEP) };
  }
}
