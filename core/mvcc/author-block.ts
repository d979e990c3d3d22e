/**
 * The authors of up to BLOCK_REVISIONS neighbouring revisions, which share one row. Revisions that follow each other
 * mostly have the same author and nearly the same time, so each takes three or four bytes.
 */
import { RosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import { decode, defaults, encode } from '../wire/binary.ts';
import { type Author, TIME_MS_MAX } from '../wire/history.ts';
import { StoredAuthors, type StoredNote } from '../wire/stored.ts';

/** A position in a block then takes one byte. */
export const BLOCK_REVISIONS = 128;

/** The number of the block that describes `revision`. */
export function blockOf(revision: number): number {
  return Math.floor(revision / BLOCK_REVISIONS);
}

/** The mark of a removed revision. */
const GONE = -1;

export class AuthorBlock {
  readonly number: number;
  /** Whether it differs from its row. */
  changed = false;
  /** Size of the stored row; 0 if there is none. */
  storedBytes: number;
  /** Each revision, counted from the first one of the block. Ascending, with removed ones. */
  readonly #places: number[] = [];
  readonly #timesMs: number[] = [];
  /** Twice the place in {@link #notes}, plus one if the revision has changed several keys; or GONE. */
  readonly #marks: number[] = [];
  #notes: StoredNote[] = [];
  #left = 0;

  constructor(number: number, storedBytes = 0) {
    this.number = number;
    this.storedBytes = storedBytes;
  }

  /** A damaged row counts as empty: nothing but answers to "who" depends on it. */
  static read(number: number, row: Uint8Array): AuthorBlock {
    const block = new AuthorBlock(number, row.length);
    return block.#take(decodeRow(row)) ? block : new AuthorBlock(number, row.length);
  }

  #take({ since_ms, revisions, after_ms, marks, notes }: StoredAuthors): boolean {
    if (after_ms.length !== revisions.length || marks.length !== revisions.length) return false;
    this.#notes = notes;
    let least = 0;
    for (let i = 0; i < revisions.length; i++) {
      const place = revisions[i]!;
      const timeMs = since_ms + after_ms[i]!;
      const mark = marks[i]!;
      if (place < least || place >= BLOCK_REVISIONS || timeMs > TIME_MS_MAX || noteOf(mark) >= notes.length)
        return false;
      least = place + 1;
      this.#places.push(place);
      this.#timesMs.push(timeMs);
      this.#marks.push(mark);
    }
    this.#left = revisions.length;
    return true;
  }

  get isEmpty(): boolean {
    return this.#left === 0;
  }

  get revisions(): number[] {
    return this.#places.filter((_, i) => this.#marks[i] !== GONE).map((place) => this.#first + place);
  }

  /** `several`: the revision has changed more than one key. */
  add(revision: number, author: Author, several: boolean): void {
    const place = revision - this.#first;
    assert(place >= 0 && place < BLOCK_REVISIONS, 'a revision belongs to one block');
    this.#forgetFrom(place);
    this.#places.push(place);
    this.#timesMs.push(author.time_ms);
    this.#marks.push(2 * this.#note(author) + (several ? 1 : 0));
    this.#left++;
    this.changed = true;
  }

  /** Only a snapshot file that was changed by others has authors of later revisions than its own. */
  #forgetFrom(place: number): void {
    while (this.#places.length > 0 && this.#places[this.#places.length - 1]! >= place) {
      this.#places.pop();
      this.#timesMs.pop();
      if (this.#marks.pop() !== GONE) this.#left--;
    }
  }

  find(revision: number): Author | undefined {
    const at = this.#indexOf(revision);
    if (at < 0) return undefined;
    return { time_ms: this.#timesMs[at]!, ...this.#notes[noteOf(this.#marks[at]!)]! };
  }

  /** Whether the revision is known to have changed more than one key. */
  hasSeveral(revision: number): boolean {
    const at = this.#indexOf(revision);
    return at >= 0 && this.#marks[at]! % 2 === 1;
  }

  remove(revision: number): void {
    const at = this.#indexOf(revision);
    if (at < 0) return;
    this.#marks[at] = GONE;
    this.#left--;
    this.changed = true;
  }

  /** The last revision up to `timeMs`; undefined if all are later. */
  lastUntil(timeMs: number): number | undefined {
    const at = this.#timesMs.findLastIndex((one, i) => one <= timeMs && this.#marks[i] !== GONE);
    return at < 0 ? undefined : this.#first + this.#places[at]!;
  }

  /** The row was deleted. */
  deleted(): void {
    this.changed = false;
    this.storedBytes = 0;
  }

  /** The row, without removed revisions and their notes. */
  write(): Uint8Array {
    const row: StoredAuthors = { since_ms: TIME_MS_MAX, revisions: [], after_ms: [], marks: [], notes: [] };
    const places: number[] = [];
    for (let i = 0; i < this.#places.length; i++) {
      const mark = this.#marks[i]!;
      if (mark === GONE) continue;
      const note = noteOf(mark);
      places[note] ??= row.notes.push(this.#notes[note]!) - 1;
      row.revisions.push(this.#places[i]!);
      row.marks.push(2 * places[note]! + (mark % 2));
      row.after_ms.push(this.#timesMs[i]!);
      row.since_ms = Math.min(row.since_ms, this.#timesMs[i]!);
    }
    for (let i = 0; i < row.after_ms.length; i++) row.after_ms[i]! -= row.since_ms;
    const bytes = encode(StoredAuthors, row);
    this.changed = false;
    this.storedBytes = bytes.length;
    return bytes;
  }

  get #first(): number {
    return this.number * BLOCK_REVISIONS;
  }

  /** -1 if the revision is not there. */
  #indexOf(revision: number): number {
    const place = revision - this.#first;
    // Mostly no revision before it is missing.
    let at = Math.min(place, this.#places.length - 1);
    while (at >= 0 && this.#places[at]! > place) at--;
    return at >= 0 && this.#places[at] === place && this.#marks[at] !== GONE ? at : -1;
  }

  /** The place of the note in {@link #notes}. The last one is tried first. */
  #note({ name, kind, reason, automated }: StoredNote): number {
    for (let i = this.#notes.length - 1; i >= 0; i--) {
      const note = this.#notes[i]!;
      if (note.name === name && note.kind === kind && note.reason === reason && note.automated === automated) return i;
    }
    return this.#notes.push({ name, kind, reason, automated }) - 1;
  }
}

function noteOf(mark: number): number {
  return Math.floor(mark / 2);
}

function decodeRow(row: Uint8Array): StoredAuthors {
  try {
    return decode(StoredAuthors, row);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return defaults(StoredAuthors);
  }
}
