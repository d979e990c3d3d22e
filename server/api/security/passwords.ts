/**
 * Hashes and verifies passwords with bcrypt. The work runs on a separate thread with a bounded queue, because each hash
 * takes about 100 ms. Passwords are never stored, logged or included in errors.
 *
 * Concurrent logins with the same user and password share one hash computation, so hundreds of clients with the same
 * credentials can log in together.
 */
import { randomBytes } from 'node:crypto';
import { encodeBase64 } from 'bcryptjs';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { BCRYPT_COST } from '../../config/bcrypt-cost.ts';
import { readModuleSource } from '../../config/package-files.ts';
import { JobThreads, type Task } from '../threads/job-threads.ts';

/** bcrypt ignores bytes beyond this length. As in etcd, longer passwords are rejected. */
export const PASSWORD_BYTES_MAX = 72;
/** Limit on queued hashes: about six seconds of work at the default cost. */
export const PASSWORD_JOBS_MAX = 64;
/** Maximum number of callers waiting for queued hashes. */
export const PASSWORD_CALLERS_MAX = 1_024;

/**
 * At this cost and above, the thread is terminated when its caller cancels, because the hash is slow (half a second at
 * cost 13). At lower costs, starting a new thread would take as long as finishing the hash.
 */
const TERMINATE_COST_MIN = 13;

/** Fraction of a caller's deadline available for hashing. The rest covers issuing the token and estimation error. */
const DEADLINE_FRACTION = 0.75;
const SMOOTHING = 0.2;

const SALT_BYTES = 16;
/** Length of `$2a$10$` and 22 characters of salt. */
const SETTINGS_LENGTH = 29;

/** The caller waiting for a result, such as a CallContext. */
export interface PasswordCaller {
  readonly remainingMs?: number;
  onCancel(listener: () => void): void;
}

export interface Passwords {
  /**
   * Returns the hash to store, in etcd's format: `$2a$...`. Errors: RequestTooManyRequests; UNKNOWN if the password is
   * too long; CANCELLED if the caller cancels.
   */
  hash(password: string, done: (result: Uint8Array | RosterError) => void, caller?: PasswordCaller): void;
  /**
   * Returns whether `password` matches `hash`. If there is no hash, returns false after the same delay, so that timing
   * does not reveal which users exist. Errors: RequestTooManyRequests; CANCELLED if the caller cancels. Only calls with
   * the same `user` share a hash computation, whether or not that user exists.
   */
  compare(
    password: string,
    hash: Uint8Array | undefined,
    done: (result: boolean | RosterError) => void,
    caller?: PasswordCaller,
    user?: string,
  ): void;
  /** Whether one more hash of the same cost as the queued hashes would be rejected with RequestTooManyRequests. */
  isOverloaded(caller: PasswordCaller): boolean;
  close(): Promise<void>;
}

export function hashPassword(passwords: Passwords, password: string): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    passwords.hash(password, (result) => (result instanceof RosterError ? reject(result) : resolve(result)));
  });
}

/** Whether `hash` is a valid bcrypt hash. */
export function isBcryptHash(hash: Uint8Array): boolean {
  return /^\$2[aby]\$(?:0[4-9]|[12]\d|3[01])\$[./A-Za-z0-9]{53}$/.test(Buffer.from(hash).toString('latin1'));
}

interface Job {
  readonly password: string;
  /** Cost and salt. */
  readonly settings: string;
}

type HashDone = (hash: string | RosterError) => void;

interface PendingHash {
  readonly callers: Set<HashDone>;
  /** Number of bcrypt rounds, which doubles with each cost increment. */
  readonly rounds: number;
  task?: Task<Job, string>;
}

/** Returns '' for an invalid salt, so that no password matches. */
const THREAD_CODE = `(bcrypt) => {
  const module = { exports: {} };
  eval(bcrypt)(module.exports, require, module);
  const { hashSync } = module.exports;
  return ({ password, settings }) => {
    try {
      return hashSync(password, settings);
    } catch {
      return '';
    }
  };
}`;

