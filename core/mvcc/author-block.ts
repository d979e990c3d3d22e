/**
 * The authors of up to BLOCK_REVISIONS consecutive revisions, stored in one row. Consecutive revisions usually have the
 * same author and nearly the same timestamp, so each takes three or four bytes.
 */
import { RosterError } from '../errors.ts';
import { assert } from '../util/assert.ts';
import { createDefaultMessage, decode, encode } from '../wire/binary.ts';
import { type AuthorRecord, TIME_MS_MAX } from '../wire/history.ts';
import { StoredAuthors, type StoredNote } from '../wire/stored.ts';

/** Small enough that an offset within a block encodes as one byte. */
export const BLOCK_REVISIONS = 128;

/** Returns the number of the block that contains `revision`. */
export function toBlockNumber(revision: number): number {
  return Math.floor(revision / BLOCK_REVISIONS);
}

/** Mark value for a removed revision. */
const REMOVED_MARK = -1;

export class AuthorBlock {
  readonly number: number;
  /** Whether the block differs from its stored row. */
  dirty = false;
  /** Size of the stored row; 0 if there is none. */
  storedBytes: number;
  /** Each revision's offset from the start of the block, in ascending order. Includes removed revisions. */
  readonly #offsets: number[] = [];
  readonly #timesMs: number[] = [];
  /** Per revision: twice the index into {@link #notes}, plus one if the revision changed multiple keys; or REMOVED. */
  readonly #marks: number[] = [];
  #notes: StoredNote[] = [];
  #liveCount = 0;

  constructor(number: number, storedBytes = 0) {
    this.number = number;
    this.storedBytes = storedBytes;
  }

  /** Treats a corrupt row as empty, since only author lookups depend on it. */
  static read(number: number, row: Uint8Array): AuthorBlock {
    const block = new AuthorBlock(number, row.length);
    return block.#load(decodeRow(row)) ? block : new AuthorBlock(number, row.length);
  }

  #load({ since_ms, revisions, after_ms, marks, notes }: StoredAuthors): boolean {
    if (after_ms.length !== revisions.length || marks.length !== revisions.length) return false;
    this.#notes = notes;
    let minOffset = 0;
    for (let i = 0; i < revisions.length; i++) {
      const offset = revisions[i]!;
      const timeMs = since_ms + after_ms[i]!;
      const mark = marks[i]!;
      if (offset < minOffset || offset >= BLOCK_REVISIONS || timeMs > TIME_MS_MAX || toNoteIndex(mark) >= notes.length)
        return false;
      minOffset = offset + 1;
      this.#offsets.push(offset);
      this.#timesMs.push(timeMs);
      this.#marks.push(mark);
    }
    this.#liveCount = revisions.length;
    return true;
  }

  get isEmpty(): boolean {
    return this.#liveCount === 0;
  }

  get revisions(): number[] {
    return this.#offsets.filter((_, i) => this.#marks[i] !== REMOVED_MARK).map((place) => this.#firstRevision + place);
  }

  /** `isMultiKey` is true if the revision changed more than one key. */
  add(revision: number, author: AuthorRecord, isMultiKey: boolean): void {
    const offset = revision - this.#firstRevision;
    assert(offset >= 0 && offset < BLOCK_REVISIONS, 'a revision belongs to one block');
    this.#truncateFrom(offset);
    this.#offsets.push(offset);
    this.#timesMs.push(author.time_ms);
    this.#marks.push(2 * this.#internNote(author) + (isMultiKey ? 1 : 0));
    this.#liveCount++;
    this.dirty = true;
  }

  /**
   * Only needed for an externally modified snapshot file, which can contain authors for revisions later than its own.
   */
  #truncateFrom(offset: number): void {
    while (this.#offsets.length > 0 && this.#offsets[this.#offsets.length - 1]! >= offset) {
      this.#offsets.pop();
      this.#timesMs.pop();
      if (this.#marks.pop() !== REMOVED_MARK) this.#liveCount--;
    }
  }

  find(revision: number): AuthorRecord | undefined {
    const at = this.#indexOf(revision);
    if (at < 0) return undefined;
    return { time_ms: this.#timesMs[at]!, ...this.#notes[toNoteIndex(this.#marks[at]!)]! };
  }

  /** Whether the revision is known to have changed more than one key. */
  isMultiKey(revision: number): boolean {
    const at = this.#indexOf(revision);
    return at >= 0 && this.#marks[at]! % 2 === 1;
  }

  remove(revision: number): void {
    const at = this.#indexOf(revision);
    if (at < 0) return;
    this.#marks[at] = REMOVED_MARK;
    this.#liveCount--;
    this.dirty = true;
  }

  /** Returns the last revision written at or before `timeMs`, or undefined if all are later. */
  findLastAtOrBefore(timeMs: number): number | undefined {
    const at = this.#timesMs.findLastIndex((writtenMs, i) => writtenMs <= timeMs && this.#marks[i] !== REMOVED_MARK);
    return at < 0 ? undefined : this.#firstRevision + this.#offsets[at]!;
  }

  /** Records that the block's row was deleted. */
  markDeleted(): void {
    this.dirty = false;
    this.storedBytes = 0;
  }

  /** Encodes the row, omitting removed revisions and their notes. */
  write(): Uint8Array {
    const row: StoredAuthors = { since_ms: TIME_MS_MAX, revisions: [], after_ms: [], marks: [], notes: [] };
    const noteIndexes: number[] = [];
    for (let i = 0; i < this.#offsets.length; i++) {
      const mark = this.#marks[i]!;
      if (mark === REMOVED_MARK) continue;
      const note = toNoteIndex(mark);
      noteIndexes[note] ??= row.notes.push(this.#notes[note]!) - 1;
      row.revisions.push(this.#offsets[i]!);
      row.marks.push(2 * noteIndexes[note]! + (mark % 2));
      row.after_ms.push(this.#timesMs[i]!);
      row.since_ms = Math.min(row.since_ms, this.#timesMs[i]!);
    }
    for (let i = 0; i < row.after_ms.length; i++) row.after_ms[i]! -= row.since_ms;
    const bytes = encode(StoredAuthors, row);
    this.dirty = false;
    this.storedBytes = bytes.length;
    return bytes;
  }

  get #firstRevision(): number {
    return this.number * BLOCK_REVISIONS;
  }

  /** Returns -1 if the revision is not in the block. */
  #indexOf(revision: number): number {
    const offset = revision - this.#firstRevision;
    // Usually there are no gaps, so the offset is also the index.
    let at = Math.min(offset, this.#offsets.length - 1);
    while (at >= 0 && this.#offsets[at]! > offset) at--;
    return at >= 0 && this.#offsets[at] === offset && this.#marks[at] !== REMOVED_MARK ? at : -1;
  }

  /** Returns the note's index in {@link #notes}, adding the note if it is new. Searches newest first. */
  #internNote({ name, kind, reason, automated, token }: StoredNote): number {
    for (let i = this.#notes.length - 1; i >= 0; i--) {
      const note = this.#notes[i]!;
      const isSameAuthor = note.name === name && note.kind === kind && note.token === token;
      if (isSameAuthor && note.reason === reason && note.automated === automated) return i;
    }
    return this.#notes.push({ name, kind, reason, automated, ...(token !== undefined && { token }) }) - 1;
  }
}

function toNoteIndex(mark: number): number {
  return Math.floor(mark / 2);
}

function decodeRow(row: Uint8Array): StoredAuthors {
  try {
    return decode(StoredAuthors, row);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return createDefaultMessage(StoredAuthors);
  }
}
