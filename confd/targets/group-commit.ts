/** Coalesces concurrent syncs of a path. Each caller waits for a sync that started after its call. */
export class GroupCommit {
  readonly #sync: (path: string) => Promise<void>;
  /** At most one running and one queued sync per path. */
  readonly #running = new Map<string, Promise<void>>();
  readonly #queued = new Map<string, Promise<void>>();

  constructor(sync: (path: string) => Promise<void>) {
    this.#sync = sync;
  }

  sync(path: string): Promise<void> {
    const queued = this.#queued.get(path);
    if (queued !== undefined) return queued;
    const running = this.#running.get(path);
    if (running === undefined) return this.#start(path);
    // A failure of the running sync may affect this caller's change, and the kernel reports it only once.
    const next = running.finally(() => this.#queued.delete(path)).then(() => this.sync(path));
    this.#queued.set(path, next);
    return next;
  }

  #start(path: string): Promise<void> {
    const running = this.#sync(path).finally(() => this.#running.delete(path));
    this.#running.set(path, running);
    return running;
  }
}
