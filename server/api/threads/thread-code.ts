/** The code that runs on a job thread, and the messages and shared memory through which it reports to job-threads.ts. */

/** A thread's first message, once it has loaded its code. */
export const READY = 'ready';

/** A thread sends the replies that it has collected after this long, so that they do not wait for a long batch. */
const REPLY_DELAY_NS = 2_000_000;

export type JobReply<Result> = { readonly result: Result } | { readonly error: string };

const INDEX = 0;
const STARTED_NS = 1;

/** Identifies the running job of a batch. It is kept in shared memory, because a stuck thread sends no messages. */
export class BatchProgress {
  readonly cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT));

  /** Starts the clock for the first job of a batch. */
  reset(): void {
    Atomics.store(this.cells, STARTED_NS, process.hrtime.bigint());
    Atomics.store(this.cells, INDEX, 0n);
  }

  /** The thread writes the cells in the opposite order, so a job is never charged for the previous job's time. */
  read(): { readonly index: number; readonly elapsedMs: number } {
    const index = Number(Atomics.load(this.cells, INDEX));
    const startedNs = Atomics.load(this.cells, STARTED_NS);
    return { index, elapsedMs: Number(process.hrtime.bigint() - startedNs) / 1e6 };
  }
}

/** The thread receives arrays of jobs, and sends arrays of replies in the same order. */
export function buildThreadCode(code: string): string {
  return `
const { parentPort, workerData: { data, progress } } = require('node:worker_threads');
const handle = (${code})(data);
parentPort.postMessage('${READY}');
parentPort.on('message', (jobs) => {
  const replies = [];
  let repliedNs = process.hrtime.bigint();
  for (let index = 0; index < jobs.length; index++) {
    const nowNs = process.hrtime.bigint();
    Atomics.store(progress, ${STARTED_NS}, nowNs);
    Atomics.store(progress, ${INDEX}, BigInt(index));
    if (replies.length > 0 && nowNs - repliedNs > ${REPLY_DELAY_NS}n) {
      parentPort.postMessage(replies.splice(0));
      repliedNs = nowNs;
    }
    try {
      replies.push({ result: handle(jobs[index]) });
    } catch (error) {
      replies.push({ error: String(error.message) });
    }
  }
  parentPort.postMessage(replies);
});
`;
}

/** Evaluates the source code passed as `data` as a CommonJS module, whose `start` returns the job handler. */
export const BUNDLE_CODE = `(text) => {
  const module = { exports: {} };
  (0, eval)(text)(module.exports, require, module);
  return module.exports.start();
}`;
