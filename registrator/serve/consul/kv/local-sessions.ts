/**
 * Manages this node's sessions. The agent renews sessions that have no TTL, and invalidates a session as soon as one of
 * its checks becomes critical or is removed. After a restart, the agent adopts its sessions from the store.
 */
import type { Client } from '../../../../client/etcd/client.ts';
import { isPermanent, RosterError } from '../../../../core/errors.ts';
import { Backoff, sleep, waitForAbort } from '../../../../lib/async/wait.ts';
import { RequestError } from '../../../request-error.ts';
import type { LocalChecks } from '../agent/local-checks.ts';
import { sessionKey } from './entry.ts';
import type { InvalidRecordHandler } from './invalid-records.ts';
import { type ConsulSession, getTtlMs, listLocalCheckIds, type NewSession } from './session.ts';

/** Maximum number of sessions per node. */
export const SESSIONS_MAX = 10_000;
const RENEWAL_MS = 15_000;
/** Maximum number of leases renewed or queried concurrently. */
const REFRESH_BATCH = 50;

export type LeasedSession = Omit<ConsulSession, 'created'>;

interface LocalSessionsOptions {
  readonly client: Pick<Client, 'leaseKeepAliveOnce' | 'leaseTimeToLive'>;
  readonly checks: LocalChecks | undefined;
  readonly signal: AbortSignal;
  readonly onDamaged: InvalidRecordHandler;
  /** Reads this node's sessions from the store. */
  readonly load: () => Promise<readonly ConsulSession[]>;
  readonly destroy: (session: LeasedSession, reason: string) => Promise<void>;
}

export class LocalSessions {
  /** Resolves after the signal aborts. */
  readonly stopped: Promise<unknown>;
  readonly #options: LocalSessionsOptions;
  readonly #sessions = new Map<string, LeasedSession>();
  /** Invalidated sessions that are still in the store, with the reason. They never recover. */
  readonly #invalidSessions = new Map<string, string>();
  #areChecksReady = false;
  #isDestroying = false;

  constructor(options: LocalSessionsOptions) {
    this.#options = options;
    this.stopped = Promise.all([this.#watchChecks(), this.#maintain()]);
  }

  /** @throws RequestError if a check is missing or critical, or the session limit has been reached */
  async admit(session: NewSession): Promise<void> {
    if (listLocalCheckIds(session).length > 0) await this.#options.checks?.ready;
    const failure = this.#findCheckFailure(session);
    if (failure !== undefined) throw new RequestError(500, failure);
    if (this.#sessions.size < SESSIONS_MAX) return;
    throw new RequestError(
      429,
      `this agent has reached the limit of ${SESSIONS_MAX} sessions; destroy unused sessions`,
    );
  }

  add(session: LeasedSession): void {
    this.#sessions.set(session.id, session);
    this.#verify([session]);
  }

  delete(id: string): void {
    this.#sessions.delete(id);
    this.#invalidSessions.delete(id);
  }

  isInvalid(id: string): boolean {
    return this.#invalidSessions.has(id);
  }

  #findCheckFailure(session: NewSession): string | undefined {
    for (const id of listLocalCheckIds(session)) {
      const status = this.#options.checks?.findStatus(id);
      if (status === undefined) return `Missing check '${id}' registration`;
      if (status === 'critical') return `Check '${id}' is in critical state`;
    }
    return undefined;
  }

  async #watchChecks(): Promise<void> {
    const { checks, signal } = this.#options;
    await Promise.race([checks?.ready, waitForAbort(signal)]);
    this.#areChecksReady = true;
    checks?.onChange(() => this.#verify(this.#sessions.values()));
    this.#verify(this.#sessions.values());
  }

  #verify(sessions: Iterable<LeasedSession>): void {
    // Checks are absent during agent startup and shutdown, which must not invalidate sessions.
    if (!this.#areChecksReady || this.#options.signal.aborted) return;
    for (const session of sessions) {
      const failure = this.#findCheckFailure(session);
      if (failure !== undefined) this.#invalidSessions.set(session.id, failure);
    }
    if (!this.#isDestroying) void this.#destroyInvalid();
  }

  async #destroyInvalid(): Promise<void> {
    const { signal, destroy } = this.#options;
    const backoff = new Backoff();
    this.#isDestroying = true;
    while (this.#invalidSessions.size > 0 && !signal.aborted) {
      for (const [id, reason] of this.#invalidSessions) {
        await this.#attempt(id, 'invalidate the session', async () => {
          await destroy(this.#sessions.get(id)!, reason);
          this.delete(id);
        });
      }
      if (this.#invalidSessions.size > 0) await sleep(backoff.next(), signal);
    }
    this.#isDestroying = false;
  }

  async #maintain(): Promise<void> {
    const { signal } = this.#options;
    await this.#adoptSessions();
    while (!signal.aborted) {
      const sessions = [...this.#sessions.values()];
      for (let at = 0; at < sessions.length; at += REFRESH_BATCH) {
        await Promise.all(sessions.slice(at, at + REFRESH_BATCH).map((session) => this.#refresh(session)));
      }
      await sleep(RENEWAL_MS, signal);
    }
  }

  async #adoptSessions(): Promise<void> {
    const { signal, load } = this.#options;
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        for (const session of await load()) this.add(session);
        return;
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        await sleep(isPermanent(error) ? RENEWAL_MS : backoff.next(), signal);
      }
    }
  }

  /**
   * Renews a session that has no TTL, and drops any session that has expired or was destroyed through another agent.
   */
  #refresh(session: LeasedSession): Promise<void> {
    const { client, signal } = this.#options;
    const { id, lease } = session;
    return this.#attempt(id, `renew lease ${lease.toString(16)}`, async () => {
      const isGone =
        getTtlMs(session) === undefined && !this.isInvalid(id)
          ? (await client.leaseKeepAliveOnce(lease, { signal })).TTL <= 0n
          : (await client.leaseTimeToLive(lease, { signal })).TTL < 0n;
      if (isGone) this.delete(id);
    });
  }

  /**
   * Isolates failures so that one session cannot block the others, for example if its lease has a key that the agent
   * cannot access.
   */
  async #attempt(id: string, action: string, request: () => Promise<void>): Promise<void> {
    const { signal, onDamaged } = this.#options;
    try {
      if (!signal.aborted) await request();
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (isPermanent(error)) onDamaged({ key: sessionKey(id) }, `cannot ${action}: ${error.message}`);
    }
  }
}
