/**
 * Runs schema checks off the event loop, on two threads. Every check starts on the fast thread. A check that times out
 * there restarts on the slow thread, which also runs later checks for the same key. A pattern that never terminates
 * therefore delays other keys only once, and a check delayed by a busy host gets a second attempt.
 */
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import {
  CHECK_MS_MAX,
  computeParseBudgetMs,
  VALIDATION_TIMEOUT_MESSAGE,
} from '../../../lib/formats/schema/rejection.ts';
import { readBundleSource } from '../../config/package-files.ts';
import { type BatchLimits, JobThreads, JobTimeoutError, type Task } from '../threads/job-threads.ts';
import type { SchemaViolation, ValidationJob } from './thread.ts';

const FAST_TIMEOUT_MS = 100;
/** Limits on all queued and running checks. */
export const CHECKS_MAX = 4_096;
export const CHECK_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum number of checks on the slow thread, each of which may take a second. */
export const SLOW_CHECKS_MAX = 8;
/** Once a schema has this many slow keys, all of its keys go to the slow thread. */
const SLOW_KEYS_MAX = 3;
/** How long a schema's slow keys are tracked after its last timeout. */
const SLOW_KEYS_TTL_MS = 60_000;

/** A trip to the thread costs more than a typical check. Copying a batch blocks the event loop, so its size is limited. */
const FAST_BATCH: BatchLimits<ValidationJob> = {
  jobsMax: 256,
  bytesMax: 1024 * 1024,
  measure: (job) => job.schema.length + sumValueBytes(job),
};

/** Evaluates the source code passed as `data` as a CommonJS module. */
const THREAD_CODE = `(text) => {
  const module = { exports: {} };
  (0, eval)(text)(module.exports, require, module);
  return module.exports.start();
}`;

/** Threads start lazily, so a store without schemas never starts one or loads its code. */
const createThread = (batch?: BatchLimits<ValidationJob>) =>
  new JobThreads<ValidationJob, SchemaViolation>({
    code: THREAD_CODE,
    data: () => readBundleSource('dist/threads/schemas.cjs'),
    threadsMax: 1,
    batch,
  });

export interface Check {
  /** The schema's prefix and the first key being checked. */
  readonly prefix: ByteString;
  readonly key: ByteString;
  readonly job: ValidationJob;
  readonly done: (result: SchemaViolation | RosterError) => void;
}

interface SlowKeys {
  readonly keys: Set<ByteString>;
  readonly timer: NodeJS.Timeout;
}

export class SchemaChecker {
  readonly #fastThread = createThread(FAST_BATCH);
  readonly #slowThread = createThread();
  /** Checks that are queued or running on the fast thread. */
  readonly #fastChecks = new Map<Check, Task<ValidationJob, SchemaViolation>>();
  readonly #slowKeys = new Map<ByteString, SlowKeys>();
  #bytes = 0;
  #isClosed = false;

  add(check: Check): void {
    const bytes = measureJob(check.job);
    if (this.#isClosed) check.done(rosterError('Stopped'));
    else if (this.#fastChecks.size >= CHECKS_MAX || this.#bytes + bytes > CHECK_BYTES_MAX) {
      check.done(rosterError('RequestTooManyRequests'));
    } else {
      this.#bytes += bytes;
      if (this.#isSlow(check)) this.#runOnSlowThread(check);
      else this.#runOnFastThread(check);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { timer } of this.#slowKeys.values()) clearTimeout(timer);
    await Promise.all([this.#fastThread, this.#slowThread].map((thread) => thread.close(rosterError('Stopped'))));
  }

  #runOnFastThread(check: Check): void {
    const onResult = (result: SchemaViolation | Error) => {
      this.#fastChecks.delete(check);
      if (result instanceof JobTimeoutError) this.#onFastTimeout(check);
      else this.#finish(check, result);
    };
    const task = this.#fastThread.add(
      check.job,
      onResult,
      FAST_TIMEOUT_MS + computeParseBudgetMs(sumValueBytes(check.job)),
    );
    // If the thread failed to start, the check has already failed and must not be recorded.
    if (this.#fastThread.jobCount > 0) this.#fastChecks.set(check, task);
  }

  #onFastTimeout(check: Check): void {
    const { prefix, key } = check;
    const slow = this.#slowKeys.get(prefix) ?? {
      keys: new Set(),
      timer: setTimeout(() => this.#slowKeys.delete(prefix), SLOW_KEYS_TTL_MS).unref(),
    };
    this.#slowKeys.set(prefix, slow);
    slow.timer.refresh();
    if (slow.keys.size < SLOW_KEYS_MAX) slow.keys.add(key);
    this.#runOnSlowThread(check);
    // Cancel the running check last, because canceling it starts a new thread for the next queued check.
    for (const [other, task] of [...this.#fastChecks].reverse()) {
      if (!this.#isSlow(other) || !this.#fastThread.cancel(task, true)) continue;
      this.#fastChecks.delete(other);
      this.#runOnSlowThread(other);
    }
  }

  #isSlow({ prefix, key }: Check): boolean {
    const keys = this.#slowKeys.get(prefix)?.keys;
    return keys !== undefined && (keys.has(key) || keys.size >= SLOW_KEYS_MAX);
  }

  #runOnSlowThread(check: Check): void {
    if (this.#slowThread.jobCount >= SLOW_CHECKS_MAX) {
      this.#finish(check, rosterError('RequestTooManyRequests'));
      return;
    }
    const onResult = (result: SchemaViolation | Error) => {
      if (result instanceof JobTimeoutError) this.#slowKeys.get(check.prefix)?.timer.refresh();
      else this.#slowKeys.get(check.prefix)?.keys.delete(check.key);
      this.#finish(check, result instanceof JobTimeoutError ? { at: 0, rule: VALIDATION_TIMEOUT_MESSAGE } : result);
    };
    this.#slowThread.add(check.job, onResult, CHECK_MS_MAX + computeParseBudgetMs(sumValueBytes(check.job)));
  }

  #finish({ job, done }: Check, result: SchemaViolation | Error): void {
    this.#bytes -= measureJob(job);
    if (!(result instanceof Error) || result instanceof RosterError) done(result);
    else done(otherError(GrpcStatus.INTERNAL, `etcdserver: cannot run schema validation: ${result.message}`));
  }
}

const sumValueBytes = ({ values }: ValidationJob): number =>
  values.reduce((sum, [name, value]) => sum + name.length + value.length, 0);

/** Value checks share their schema's source, so it is not counted. */
const measureJob = (job: ValidationJob): number => (job.values.length === 0 ? job.schema.length : sumValueBytes(job));
