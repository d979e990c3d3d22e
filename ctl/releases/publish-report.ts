/** What `config publish` prints. */
import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';
import type { Context } from '../context.ts';
import { keyJson } from '../output/text.ts';
import { changeJson, changeLines, shownKey } from '../state/change-text.ts';
import { DIFFERS, plural, widthOf } from '../state/plan.ts';
import { showConflicts } from '../apply/conflicts.ts';
import type { ReleasePlan } from './release-plan.ts';

export interface PrintFlags {
  keysOnly?: boolean;
  /** The changes have been shown before. */
  known?: boolean;
}

export type Outcome =
  | { kind: 'nothing'; release: number }
  /** `keys`: number of keys, for a release without changes. */
  | { kind: 'everyone'; release: number; plan: ReleasePlan; keys: number; again: number | undefined }
  /** `text`: such as `2 of 20`; `others`: the release of all other programs. */
  | { kind: 'canary'; release: number; plan: ReleasePlan; names: readonly string[]; text: string; others: number }
  | { kind: 'back'; release: number; tried: number };

const NAMES_MAX = 10;

export function showPlanned(context: Context, prefix: ByteString, plan: ReleasePlan, flags: PrintFlags): void {
  context.exitCode = DIFFERS;
  if (context.globals.format === 'json') {
    printJson(context, prefix, { release: null, names: [], plan }, flags);
    return;
  }
  printChanges(context, plan, flags);
  showConflicts(context, plan.conflicts, flags);
  context.print('Plan only: nothing was changed.');
}

export function showOutcome(context: Context, prefix: ByteString, outcome: Outcome, flags: PrintFlags): void {
  const { release } = outcome;
  const plan = 'plan' in outcome ? outcome.plan : undefined;
  if (context.globals.format === 'json') {
    printJson(context, prefix, { release, names: outcome.kind === 'canary' ? outcome.names : [], plan }, flags);
    return;
  }
  if (plan !== undefined && flags.known !== true) printChanges(context, plan, flags);
  for (const line of linesOf(shownKey(prefix), outcome)) context.print(line);
}

function linesOf(prefix: string, outcome: Outcome): string[] {
  const { kind, release } = outcome;
  if (kind === 'nothing') return [`Nothing to publish: release ${release} has these values, and everyone runs it.`];
  if (kind === 'back') return [`The trial of release ${outcome.tried} has ended: everyone runs release ${release}.`];
  if (kind === 'everyone') {
    const { plan, keys, again } = outcome;
    const same = again === undefined ? '' : ` (release ${again} again)`;
    const what =
      plan.changes.length === 0 && keys > 0 && same === '' ? `${plural(keys, 'key')}, as they are` : 'for everyone';
    // A mistyped prefix shows.
    const isNew = release === 1 && keys === 0 ? [`There were no keys below ${prefix} before.`] : [];
    return [`Release ${release} of ${prefix}${same}: ${what}.`, ...isNew];
  }
  const { names, text, others } = outcome;
  const shown = names.slice(0, NAMES_MAX).join(', ') + (names.length > NAMES_MAX ? ', ...' : '');
  return [
    `Release ${release} of ${prefix}: for ${text} programs (${shown}). The others stay on release ${others}.`,
    `  for everyone:  rosterctl config publish ${prefix}@${release}`,
    `  back:          rosterctl config publish ${prefix}@${others}`,
  ];
}

function printChanges(context: Context, { changes, drifted }: ReleasePlan, { keysOnly }: PrintFlags): void {
  const width = widthOf(context);
  for (const change of changes) for (const line of changeLines(change, width, keysOnly)) context.print(line);
  if (drifted.length === 0) return;
  context.print(`Changed without a release, and part of this one: ${drifted.map(shownKey).join(', ')}`);
}

function printJson(
  context: Context,
  prefix: ByteString,
  { release, names, plan }: { release: number | null; names: readonly string[]; plan: ReleasePlan | undefined },
  { keysOnly }: PrintFlags,
): void {
  const changes = (plan?.changes ?? []).map((change) => changeJson(change, keysOnly));
  context.print(JSON.stringify({ prefix: keyJson(byteStringToText(prefix)), release, canary: names, changes }));
}
