/**
 * Verifies that a watch is current while requests wait on it. Silence proves nothing: the connection may be dead or the
 * member partitioned, and a lock holder learns of that only when its blocking query fails.
 */
import type { KeyCalls } from '../../../client/key-calls.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { confirmRevision } from '../quorum.ts';

/** Outlasts a leader election, and is well below the shortest session TTL of 10 s. */
export const UNCONFIRMED_MS_MAX = 6_000;
export const CONFIRM_INTERVAL_MS = 1_000;
/** Leaves time to try another member. */
const READ_TIMEOUT_MS = 2_000;
const RETRY_MS = 100;
/** The store drops a progress request that it cannot answer yet, so the request is repeated. */
const PROGRESS_REQUESTS_MAX = 10;

export interface GuardedWatch {
  /** The revision up to which the watch has delivered all changes. */
  revision(): number;
  hasWaiters(): boolean;
  /** Replaces the watch with one that starts at the current revision. */
  restart(): void;
  failWaiters(): void;
}

export class Watchdog {
  readonly #client: KeyCalls;
  readonly #root: string;
  readonly #watch: GuardedWatch;
  readonly #signal: AbortSignal;
  #isRunning = false;
  #isCutOff = false;

  constructor(client: KeyCalls, root: string, watch: GuardedWatch, signal: AbortSignal) {
    this.#client = client;
    this.#root = root;
    this.#watch = watch;
    this.#signal = signal;
  }

  /** True from the moment an unreachable quorum has failed the waiters until it is reachable again. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Runs until no request is waiting and the quorum is reachable, so an idle agent sends nothing. */
  start(): void {
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    let deadlineMs = performance.now() + UNCONFIRMED_MS_MAX;
    let pauseMs = CONFIRM_INTERVAL_MS;
    for (;;) {
      await sleep(pauseMs, this.#signal);
      if (this.#signal.aborted || !(this.#isCutOff || this.#watch.hasWaiters())) break;
      const startedMs = performance.now();
      const timeoutMs = Math.ceil(Math.min(READ_TIMEOUT_MS, Math.max(READ_TIMEOUT_MS / 2, deadlineMs - startedMs)));
      const result = await this.#check(timeoutMs);
      if (result === 'current') deadlineMs = startedMs + UNCONFIRMED_MS_MAX;
      const isOverdue = performance.now() >= deadlineMs;
      if (isOverdue) this.#watch.failWaiters();
      this.#isCutOff = isOverdue && result === 'unreachable';
      pauseMs = result === 'unreachable' ? RETRY_MS : CONFIRM_INTERVAL_MS;
    }
    this.#isRunning = false;
  }

  async #check(timeoutMs: number): Promise<'current' | 'behind' | 'unreachable'> {
    const delivered = this.#watch.revision();
    const revision = await confirmRevision(this.#client, this.#root, { timeoutMs, signal: this.#signal });
    if (typeof revision !== 'number') return revision.kind === 'unreachable' ? 'unreachable' : 'behind';
    this.#isCutOff = false;
    // A lower revision means that the store was restored from a backup.
    if (revision >= delivered && (await this.#reaches(revision))) return 'current';
    // A healthy watch gets no progress either while another watch on its stream starts at a future revision.
    this.#watch.restart();
    return 'behind';
  }

  async #reaches(revision: number): Promise<boolean> {
    for (let sent = 0; sent < PROGRESS_REQUESTS_MAX && this.#watch.revision() < revision; sent++) {
      this.#client.requestProgress();
      await sleep(RETRY_MS, this.#signal);
    }
    return this.#watch.revision() >= revision;
  }
}
