/**
 * Runs schema checks off the event loop. Checks start on the fast thread. A check that times out there restarts on the
 * slow thread, which also runs later checks for the same key. A pattern that never terminates therefore delays other
 * keys only once, and a check delayed by a busy host gets a second attempt. A schema with several slow keys is suspect:
 * its other checks start on a third thread, where they cannot delay other schemas.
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
import { BUNDLE_CODE } from '../threads/thread-code.ts';
import type { SchemaViolation, ValidationJob } from './thread.ts';

const FAST_TIMEOUT_MS = 100;
/** Limits on all queued and running checks. */
export const CHECKS_MAX = 4_096;
export const CHECK_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum number of checks on the slow thread, each of which may take a second. */
export const SLOW_CHECKS_MAX = 8;
/** The part of the overall limits that suspect schemas may use. */
export const SUSPECT_CHECKS_MAX = 1_024;
const SUSPECT_BYTES_MAX = 16 * 1024 * 1024;
/** A schema is suspect once it has this many slow keys. */
const SLOW_KEYS_MAX = 3;
/** How long a schema's slow keys are tracked after its last timeout. */
const SLOW_KEYS_TTL_MS = 60_000;

/** A trip to the thread costs more than a typical check. Copying a batch blocks the event loop, so its size is limited. */
const FAST_BATCH: BatchLimits<ValidationJob> = {
  jobsMax: 256,
  bytesMax: 1024 * 1024,
  measure: (job) => job.schema.length + sumValueBytes(job),
};

/** Threads start lazily, so a store without schemas never starts one or loads its code. */
const createThread = (batch?: BatchLimits<ValidationJob>) =>
  new JobThreads<ValidationJob, SchemaViolation>({
    code: BUNDLE_CODE,
    data: () => readBundleSource('dist/threads/schemas.cjs'),
    threadsMax: 1,
    batch,
  });

interface Check {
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

/** A thread that gives each check a short first attempt. */
interface Lane {
  readonly thread: JobThreads<ValidationJob, SchemaViolation>;
  /** Checks that are queued or running. */
  readonly checks: Map<Check, Task<ValidationJob, SchemaViolation>>;
  bytes: number;
}

const createLane = (): Lane => ({ thread: createThread(FAST_BATCH), checks: new Map(), bytes: 0 });

export class SchemaChecker {
  readonly #fastLane = createLane();
  readonly #suspectLane = createLane();
  readonly #slowThread = createThread();
  readonly #slowKeys = new Map<ByteString, SlowKeys>();
  #bytes = 0;
  #isClosed = false;

  add(check: Check): void {
    const bytes = measureJob(check.job);
    const count = this.#fastLane.checks.size + this.#suspectLane.checks.size;
    if (this.#isClosed) check.done(rosterError('Stopped'));
    else if (count >= CHECKS_MAX || this.#bytes + bytes > CHECK_BYTES_MAX) {
      check.done(rosterError('RequestTooManyRequests'));
    } else {
      this.#bytes += bytes;
      this.#run(check);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { timer } of this.#slowKeys.values()) clearTimeout(timer);
    const threads = [this.#fastLane.thread, this.#suspectLane.thread, this.#slowThread];
    await Promise.all(threads.map((thread) => thread.close(rosterError('Stopped'))));
  }

  #run(check: Check): void {
    const lane = this.#chooseLane(check);
    if (lane === undefined) this.#runOnSlowThread(check);
    else if (lane === this.#suspectLane && (lane.checks.size >= SUSPECT_CHECKS_MAX || lane.bytes >= SUSPECT_BYTES_MAX))
      this.#finish(check, rosterError('RequestTooManyRequests'));
    else this.#runInLane(check, lane);
  }

  /** Returns undefined for a slow key. */
  #chooseLane({ prefix, key }: Check): Lane | undefined {
    const keys = this.#slowKeys.get(prefix)?.keys;
    if (keys?.has(key)) return undefined;
    return (keys?.size ?? 0) >= SLOW_KEYS_MAX ? this.#suspectLane : this.#fastLane;
  }

  #runInLane(check: Check, lane: Lane): void {
    const onResult = (result: SchemaViolation | Error) => {
      leaveLane(check, lane);
      if (result instanceof JobTimeoutError) this.#onTimeout(check, lane);
      else this.#finish(check, result);
    };
    const task = lane.thread.add(check.job, onResult, FAST_TIMEOUT_MS + computeParseBudgetMs(sumValueBytes(check.job)));
    // If the thread failed to start, the check has already failed and must not be recorded.
    if (lane.thread.jobCount === 0) return;
    lane.checks.set(check, task);
    lane.bytes += measureJob(check.job);
  }

  #onTimeout(check: Check, lane: Lane): void {
    const { prefix, key } = check;
    const slow = this.#slowKeys.get(prefix) ?? {
      keys: new Set(),
      timer: setTimeout(() => this.#slowKeys.delete(prefix), SLOW_KEYS_TTL_MS).unref(),
    };
    this.#slowKeys.set(prefix, slow);
    slow.timer.refresh();
    if (slow.keys.size < SLOW_KEYS_MAX) slow.keys.add(key);
    this.#runOnSlowThread(check);
    // Once a suspect schema has filled the slow thread, its backlog is shed, because each check could cost a restart.
    const isFlooding = lane === this.#suspectLane && this.#slowThread.jobCount >= SLOW_CHECKS_MAX;
    const isShed = (other: Check): boolean => isFlooding && other.prefix === prefix;
    // Cancel the running check last, because canceling it starts a new thread for the next queued check.
    const canceled = [...lane.checks]
      .reverse()
      .filter(([other, task]) => (isShed(other) || this.#chooseLane(other) !== lane) && lane.thread.cancel(task, true));
    for (const [other] of canceled.reverse()) {
      leaveLane(other, lane);
      if (isShed(other)) this.#finish(other, rosterError('RequestTooManyRequests'));
      else this.#run(other);
    }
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

function leaveLane(check: Check, lane: Lane): void {
  if (lane.checks.delete(check)) lane.bytes -= measureJob(check.job);
}

const sumValueBytes = ({ values }: ValidationJob): number =>
  values.reduce((sum, [name, value]) => sum + name.length + value.length, 0);

/** Value checks share their schema's source, so it is not counted. */
const measureJob = (job: ValidationJob): number => (job.values.length === 0 ? job.schema.length : sumValueBytes(job));
