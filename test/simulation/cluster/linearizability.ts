/**
 * Searches for a linearization of one key's history, using the Wing and Gong algorithm with Lowe's cache of visited
 * states. It relies only on what clients observed, not on revisions or the log.
 */
import type { KeyAction } from './history.ts';

/** A single client action on the key. */
export interface Step {
  readonly calledAt: number;
  /** Infinity if the action may have taken effect at any time after the call. */
  readonly returnedAt: number;
  readonly action: KeyAction;
  /** Candidate steps are tried in ascending hint order. This affects how long the search takes, not its result. */
  readonly hint?: number;
}

/** The search gives up after this many dead ends. */
export const DEAD_ENDS_MAX = 200_000;

interface HistoryEvent {
  readonly step: number;
  /** For a call event, the matching return event. */
  readonly end: HistoryEvent | undefined;
  before: HistoryEvent | undefined;
  after: HistoryEvent | undefined;
}

type Value = string | undefined;

/** Returns the value after the action, or `false` if the action is impossible with `value`. */
function apply(action: KeyAction, value: Value): { value: Value } | false {
  switch (action.kind) {
    case 'put':
      return { value: action.value };
    case 'read':
      return action.value === value ? { value } : false;
    case 'delete':
      return action.found === (value !== undefined) ? { value: undefined } : false;
    case 'cas': {
      const matches = value === action.expected;
      if (matches !== action.swapped) return false;
      return { value: matches ? action.value : value };
    }
  }
}

/** Builds a chronological linked list of all calls and returns, and returns its head. */
function buildEventList(steps: readonly Step[]): HistoryEvent {
  const times: { at: number; order: number; event: HistoryEvent }[] = [];
  for (const [step, { calledAt, returnedAt }] of steps.entries()) {
    const end: HistoryEvent = { step, end: undefined, before: undefined, after: undefined };
    times.push({ at: calledAt, order: 0, event: { step, end, before: undefined, after: undefined } });
    times.push({ at: returnedAt, order: 1, event: end });
  }
  times.sort((a, b) => (a.at === b.at ? a.order - b.order : a.at - b.at));
  const head: HistoryEvent = { step: -1, end: undefined, before: undefined, after: undefined };
  let last = head;
  for (const { event } of times) {
    last.after = event;
    event.before = last;
    last = event;
  }
  return head;
}

function unlink(event: HistoryEvent): void {
  event.before!.after = event.after;
  if (event.after !== undefined) event.after.before = event.before;
}

function relink(event: HistoryEvent): void {
  event.before!.after = event;
  if (event.after !== undefined) event.after.before = event;
}

/** A decision point in the search: the chosen step and its alternatives. */
interface Choice {
  /** The value before the step. */
  readonly value: Value;
  readonly candidates: readonly HistoryEvent[];
  /** The index of the chosen candidate. */
  chosenIndex: number;
}

class LinearizationSearch {
  readonly #steps: readonly Step[];
  readonly #head: HistoryEvent;
  /** Known dead ends, keyed by the bitmask of completed steps and the resulting value. */
  readonly #deadEnds = new Set<string>();
  readonly #path: Choice[] = [];
  #completedMask = 0n;
  #value: Value;

  constructor(steps: readonly Step[]) {
    this.#steps = steps;
    this.#head = buildEventList(steps);
  }

  run(): boolean | undefined {
    let candidates: readonly HistoryEvent[] = this.#findCandidates();
    let next = 0;
    while (this.#head.after !== undefined) {
      next = this.#takeStep(candidates, next);
      if (next < candidates.length) {
        candidates = this.#findCandidates();
        next = 0;
        continue;
      }
      if (this.#deadEnds.size >= DEAD_ENDS_MAX) return undefined;
      this.#deadEnds.add(this.#toCacheKey(this.#completedMask, this.#value));
      const last = this.#path.pop();
      if (last === undefined) return false;
      this.#undo(last);
      candidates = last.candidates;
      next = last.chosenIndex + 1;
    }
    return true;
  }

  /** Returns the pending calls that precede the first return. Any of them may be linearized next. */
  #findCandidates(): HistoryEvent[] {
    const candidates: HistoryEvent[] = [];
    for (let at = this.#head.after; at?.end !== undefined; at = at.after) candidates.push(at);
    const hint = ({ step }: HistoryEvent) => this.#steps[step]!.hint ?? 0;
    return candidates.sort((a, b) => hint(a) - hint(b));
  }

  /**
   * Takes the first valid candidate at or after `from`. Returns its index, or the number of candidates if none is
   * valid.
   */
  #takeStep(candidates: readonly HistoryEvent[], from: number): number {
    for (let at = from; at < candidates.length; at++) {
      const event = candidates[at]!;
      const next = apply(this.#steps[event.step]!.action, this.#value);
      if (next === false) continue;
      const done = this.#completedMask | (1n << BigInt(event.step));
      if (this.#deadEnds.size > 0 && this.#deadEnds.has(this.#toCacheKey(done, next.value))) continue;
      this.#path.push({ value: this.#value, candidates, chosenIndex: at });
      this.#completedMask = done;
      this.#value = next.value;
      unlink(event);
      unlink(event.end!);
      return at;
    }
    return candidates.length;
  }

  #undo({ value, candidates, chosenIndex }: Choice): void {
    const event = candidates[chosenIndex]!;
    relink(event.end!);
    relink(event);
    this.#completedMask &= ~(1n << BigInt(event.step));
    this.#value = value;
  }

  #toCacheKey(completedMask: bigint, value: Value): string {
    return `${completedMask.toString(36)} ${value}`;
  }
}

/** Returns `undefined` if the search gave up. Every step must have taken effect. */
export function isLinearizable(steps: readonly Step[]): boolean | undefined {
  return new LinearizationSearch(steps).run();
}
