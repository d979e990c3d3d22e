/** The conditions that a trial waits for, each with a timeout. */
import { sleep } from '../../lib/async/wait.ts';
import { readProcess } from '../../lib/process/process-table.ts';
import { isServed } from './application.ts';
import { startCpuMeter } from './processes.ts';
import type { BenchmarkedProxy } from './proxies.ts';

const POLL_MS = 10;
/** Longer than the 100 ms for which nginx's old workers still accept connections after a reload. */
const WINDOW_MS = 500;
/** A tenth of a core. */
const IDLE_CPU_MS = WINDOW_MS / 10;
/** Health checks keep HAProxy busy, and certificate requests keep Caddy busy, so a proxy may never become idle. */
const BUSY_WINDOWS_MAX = 6;

export class WaitTimeout extends Error {}

export class Waiter {
  readonly #proxy: BenchmarkedProxy;
  readonly timeoutMs: number;

  constructor(proxy: BenchmarkedProxy, timeoutMs: number) {
    this.#proxy = proxy;
    this.timeoutMs = timeoutMs;
  }

  untilServed(host: string, address?: string): Promise<void> {
    return this.#poll(`${host} to be served`, () => isServed(this.#proxy, host, address));
  }

  untilRemoved(host: string): Promise<void> {
    return this.#poll(`${host} to be removed`, async () => !(await isServed(this.#proxy, host)));
  }

  /** Waits out the work that follows a change, such as the renderer's probes and the exit of old workers. */
  untilSettled(): Promise<void> {
    const proxy = this.#proxy;
    let busyWindows = 0;
    return this.#poll('the last change to finish', async () => {
      const readControllerMs = await startCpuMeter(() => [proxy.controllerPid]);
      const readProxyMs = await startCpuMeter(() => proxy.listPids());
      await sleep(WINDOW_MS);
      if ((await readControllerMs()) > IDLE_CPU_MS) return false;
      return (await readProxyMs()) <= IDLE_CPU_MS || ++busyWindows >= BUSY_WINDOWS_MAX;
    });
  }

  /** Returns the time from the start of `change` until `host` is served, at `address` if given, in ms. */
  async timeUntilServed(host: string, change: () => unknown, address?: string): Promise<number> {
    if (await isServed(this.#proxy, host, address)) throw new Error(`${host} is served before the change`);
    const startMs = performance.now();
    await change();
    await this.untilServed(host, address);
    return performance.now() - startMs;
  }

  async #poll(description: string, condition: () => Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + this.timeoutMs;
    while (!(await condition())) {
      if (readProcess(this.#proxy.controllerPid) === undefined)
        throw new Error('the renderer or proxy has exited; repeat with --logs DIR');
      if (performance.now() > deadlineMs) throw new WaitTimeout(`waited ${this.timeoutMs / 1000} s for ${description}`);
      await sleep(POLL_MS);
    }
  }
}