export class WorkerPasswords implements Passwords {
  readonly #cost: number;
  readonly #jobsMax: number;
  readonly #thread = new JobThreads<Job, string>({
    code: THREAD_CODE,
    data: () => readModuleSource('bcryptjs'),
    threadsMax: 1,
  });
  readonly #pendingHashes = new Map<unknown, PendingHash>();
  /** Moving average of the time per bcrypt round. */
  #roundMs = 0;
  /** When the thread started its current hash. */
  #hashStartedAtMs = 0;
  #closed = false;

  constructor(cost: number = BCRYPT_COST, jobsMax: number = PASSWORD_JOBS_MAX) {
    this.#cost = cost;
    this.#jobsMax = jobsMax;
  }

  hash(password: string, done: (result: Uint8Array | RosterError) => void, caller?: PasswordCaller): void {
    const error = checkLength(password);
    if (error !== undefined) {
      done(error);
      return;
    }
    const onHash = (hash: string | RosterError) =>
      done(hash instanceof RosterError ? hash : Buffer.from(hash, 'latin1'));
    this.#add({ password, settings: generateSettings(this.#cost) }, onHash, caller);
  }

  compare(
    password: string,
    hash: Uint8Array | undefined,
    done: (result: boolean | RosterError) => void,
    caller?: PasswordCaller,
    user?: string,
  ): void {
    const expected = hash === undefined ? undefined : Buffer.from(hash).toString('latin1');
    const settings = expected?.slice(0, SETTINGS_LENGTH) ?? generateSettings(this.#cost);
    const onHash = (actual: string | RosterError) =>
      done(actual instanceof RosterError ? actual : constantTimeEqual(actual, expected));
    this.#add(
      { password, settings },
      onHash,
      caller,
      user === undefined ? undefined : JSON.stringify([user, expected, password]),
    );
  }

  isOverloaded({ remainingMs }: PasswordCaller): boolean {
    const [oldest] = this.#pendingHashes.values();
    return oldest !== undefined && !this.#hasCapacity(oldest.rounds, remainingMs);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#thread.close(rosterError('Stopped'));
  }

  /** Calls with the same `identity` share a hash. */
  #add(job: Job, done: HashDone, caller: PasswordCaller | undefined, identity: unknown = job): void {
    const cost = parseCost(job.settings);
    // Check capacity even if the hash could be shared. Otherwise a rejection would reveal that a guess is wrong.
    if (this.#closed || !this.#hasCapacity(2 ** cost, caller?.remainingMs)) {
      done(rosterError(this.#closed ? 'Stopped' : 'RequestTooManyRequests'));
      return;
    }
    const pending: PendingHash = this.#pendingHashes.get(identity) ?? { callers: new Set(), rounds: 2 ** cost };
    if (this.#pendingHashes.size === 0) this.#hashStartedAtMs = performance.now();
    this.#pendingHashes.set(identity, pending);
    pending.callers.add(done);
    pending.task ??= this.#thread.add(job, (result) => {
      this.#pendingHashes.delete(identity);
      this.#finish(pending, result);
    });
    const { task, callers } = pending;
    caller?.onCancel(() => {
      if (!callers.has(done)) return;
      if (callers.size === 1) {
        if (!this.#thread.cancel(task, cost >= TERMINATE_COST_MIN)) return;
        this.#pendingHashes.delete(identity);
      }
      callers.delete(done);
      done(otherError(GrpcStatus.CANCELLED, 'the client canceled the request'));
    });
  }

  /** Also checks the deadline: a queue that outlasts it would only serve callers that are about to give up. */
  #hasCapacity(ownRounds: number, remainingMs = Number.POSITIVE_INFINITY): boolean {
    let [rounds, callers] = [ownRounds, 0];
    for (const pending of this.#pendingHashes.values()) {
      rounds += pending.rounds;
      callers += pending.callers.size;
    }
    const isInTime = this.#pendingHashes.size <= 1 || rounds * this.#roundMs <= remainingMs * DEADLINE_FRACTION;
    return isInTime && this.#pendingHashes.size < this.#jobsMax && callers < PASSWORD_CALLERS_MAX;
  }

  #finish({ callers, rounds }: PendingHash, result: string | Error): void {
    const nowMs = performance.now();
    // Skip cheaper hashes, whose duration is mostly overhead.
    if (rounds >= 2 ** BCRYPT_COST) {
      const roundMs = (nowMs - this.#hashStartedAtMs) / rounds;
      this.#roundMs += (roundMs - this.#roundMs) * SMOOTHING;
    }
    this.#hashStartedAtMs = nowMs;
    const outcome =
      result instanceof Error && !(result instanceof RosterError)
        ? otherError(GrpcStatus.INTERNAL, `the password hashing thread failed: ${result.message}`, { cause: result })
        : result;
    for (const done of callers) {
      callers.delete(done);
      done(outcome);
    }
  }
}

/** Parses the cost from `$2a$14$...`. Returns 0 if the string is not a bcrypt hash. */
function parseCost(settings: string): number {
  return Number(/^\$2[a-z]?\$(\d\d)\$/.exec(settings)?.[1] ?? 0);
}

/** The error message matches the Go error that etcd returns. */
export function checkLength(password: string): RosterError | undefined {
  if (Buffer.byteLength(password) <= PASSWORD_BYTES_MAX) return undefined;
  return otherError(GrpcStatus.UNKNOWN, 'bcrypt: password length exceeds 72 bytes');
}

/** Returns the cost and a new salt. `$2a$` is supported everywhere and is equivalent to `$2b$` for UTF-8 passwords. */
export function generateSettings(cost: number): string {
  return `$2a$${String(cost).padStart(2, '0')}$${encodeBase64(randomBytes(SALT_BYTES), SALT_BYTES)}`;
}

/**
 * Compares in constant time, so that timing does not reveal the first mismatch. Returns false if `expected` is
 * undefined or empty.
 */
export function constantTimeEqual(actual: string, expected: string | undefined): boolean {
  if (expected === undefined || expected === '' || actual.length !== expected.length) return false;
  let difference = 0;
  for (let i = 0; i < actual.length; i++) difference |= actual.charCodeAt(i) ^ expected.charCodeAt(i);
  return difference === 0;
}
