/**
 * Writes a received state into a staged backend, committing in slices to limit memory use. Validates the row order; row
 * contents are validated when the state is restored.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { StatePoint, StateWriter } from '../machine/machine.ts';
import { type Backend, BUCKETS } from '../mvcc/backend.ts';
import { ConfState } from '../raft/messages.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, bytesEqual } from '../util/bytes.ts';
import { encode } from '../wire/binary.ts';
import { readAppliedState, writeAppliedState } from './applied.ts';
import { writeSnapshotMark } from './snapshot-mark.ts';
import { decodeRows, encodeRowPosition, ROW_OVERHEAD_BYTES } from './state-rows.ts';

/** Received bytes per commit of the staged backend. */
export const STAGED_COMMIT_BYTES = 4 * 1024 * 1024;
/** The writer is congested once this many commits' worth of bytes are waiting to be written to disk. */
const COMMITS_AHEAD_MAX = 4;

export class StagedWriter implements StateWriter {
  readonly backend: Backend;
  onDrain?: () => void;
  readonly #commitBytes: number;
  readonly #onDiscard: () => void;
  /** Position of the last row. */
  #lastPosition: ByteString = '';
  /** Bytes written since the last commit, and total bytes that are not durable yet. */
  #uncommittedBytes = 0;
  #inFlightBytes = 0;
  #failure: RosterError | undefined;
  #closed = false;

  constructor(backend: Backend, commitBytes: number, onDiscard: () => void) {
    this.backend = backend;
    this.#commitBytes = commitBytes;
    this.#onDiscard = onDiscard;
  }

  get congested(): boolean {
    return this.#failure === undefined && this.#inFlightBytes >= COMMITS_AHEAD_MAX * this.#commitBytes;
  }

  /** After an error, call only {@link discard}. The writer takes ownership of `rows`. */
  write(rows: Uint8Array): RosterError | undefined {
    assert(!this.#closed, 'the state writer has been closed');
    const error = this.#failure ?? this.#write(rows);
    this.#failure ??= error;
    return this.#failure;
  }

  discard(): void {
    assert(!this.#closed, 'the state writer has been closed');
    this.#closed = true;
    this.#onDiscard();
  }

  /**
   * Finalizes the state. Calls `done` once the rows and the snapshot mark are durable, passing an error if the rows do
   * not match the state at `point`.
   */
  finish(point: StatePoint, done: (error?: Error) => void): void {
    assert(!this.#closed, 'the state writer has been closed');
    this.#closed = true;
    const failure = this.#failure ?? this.#complete(point);
    this.backend.commit((error) => done(failure ?? error));
  }

  #write(chunk: Uint8Array): RosterError | undefined {
    const rows = decodeRows(chunk);
    if (rows instanceof RosterError) return rows;
    for (const { bucket, key, value } of rows) {
      const position = encodeRowPosition(bucket, key);
      if (position <= this.#lastPosition) return otherError(GrpcStatus.DATA_LOSS, 'the snapshot rows are out of order');
      this.#lastPosition = position;
      this.backend.put(BUCKETS[bucket]!, key, value);
      this.#uncommittedBytes += key.length + value.length + ROW_OVERHEAD_BYTES;
    }
    if (this.#uncommittedBytes >= this.#commitBytes) this.#commit();
    return undefined;
  }

  #commit(): void {
    const bytes = this.#uncommittedBytes;
    this.#uncommittedBytes = 0;
    this.#inFlightBytes += bytes;
    this.backend.commit((error) => {
      this.#inFlightBytes -= bytes;
      if (error === undefined) this.onDrain?.();
      else {
        const text = `cannot store the snapshot: ${error.message}`;
        this.#failure ??= otherError(GrpcStatus.INTERNAL, text, { cause: error });
      }
    });
  }

  /** Verifies the rows against the announced state and adds the snapshot mark. */
  #complete(point: StatePoint): RosterError | undefined {
    let release: string;
    try {
      const { index, term, conf, ...agreed } = readAppliedState(this.backend);
      release = agreed.release;
      if (index !== point.index || term !== point.term) {
        const text =
          `the snapshot is at entry ${index} (term ${term}), ` + `expected entry ${point.index} (term ${point.term})`;
        return otherError(GrpcStatus.DATA_LOSS, text);
      }
      if (conf.voters.length > 0 && !bytesEqual(encode(ConfState, conf), encode(ConfState, point.conf))) {
        return otherError(
          GrpcStatus.DATA_LOSS,
          `the membership in the snapshot at entry ${index} differs from the membership the leader announced`,
        );
      }
    } catch (error) {
      if (error instanceof RosterError) return error;
      throw error;
    }
    writeAppliedState(this.backend, { ...point, release });
    writeSnapshotMark(this.backend, point);
    return undefined;
  }
}
