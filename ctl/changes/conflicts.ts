/** Conflicts: changes that a command skips because they would overwrite another client's changes. */
import type { Context } from '../context/context.ts';
import { formatChangeLines } from './change-format.ts';
import type { KeyEdit } from './changes.ts';
import { getTerminalWidth, type PlanDisplayFlags, pluralize } from './plan.ts';

export interface Conflict {
  change: KeyEdit;
  why: string;
}

const SHOWN_CONFLICTS_MAX = 50;

export function showConflicts(
  context: Context,
  conflicts: readonly Conflict[],
  { all, keysOnly }: PlanDisplayFlags,
): void {
  if (conflicts.length === 0) return;
  context.print(`\n${pluralize(conflicts.length, 'conflict')}:`);
  const width = getTerminalWidth(context);
  const shown = all === true ? conflicts : conflicts.slice(0, SHOWN_CONFLICTS_MAX);
  for (const { change, why } of shown) {
    for (const line of formatChangeLines(change, width, keysOnly)) context.print(line);
    context.print(`    ${why}`);
  }
  if (shown.length < conflicts.length) {
    context.print(`... and ${conflicts.length - shown.length} more (use --all to show everything)`);
  }
}
