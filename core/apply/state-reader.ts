/** Reads a state in chunks from a backend view, which it holds until closed. */

import type { StatePoint, StateReader } from '../machine/machine.ts';
import type { BackendView } from '../mvcc/backend.ts';
import { BUCKETS } from '../mvcc/backend.ts';
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';
import { readAppliedState } from './applied.ts';
import {
  encodeRowPosition,
  encodeRows,
  isLocalRow,
  parseRowPosition,
  ROW_OVERHEAD_BYTES,
  type StateRow,
} from './state-rows.ts';

export class ViewReader implements StateReader {
  readonly point: StatePoint;
  readonly #view: BackendView;
  readonly #onClose: () => void;
  #closed = false;

  /** Closes the view and throws a DATA_LOSS RosterError if the last-applied record is missing. */
  constructor(view: BackendView, onClose: () => void) {
    this.#view = view;
    this.#onClose = onClose;
    try {
      const { index, term, conf } = readAppliedState(view);
      this.point = { index, term, conf };
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** See {@link StateReader.read}. */
  read(from: ByteString, bytesMax: number): { rows: Uint8Array; next: ByteString | undefined } {
    assert(!this.#closed, 'the state reader is closed');
    const rows: StateRow[] = [];
    const begin = parseRowPosition(from);
    let bytes = 0;
    let next: ByteString | undefined;
    for (let number = begin.bucket; number < BUCKETS.length && next === undefined; number++) {
      const bucket = BUCKETS[number]!;
      this.#view.scan(bucket, number === begin.bucket ? begin.rowKey : '', undefined, (key, value) => {
        if (isLocalRow(bucket, key)) return true;
        if (rows.length > 0 && bytes >= bytesMax) {
          next = encodeRowPosition(number, key);
          return false;
        }
        rows.push({ bucket: number, key, value });
        bytes += key.length + value.length + ROW_OVERHEAD_BYTES;
        return true;
      });
    }
    return { rows: encodeRows(rows), next };
  }

  /** Visits the rows of one bucket: see {@link BackendView.scanBorrowed}. */
  scanBorrowed(...args: Parameters<BackendView['scanBorrowed']>): void {
    assert(!this.#closed, 'the state reader is closed');
    this.#view.scanBorrowed(...args);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#view.close();
    this.#onClose();
  }
}
