/** Counts this process's v2 operations, using the same names as etcd's /v2/stats/store. */
import { V2Op } from '../wire/stored.ts';

interface OutcomeCount {
  success: number;
  fail: number;
}

const createCount = (): OutcomeCount => ({ success: 0, fail: 0 });

export class V2Counts {
  readonly gets: OutcomeCount = createCount();
  readonly sets: OutcomeCount = createCount();
  readonly deletes: OutcomeCount = createCount();
  readonly updates: OutcomeCount = createCount();
  readonly creates: OutcomeCount = createCount();
  readonly compareAndSwaps: OutcomeCount = createCount();
  readonly compareAndDeletes: OutcomeCount = createCount();
  expired = 0;

  /** Counts an applied write. */
  recordWrite(op: number, success: boolean): void {
    this.#selectCount(op)[success ? 'success' : 'fail']++;
  }

  /** Counts a completed read. */
  recordRead(success: boolean): void {
    this.gets[success ? 'success' : 'fail']++;
  }

  #selectCount(op: number): OutcomeCount {
    const { CREATE, POST, UPDATE, COMPARE_AND_SWAP, DELETE, COMPARE_AND_DELETE } = V2Op.values;
    if (op === CREATE || op === POST) return this.creates;
    if (op === UPDATE) return this.updates;
    if (op === COMPARE_AND_SWAP) return this.compareAndSwaps;
    if (op === DELETE) return this.deletes;
    return op === COMPARE_AND_DELETE ? this.compareAndDeletes : this.sets;
  }
}
