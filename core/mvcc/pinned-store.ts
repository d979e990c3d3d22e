/**
 * A store handle for incremental reads. Compaction removes nothing until the reader releases its pin, and the reader
 * can detect when a snapshot replaces the store.
 */
import { GrpcStatus, otherError, type RosterError, rosterError } from '../errors.ts';
import type { KvStore } from './kv-store.ts';

/** Provides access to the current store. */
export interface StoreSource {
  store(): KvStore;
  /** Pauses row removal by compaction until the returned function is called. */
  pin(): () => void;
}

export class PinnedStore {
  /** The revision being read. */
  readonly revision: number;
  /** The store's revision when the read began. */
  readonly storeRevision: number;
  /** The store being read. Invalid once a snapshot has replaced it; see {@link checkReplaced}. */
  readonly store: KvStore;
  readonly #source: StoreSource;
  #release: (() => void) | undefined;

  private constructor(source: StoreSource, revision: number) {
    this.#source = source;
    this.store = source.store();
    this.storeRevision = this.store.revision;
    this.revision = revision <= 0 ? this.storeRevision : revision;
  }

  /** Starts a read at the current revision, without pausing compaction yet. */
  static now(source: StoreSource): PinnedStore {
    return new PinnedStore(source, 0);
  }

  /**
   * Starts a read at `revision` (0 for the current revision) and pauses compaction. Returns Compacted or FutureRev if
   * the revision is not readable.
   */
  static at(source: StoreSource, revision: number): PinnedStore | RosterError {
    const store = source.store();
    if (revision > store.revision) return rosterError('FutureRev');
    if (revision > 0 && revision < store.compactRevision) return rosterError('Compacted');
    const pinned = new PinnedStore(source, revision);
    pinned.pin();
    return pinned;
  }

  /** Returns an error if a snapshot has replaced the store, in which case the read cannot continue. */
  checkReplaced(): RosterError | undefined {
    if (this.store === this.#source.store()) return undefined;
    return otherError(
      GrpcStatus.UNAVAILABLE,
      'the read was interrupted because the member installed a snapshot; try again',
    );
  }

  pin(): void {
    this.#release ??= this.#source.pin();
  }

  /** Lets compaction continue. Call when the read is complete or will be paused for a long time. */
  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Resumes after {@link release}. Returns Compacted if the rest of the range may have been removed. */
  resume(): RosterError | undefined {
    if (this.#release === undefined && this.revision < this.#source.store().compactRevision) {
      return rosterError('Compacted');
    }
    this.pin();
    return undefined;
  }
}
