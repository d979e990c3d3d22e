/** Output for `rosterctl apply`: the plan followed by the result as text, or both as a single line of JSON. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { changeToJson, formatDisplayKey } from '../../changes/change-format.ts';
import { showConflicts } from '../../changes/conflicts.ts';
import { type PlanDisplayFlags, pluralize, showPlan } from '../../changes/plan.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { encodeJsonKey } from '../../output/text.ts';
import { type PublishOutcome, showOutcome } from '../releases/outcome.ts';
import { formatNameList } from '../services/format.ts';
import type { ApplyConflict, ApplyPlan } from './apply-plan.ts';

function describeConflict({ why, release, by }: ApplyConflict): string {
  const origin = [by && `by ${sanitizeForTerminal(by)}`, release && `in release ${release}`].filter(Boolean);
  return origin.length === 0 ? why : `${why} (${origin.join(' ')})`;
}

export class ApplyOutput {
  readonly #context: Context;
  readonly #prefix: ByteString;
  readonly #plan: ApplyPlan;
  readonly #flags: PlanDisplayFlags;
  readonly #isJson: boolean;

  constructor(context: Context, prefix: ByteString, decision: ApplyPlan, flags: PlanDisplayFlags) {
    this.#context = context;
    this.#prefix = prefix;
    this.#plan = decision;
    this.#flags = flags;
    this.#isJson = context.globals.format === 'json';
  }

  async showPlan(isAtomic: boolean): Promise<void> {
    const { changes, conflicts, unchanged, unprunedCount: left, unmanagedCount: foreign } = this.#plan;
    const notes = [
      left > 0 &&
        `No longer in the directory: ${pluralize(left, 'key')}. Use --prune to delete previously applied keys.`,
      foreign > 0 && `Keeping ${pluralize(foreign, 'key')} not managed by rosterctl apply.`,
      !isAtomic && 'The changes do not fit in one transaction, so clients may briefly see a partial update.',
    ].filter((note) => note !== false);
    if (this.#isJson) {
      for (const note of notes) this.#context.warn(note);
      return;
    }
    const plan = { keys: changes.length + unchanged, steps: () => [{ changes, unchanged }], notes: () => notes };
    await showPlan(this.#context, plan, this.#flags);
    const described = conflicts.map((conflict) => ({ ...conflict, why: describeConflict(conflict) }));
    showConflicts(this.#context, described, this.#flags);
  }

  warnRepeated(): void {
    const names = this.#plan.repeatedKeys.map((key) => formatDisplayKey(key.slice(this.#prefix.length)));
    if (names.length > 0) this.#context.warn(`Warning: applying rolled-back changes again: ${formatNameList(names)}`);
  }

  /** Shows the result of a run that published no release. `text` is printed only in the simple format. */
  showResult(text?: string): void {
    if (this.#isJson) this.#printJson(null, []);
    else if (text !== undefined) this.#context.print(text);
  }

  showRelease(outcome: PublishOutcome): void {
    const { release } = outcome;
    if (this.#isJson) this.#printJson(release, outcome.kind === 'canary' ? outcome.selection.names : []);
    else if (outcome.kind === 'canary') showOutcome(this.#context, this.#prefix, outcome, { known: true });
    else this.#context.print(`Published release ${release} of ${formatDisplayKey(this.#prefix)} to all instances.`);
  }

  #printJson(release: number | null, canary: readonly string[]): void {
    const { keysOnly } = this.#flags;
    const changes = this.#plan.changes.map((change) => changeToJson(change, keysOnly));
    const conflicts = this.#plan.conflicts.map(({ change, why, release, by }) => ({
      ...changeToJson(change, keysOnly),
      reason: why,
      release,
      by,
    }));
    const prefix = encodeJsonKey(byteStringToText(this.#prefix));
    this.#context.print(
      JSON.stringify({ prefix, release, canary, changes, ...(conflicts.length > 0 && { conflicts }) }),
    );
  }
}
