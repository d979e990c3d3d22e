/**
 * The interface for replacing the current state with a received snapshot: a second backend is populated first, then
 * adopted atomically. There are two implementations (server/storage/memory/memory-staging.ts,
 * server/storage/disk/lmdb-staging.ts).
 */
import type { Backend } from './backend.ts';

export interface Staging {
  /**
   * Creates an empty backend and cleans up after any earlier attempt. Only one backend can be staged at a time; it must
   * be adopted or discarded first.
   */
  begin(): Backend;
  /**
   * Makes `backend`, which must be fully committed, the backend to open on the next startup. The switch is atomic with
   * respect to crashes, and the backend stays readable and writable throughout. Errors are fatal, because it is then
   * unknown which backend the next startup would open.
   */
  adopt(backend: Backend, done: (error?: Error) => void): void;
  /** Closes and deletes an unused backend created by {@link begin}. Runs in the background. */
  discard(backend: Backend): void;
  /** Closes and deletes a replaced backend that has no remaining readers. Runs in the background. */
  retire(backend: Backend): void;
}
