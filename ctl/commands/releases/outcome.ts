/** Output for the commands that modify releases. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { CanarySelection } from '../../../model/releases/canary.ts';
import type { Plan, PlannedChange } from '../../../model/releases/plan.ts';
import type { Release } from '../../../model/releases/release.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import type { OwnChange } from '../../../model/rollout-status/awaited-change.ts';
import { changeToJson, formatChangeLines, formatDisplayKey, shellQuoteKey } from '../../changes/change-format.ts';
import type { KeyEdit } from '../../changes/changes.ts';
import { showConflicts } from '../../changes/conflicts.ts';
import { EXIT_HAS_CHANGES, getTerminalWidth, pluralize } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { describeSource, toPair } from './releases.ts';

export interface PrintFlags {
  keysOnly?: boolean;
  /** Whether the changes have already been shown. */
  known?: boolean;
}

export type PublishOutcome =
  | { kind: 'unchanged'; release: number }
  /** `keys` is the key count, reported for a release with no changes. */
  | { kind: 'stable'; release: number; plan: Plan; keys: number; source: Release | undefined }
  | {
      kind: 'canary';
      release: number;
      plan: Plan;
      selection: CanarySelection;
      stable: number;
      canaries: readonly Subscriber[];
    }
  | { kind: 'aborted'; release: number; canary: number };

const NAMES_MAX = 10;

export const toOwnChange = (outcome: PublishOutcome | undefined): OwnChange => ({
  release: outcome?.release,
  writes: outcome?.kind === 'stable' ? outcome.plan.changes : undefined,
});

export function showPlan(context: Context, prefix: ByteString, plan: Plan, flags: PrintFlags): void {
  context.exitCode = EXIT_HAS_CHANGES;
  if (context.globals.format === 'json') {
    printJson(context, prefix, { release: null, names: [], plan }, flags);
    return;
  }
  printChanges(context, plan, flags);
  context.print('Plan only: nothing was changed.');
}

export function showDriftConflicts(context: Context, prefix: ByteString, plan: Plan, flags: PrintFlags): void {
  if (context.globals.format === 'json') {
    printJson(context, prefix, { release: null, names: [], plan }, flags);
    return;
  }
  const conflicts = plan.conflicts.map((change) => ({
    change: toPairChange(change),
    why: 'changed outside a release',
  }));
  showConflicts(context, conflicts, flags);
}

/** Converts a change to the form that rosterctl prints and validates. */
export function toPairChange({ key, before, value }: PlannedChange): KeyEdit {
  const after = value === undefined ? undefined : { ...toPair(key, value), lease: undefined };
  return { key, before: before && toPair(key, before.value), after };
}

export function showOutcome(context: Context, prefix: ByteString, outcome: PublishOutcome, flags: PrintFlags): void {
  const { release } = outcome;
  const plan = 'plan' in outcome ? outcome.plan : undefined;
  if (context.globals.format === 'json') {
    printJson(
      context,
      prefix,
      { release, names: outcome.kind === 'canary' ? outcome.selection.names : [], plan },
      flags,
    );
    return;
  }
  if (plan !== undefined && flags.known !== true) printChanges(context, plan, flags);
  for (const line of formatOutcome(prefix, outcome)) context.print(line);
}

function formatOutcome(key: ByteString, outcome: PublishOutcome): string[] {
  const prefix = formatDisplayKey(key);
  const { kind, release } = outcome;
  if (kind === 'unchanged') return [`Nothing to publish: the stable release (${release}) already has these values.`];
  if (kind === 'aborted')
    return [`Aborted the canary for release ${outcome.canary}. Release ${release} is active for all instances.`];
  if (kind === 'stable') {
    const { plan, keys, source } = outcome;
    const sourceNote = source === undefined ? '' : ` ${describeSource(source.number, source.record)}`;
    const isUnchanged = plan.changes.length === 0 && keys > 0 && sourceNote === '';
    const detail = isUnchanged ? `: ${pluralize(keys, 'key')}, no changes` : ' to all instances';
    // Point out a new prefix so that a typo is easy to spot.
    const newPrefixNote =
      release === 1 && keys === 0 ? [`${prefix} is a new prefix: it had no keys before this release.`] : [];
    return [`Published release ${release} of ${prefix}${detail}${sourceNote}.`, ...newPrefixNote];
  }
  const { stable } = outcome;
  const { names, size } = outcome.selection;
  const shown =
    names.slice(0, NAMES_MAX).map(sanitizeForTerminal).join(', ') + (names.length > NAMES_MAX ? ', ...' : '');
  return [
    `Started a canary for release ${release} of ${prefix} on ${size} instances (${shown}).`,
    `Other instances stay on release ${stable}.`,
    `  To promote:  rosterctl config promote ${shellQuoteKey(key)}`,
    `  To abort:    rosterctl config abort ${shellQuoteKey(key)}`,
  ];
}

function printChanges(context: Context, { changes, drift }: Plan, { keysOnly }: PrintFlags): void {
  const width = getTerminalWidth(context);
  for (const line of changes.flatMap((change) => formatChangeLines(toPairChange(change), width, keysOnly)))
    context.print(line);
  if (drift.length === 0) return;
  context.print(`Drift included in this release: ${drift.map(formatDisplayKey).join(', ')}`);
}

function printJson(
  context: Context,
  prefix: ByteString,
  { release, names, plan }: { release: number | null; names: readonly string[]; plan: Plan | undefined },
  { keysOnly }: PrintFlags,
): void {
  const toJson = (list: readonly PlannedChange[] = []) =>
    list.map((change) => changeToJson(toPairChange(change), keysOnly));
  const lists = {
    changes: toJson(plan?.changes),
    ...(plan?.conflicts.length && { conflicts: toJson(plan.conflicts) }),
  };
  context.print(JSON.stringify({ prefix: encodeJsonKey(byteStringToText(prefix)), release, canary: names, ...lists }));
}
