/**
 * Shows what a command would change, asks for confirmation, then applies the changes and reports progress and totals.
 * Plans that are too large to cache are computed twice, so even a million changes need little memory.
 */
import { CommandError, type Context } from '../context/context.ts';
import { confirm } from '../input/prompt.ts';
import { ProgressBar } from '../output/progress-bar.ts';
import { formatChangeLines, formatDisplayKey } from './change-format.ts';
import { ChangeWriter, type WriteSteps } from './change-writer.ts';
import type { DiffBatch, KeyEdit } from './changes.ts';
import { warnIfDenied } from './warn-if-denied.ts';

interface Plan {
  /** Must return the same steps on each call. */
  steps: () => AsyncIterable<DiffBatch> | Iterable<DiffBatch>;
  /** The approximate number of keys to examine. */
  keys: number;
  /** Additional notes, available after the last step. */
  notes?: () => string[];
  /** Called before the first write. */
  prepare?: () => Promise<void>;
}

export interface PlanFlags extends PlanDisplayFlags {
  yes?: boolean;
  plan?: boolean;
  dryRun?: boolean;
  maxTxnOps: number;
}

export interface PlanDisplayFlags {
  all?: boolean;
  keysOnly?: boolean;
}

/** Memory limit for changes cached between planning and writing, in bytes of keys and values. */
const CACHED_BYTES_MAX = 16 * 1024 * 1024;

interface PlanTotals {
  /** All changes, or undefined if they exceed the cache limit. */
  cachedChanges: KeyEdit[] | undefined;
  created: number;
  changed: number;
  deleted: number;
  unchanged: number;
}

/** Maximum number of changes shown without --all. */
const SHOWN_CHANGES_MAX = 50;
const DEFAULT_WIDTH = 80;
/** Exit code for --plan when there are pending changes. */
export const EXIT_HAS_CHANGES = 2;

export const pluralize = (count: number, noun: string): string =>
  `${count.toLocaleString('en-US')} ${noun}${count === 1 ? '' : 's'}`;

/** Shows and applies the plan, unless there is nothing to do or the user declines. */
export async function executePlan(context: Context, plan: Plan, flags: PlanFlags): Promise<void> {
  const totals = await showPlan(context, plan, flags);
  const { created, changed, deleted } = totals;
  const changes = created + changed + deleted;
  if (changes === 0) {
    context.print('Nothing to change.');
    return;
  }
  const steps = (): WriteSteps =>
    totals.cachedChanges === undefined ? plan.steps() : [{ changes: totals.cachedChanges }];
  const writer = new ChangeWriter(context.client, context.call, flags.maxTxnOps);
  if (flags.plan === true || flags.dryRun === true) await warnIfDenied(context, writer.validate(steps()));
  if (flags.plan === true) {
    context.print('Plan only: nothing was changed.');
    context.exitCode = EXIT_HAS_CHANGES;
    return;
  }
  if (flags.dryRun === true) {
    context.print('Dry run: nothing was changed.');
    return;
  }
  if (flags.yes !== true && !(await confirmChanges(context, changes))) {
    context.print('Nothing was changed.');
    return;
  }
  await plan.prepare?.();
  await writeChanges(context, steps(), writer, changes);
}

const estimateSize = ({ key, before, after }: KeyEdit): number =>
  key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0) + 256;

async function confirmChanges(context: Context, changes: number): Promise<boolean> {
  const answer = await confirm(context, `Apply ${changes === 1 ? 'this change' : 'these changes'}`);
  if (answer !== undefined) return answer;
  const failure = new CommandError(
    'cannot ask for confirmation because standard input is not a terminal: nothing was changed',
  );
  failure.hint = 'use --yes to apply the changes, or --plan to preview them';
  throw failure;
}

/** Returns the terminal width in columns. */
export const getTerminalWidth = ({ io }: Context): number =>
  (io.stdout as { columns?: number }).columns ?? DEFAULT_WIDTH;

/** Prints the changes and a summary. The list is truncated unless `all` is set. */
export async function showPlan(context: Context, plan: Plan, { all, keysOnly }: PlanDisplayFlags): Promise<PlanTotals> {
  const width = getTerminalWidth(context);
  const bar = new ProgressBar(context.io.stderr, 'comparing');
  const totals: PlanTotals = { cachedChanges: [], created: 0, changed: 0, deleted: 0, unchanged: 0 };
  let shown = 0;
  let seen = 0;
  let bytes = 0;
  for await (const { changes, unchanged } of plan.steps()) {
    totals.unchanged += unchanged;
    if (changes.length > 0) bar.end();
    bytes += changes.reduce((sum, change) => sum + estimateSize(change), 0);
    if (bytes > CACHED_BYTES_MAX) totals.cachedChanges = undefined;
    totals.cachedChanges?.push(...changes);
    for (const change of changes) {
      if (change.before === undefined) totals.created++;
      else if (change.after === undefined) totals.deleted++;
      else totals.changed++;
      if (all !== true && shown === SHOWN_CHANGES_MAX) continue;
      shown++;
      for (const line of formatChangeLines(change, width, keysOnly)) context.print(line);
    }
    seen += changes.length + unchanged;
    bar.show(seen, Math.max(plan.keys, seen), (value) => pluralize(value, 'key'));
  }
  bar.end();
  const { created, changed, deleted, unchanged } = totals;
  const more = created + changed + deleted - shown;
  if (more > 0) context.print(`... and ${pluralize(more, 'more change')} (use --all to show everything)`);
  if (shown > 0) context.print('');
  context.print(`${created} to create, ${changed} to change, ${deleted} to delete, ${unchanged} unchanged`);
  for (const note of plan.notes?.() ?? []) context.print(note);
  return totals;
}

/** Writes `total` changes and reports the result. Throws a CommandError if any were skipped because of conflicts. */
export async function writeChanges(
  context: Context,
  steps: WriteSteps,
  writer: ChangeWriter,
  total: number,
): Promise<void> {
  const bar = new ProgressBar(context.io.stderr, 'writing');
  try {
    for await (const { changes } of steps) {
      await writer.write(changes);
      bar.show(writer.writtenCount, total, (value) => pluralize(value, 'key'));
    }
    await writer.finish();
  } catch (error) {
    bar.end();
    context.warn(`stopped after ${writer.writtenCount} of ${total} changes; run the command again to apply the rest`);
    throw error;
  }
  bar.end();
  if (context.globals.format === 'simple')
    context.print(
      `Changed ${pluralize(writer.writtenCount, 'key')} in ${pluralize(writer.transactionCount, 'transaction')}.`,
    );
  if (writer.expiredLeaseKeyCount > 0) {
    context.warn(
      `skipped ${pluralize(writer.expiredLeaseKeyCount, 'key')} whose lease expired after the plan was computed`,
    );
  }
  if (writer.conflictCount === 0) return;
  for (const key of writer.conflictingKeys) context.warn(`skipped: ${formatDisplayKey(key)}`);
  const others = writer.isAtomic ? `, so ${writer.writtenCount} of ${total} changes were applied` : '';
  const failure = new CommandError(
    `${pluralize(writer.conflictCount, 'key')} changed after the plan was computed and ${writer.conflictCount === 1 ? 'was' : 'were'} skipped${others}`,
  );
  failure.hint = 'run the command again to see an updated plan';
  throw failure;
}
