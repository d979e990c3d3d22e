/** Keeps the `--listen` address open from one session to the next, so that a settings reload fails no readiness probe. */
import { isDeepStrictEqual } from 'node:util';
import type { Listener } from '../../lib/http/listener.ts';
import type { Monitor } from './monitor.ts';
import type { Settings } from './settings.ts';

export class StatusServer {
  #monitor: Monitor | undefined;
  #listener: Listener | undefined;
  #applied: readonly unknown[] = [];

  /** Resolves with undefined if there has never been an address. Rejects with a UsageError if it cannot be used. */
  async configure({ listen, allowedHosts, onetime, noop, stdout }: Settings): Promise<Monitor | undefined> {
    // A preview must not listen, because the renderer being previewed may already own the address.
    const address = onetime && (noop || stdout) ? undefined : listen;
    if (isDeepStrictEqual([address, allowedHosts], this.#applied)) return this.#monitor;
    this.#applied = [address, allowedHosts];
    await this.#listener?.close();
    this.#listener = undefined;
    if (address === undefined) return this.#monitor;
    // Loaded on demand, because importing the metrics library takes longer than a small render.
    this.#monitor ??= new (await import('./monitor.ts')).Monitor();
    this.#listener = await this.#monitor.listen(address, allowedHosts);
    return this.#monitor;
  }

  async close(): Promise<void> {
    await Promise.all([this.#listener?.close(), this.#monitor?.close()]);
  }
}
