/**
 * A store that is read in small steps. Compaction removes nothing until the reader releases it, and the reader is
 * notified when a snapshot replaces the store.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import type { KvStore } from './kv-store.ts';

/** The source of the store. */
export interface StoreSource {
  /** The current store. */
  store(): KvStore;
  /** Pauses the removal of rows by compaction until the returned function is called. */
  hold(): () => void;
}

export class HeldStore {
  /** The revision being read. */
  readonly revision: number;
  /** The store's revision when the read began. */
  readonly storeRevision: number;
  /** The store being read, unless it was {@link replaced}. */
  readonly store: KvStore;
  readonly #source: StoreSource;
  #release: (() => void) | undefined;

  private constructor(source: StoreSource, revision: number) {
    this.#source = source;
    this.store = source.store();
    this.storeRevision = this.store.revision;
    this.revision = revision <= 0 ? this.storeRevision : revision;
  }

  /** A read at the current revision. Compaction is not paused yet. */
  static now(source: StoreSource): HeldStore {
    return new HeldStore(source, 0);
  }

  /** A read at `revision` (0 for the current one), with compaction paused. Returns Compacted or FutureRev. */
  static at(source: StoreSource, revision: number): HeldStore | RosterError {
    const store = source.store();
    if (revision > store.revision) return rosterError('FutureRev');
    if (revision > 0 && revision < store.compactRevision) return rosterError('Compacted');
    const held = new HeldStore(source, revision);
    held.hold();
    return held;
  }

  /** Returns an error if a snapshot has replaced the store, so that the read cannot continue. */
  replaced(): RosterError | undefined {
    if (this.store === this.#source.store()) return undefined;
    return otherError(
      GrpcStatus.UNAVAILABLE,
      'the read was interrupted because the member installed a snapshot; try again',
    );
  }

  hold(): void {
    this.#release ??= this.#source.hold();
  }

  /** The read is complete or paused for long: compaction may continue. */
  letGo(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Resumes after {@link letGo}. Returns Compacted when the rest of the range may have been removed. */
  goOn(): RosterError | undefined {
    if (this.#release === undefined && this.revision < this.#source.store().compactRevision) {
      return rosterError('Compacted');
    }
    this.hold();
    return undefined;
  }
}
