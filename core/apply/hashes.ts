/**
 * Computes hashes of the stored data incrementally, one hash at a time. If a snapshot replaces the state, the current
 * hash restarts on the new state.
 */
import { type RosterError, rosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import { BackendHash } from '../mvcc/backend-hash.ts';
import type { HashRule, KvHash, KvHashResult } from '../mvcc/kv-hash.ts';
import type { MvccStore } from '../mvcc/store.ts';

/** Maximum number of pending hashes. Each one reads all stored data. */
export const HASHES_PENDING_MAX = 16;

/** The parts of the current state that hashing reads. */
export interface HashedState {
  readonly backend: Backend;
  readonly store: MvccStore;
}

type HashJob =
  | {
      readonly kind: 'keys';
      readonly revision: number;
      readonly rule: HashRule;
      readonly done: (result: KvHashResult | RosterError) => void;
    }
  | { readonly kind: 'backend'; readonly done: (result: number) => void };

export class HashQueue {
  readonly #jobs: HashJob[] = [];
  #keys: KvHash | undefined;
  #backendHash: BackendHash | undefined;

  get hasWork(): boolean {
    return this.#jobs.length > 0;
  }

  get isFull(): boolean {
    return this.#jobs.length >= HASHES_PENDING_MAX;
  }

  add(job: HashJob): void {
    this.#jobs.push(job);
  }

  /** Computes one slice of the first hash in the queue. */
  work(state: HashedState): void {
    const [job] = this.#jobs;
    if (job?.kind === 'keys') this.#hashKeys(job, state.store);
    else if (job?.kind === 'backend') this.#hashBackend(job, state.backend);
  }

  /** Called when a snapshot replaces the state. */
  restart(): void {
    this.#backendHash?.close();
    this.#keys = undefined;
    this.#backendHash = undefined;
  }

  #hashKeys({ revision, rule, done }: HashJob & { kind: 'keys' }, store: MvccStore): void {
    const hash = this.#keys ?? store.hash(revision, rule);
    const result = typeof hash === 'string' ? hash : hash.step();
    this.#keys = typeof hash === 'string' ? undefined : hash;
    if (result === undefined) return;
    this.#keys = undefined;
    this.#jobs.shift();
    done(typeof result === 'string' ? rosterError(result) : result);
  }

  #hashBackend({ done }: HashJob & { kind: 'backend' }, backend: Backend): void {
    this.#backendHash ??= new BackendHash(backend.view());
    const hash = this.#backendHash.step();
    if (hash === undefined) return;
    this.#backendHash.close();
    this.#backendHash = undefined;
    this.#jobs.shift();
    done(hash);
  }
}
