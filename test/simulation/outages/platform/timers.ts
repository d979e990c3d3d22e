/** Replaces Node.js clocks and timers with virtual ones. */
import timerPromises from 'node:timers/promises';
import { currentProcess, nowMs } from './scheduler.ts';

/** Wall-clock time at the start of a run. */
export const EPOCH_MS = 1_700_000_000_000;

class Timer {
  readonly #owner = currentProcess();
  readonly #delayMs: number;
  readonly #task: () => void;
  readonly #repeats: boolean;
  /** Scheduled tasks cannot be canceled, so each task checks that its generation is still current. */
  #generation = 0;

  constructor(delayMs: number, task: () => void, repeats = false) {
    this.#delayMs = delayMs;
    this.#task = task;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    const generation = ++this.#generation;
    this.#owner.schedule(this.#delayMs, () => {
      if (generation !== this.#generation) return;
      if (this.#repeats) this.refresh();
      this.#task();
    });
    return this;
  }

  close(): void {
    this.#generation++;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

type Task = (...args: unknown[]) => void;

/** As in Node.js, an out-of-range delay becomes 1 ms. */
const toDelay = (ms = 0): number => (ms >= 1 && ms < 2 ** 31 ? Math.ceil(ms) : 1);
const clear = (timer: Timer | undefined): void => timer?.close();

export function installTimers(): void {
  const now = () => EPOCH_MS + nowMs();
  Object.assign(globalThis, {
    setTimeout: (task: Task, ms?: number, ...args: unknown[]) => new Timer(toDelay(ms), () => task(...args)),
    setInterval: (task: Task, ms?: number, ...args: unknown[]) => new Timer(toDelay(ms), () => task(...args), true),
    setImmediate: (task: Task, ...args: unknown[]) => new Timer(0, () => task(...args)),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
    Date: new Proxy(Object.assign(Date, { now }), {
      construct: (target, args) => Reflect.construct(target, args.length === 0 ? [now()] : args),
    }),
  });
  performance.now = nowMs;
  Object.assign(timerPromises, { setImmediate: () => new Promise((resolve) => setImmediate(resolve)) });
  AbortSignal.timeout = (ms) => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(new DOMException('The operation timed out', 'TimeoutError')), ms);
    return controller.signal;
  };
}
