/** Rebuilds the Raft log from its frames. Later entries replace earlier ones with the same index. */
import type { HardState, LogEntry } from '../wire/stored.ts';
import { decodePayload, type FrameHeader, FrameKind } from './format.ts';

export class Replay {
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** Whether this hard state belongs to a log that is being refilled. */
  refilling = false;
  /** The log begins after this entry. */
  prevIndex = 0;
  prevTerm = 0;
  /** The entries from prevIndex + 1 onward. */
  readonly entries: LogEntry[] = [];
  /** The highest index in the last replayed frame; 0 if it had no entries. */
  frameIndexMax = 0;
  #started = false;

  get lastIndex(): number {
    return this.prevIndex + this.entries.length;
  }

  /** Replays a frame. If the frame is invalid, returns a description that completes an error message. */
  apply({ kind, refilling }: FrameHeader, payload: Uint8Array): string | undefined {
    const decoded = decodePayload(payload);
    if (decoded === undefined) return 'has a valid checksum but cannot be parsed';
    const { state, entries } = decoded;
    // If a frame overwrites entries that precede the first frame, those entries had already been released when it was
    // written.
    const precedesLog = state.prevIndex < this.prevIndex;
    if (!this.#started || kind === FrameKind.RESET || precedesLog) this.#beginAfter(state.prevIndex, state.prevTerm);
    const term = this.#findTerm(state.prevIndex);
    if (term !== state.prevTerm) {
      return `follows entry ${state.prevIndex} of term ${state.prevTerm}, but the log has ${
        term === undefined ? `no entry after ${this.lastIndex}` : `that entry with term ${term}`
      }`;
    }
    this.frameIndexMax = 0;
    for (const entry of entries) {
      if (entry.index <= this.prevIndex || entry.index > this.lastIndex + 1) {
        return `contains entry ${entry.index}, which does not follow entry ${this.lastIndex}`;
      }
      if (entry.index <= this.lastIndex) this.entries.length = entry.index - this.prevIndex - 1;
      const termBefore = this.entries.at(-1)?.term ?? this.prevTerm;
      if (entry.term < termBefore) {
        return `contains entry ${entry.index} with term ${entry.term}, lower than the previous term ${termBefore}`;
      }
      this.entries.push(entry);
      this.frameIndexMax = Math.max(this.frameIndexMax, entry.index);
    }
    this.hardState = state.hardState;
    this.refilling = refilling;
    return undefined;
  }

  #beginAfter(index: number, term: number): void {
    this.#started = true;
    this.prevIndex = index;
    this.prevTerm = term;
    this.entries.length = 0;
  }

  #findTerm(index: number): number | undefined {
    return index === this.prevIndex ? this.prevTerm : this.entries[index - this.prevIndex - 1]?.term;
  }
}
