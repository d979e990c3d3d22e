/** Runs jobs one at a time in short slices, so that neither one long job nor many short ones block the event loop. */
import { rosterError } from '../../../core/errors.ts';
import type { RpcContext } from '../rpc/context.ts';
import { runInSlices } from '../rpc/slice-pause.ts';

/** A computation that yields wherever it can be interrupted. */
export type Work<T> = Generator<void, T, void>;

const SLICE_MS = 5;

export class SlicedWorkQueue {
  readonly #context: RpcContext;
  /** In order of arrival. Each call runs one step and returns whether the job has finished. */
  readonly #jobs = new Set<() => boolean>();

  constructor(context: RpcContext) {
    this.#context = context;
  }

  /** Starts `work` in a later event loop turn, and aborts it if `caller` is canceled. */
  run<T>(work: Work<T>, caller: { readonly cancelled: boolean }): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#jobs.size === 0) setImmediate(() => runInSlices(this.#context, () => this.#runSlice()));
      this.#jobs.add(() => {
        try {
          const step = caller.cancelled ? work.throw(rosterError('Canceled')) : work.next();
          if (step.done) resolve(step.value);
          return step.done === true;
        } catch (error) {
          reject(error);
          return true;
        }
      });
    });
  }

  /** Like {@link run}, for a job with a single step. */
  async call<T>(job: () => T | Promise<T>, caller: { readonly cancelled: boolean }): Promise<T> {
    return await this.run(toWork(job), caller);
  }

  /** Returns whether the queue is empty. */
  #runSlice(): boolean {
    const untilMs = performance.now() + SLICE_MS;
    for (const step of this.#jobs) {
      do {
        if (performance.now() >= untilMs) return false;
      } while (!step());
      this.#jobs.delete(step);
    }
    return true;
  }
}

function* toWork<T>(job: () => T): Work<T> {
  yield;
  return job();
}
