/** Coalesces concurrent syncs of a path. Each caller waits for a sync that started after its call. */
export class GroupCommit {
  readonly #sync: (path: string) => Promise<void>;
  /** At most one running and one queued sync per path. */
  readonly #runningSyncs = new Map<string, Promise<void>>();
  readonly #queuedSyncs = new Map<string, Promise<void>>();

  constructor(sync: (path: string) => Promise<void>) {
    this.#sync = sync;
  }

  sync(path: string): Promise<void> {
    const queued = this.#queuedSyncs.get(path);
    if (queued !== undefined) return queued;
    const running = this.#runningSyncs.get(path);
    if (running === undefined) return this.#start(path);
    // A failure of the running sync may affect this caller's change, and the kernel reports it only once.
    const next = running.finally(() => this.#queuedSyncs.delete(path)).then(() => this.sync(path));
    this.#queuedSyncs.set(path, next);
    return next;
  }

  #start(path: string): Promise<void> {
    const running = this.#sync(path).finally(() => this.#runningSyncs.delete(path));
    this.#runningSyncs.set(path, running);
    return running;
  }
}
