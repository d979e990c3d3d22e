/**
 * Consul sessions. Each session is a key attached to a lease of twice the session's TTL, which is when Consul expires
 * it.
 */
import { randomUUID } from 'node:crypto';
import type { Client } from '../../../../client/etcd/client.ts';
import type { DelegatedCall } from '../../../../client/kv/api.ts';
import { DENIED_RETRY_MS } from '../../../../client/kv/denial.ts';
import { keyBytes, prefixRange } from '../../../../client/kv/key.ts';
import { absent, put } from '../../../../client/kv/txn.ts';
import type { Freshness, FreshnessTracker } from '../../../../client/mirror/freshness.ts';
import { mirror } from '../../../../client/mirror/mirror.ts';
import { trackFreshness } from '../../../../client/mirror/report.ts';
import { isPermanent, RosterError } from '../../../../core/errors.ts';
import { type ByteString, byteStringToUtf8 } from '../../../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../../../core/wire/messages.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import type { Caller } from '../access/caller.ts';
import type { LocalChecks } from '../agent/local-checks.ts';
import { LOCKS_ROOT, parseKeyState, SESSIONS_ROOT, STATES_ROOT, sessionKey, stateKey } from './entry.ts';
import type { InvalidRecordHandler } from './invalid-records.ts';
import { type LeasedSession, LocalSessions } from './local-sessions.ts';
import { type ConsulSession, getTtlMs, parseSession, parseSessionRequest } from './session.ts';
import type { ConsulKvStore } from './store.ts';

/** Lease TTL for a session that has no TTL. A restarted agent has this long to renew the lease. */
const DEFAULT_LEASE_TTL_SECONDS = 60;
/**
 * How long other agents wait for the agent that created a session to release its locks. Jitter can double the delay.
 */
const TAKEOVER_DELAY_MS = 500;

interface SessionsOptions {
  readonly node: string;
  readonly log: Logger;
  readonly onDamaged: InvalidRecordHandler;
  readonly checks?: LocalChecks | undefined;
}

export class Sessions {
  readonly #client: Client;
  readonly #store: ConsulKvStore;
  readonly #node: string;
  readonly #log: Logger;
  readonly #onDamaged: InvalidRecordHandler;
  readonly #tracker: FreshnessTracker;
  readonly #stop = new AbortController();
  readonly #localSessions: LocalSessions;
  readonly #runLoop: Promise<unknown>;

  constructor(client: Client, store: ConsulKvStore, { node, log, onDamaged, checks }: SessionsOptions) {
    this.#client = client;
    this.#store = store;
    this.#node = node;
    this.#log = log;
    this.#onDamaged = onDamaged;
    this.#tracker = trackFreshness('consul-locks', log);
    this.#localSessions = new LocalSessions({
      client,
      checks,
      onDamaged,
      signal: this.#stop.signal,
      load: async () => (await this.list()).sessions.filter((session) => session.node === node),
      destroy: async (session, reason) => {
        await this.destroy(session);
        log.info({ session: session.id, reason }, 'invalidated a Consul session');
      },
    });
    this.#runLoop = Promise.all([this.#localSessions.stopped, this.#watchLocks()]);
  }

  /** Freshness of the lock watch, or undefined if the agent lacks permission to read locks. */
  get freshness(): Freshness | undefined {
    return this.#tracker.isActive ? this.#tracker.freshness : undefined;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#tracker.close();
    await this.#runLoop;
  }

  async create(body: unknown, caller: Caller | undefined): Promise<string> {
    const session = { ...parseSessionRequest(body, randomUUID(), this.#node), owner: caller?.id ?? '' };
    await this.#localSessions.admit(session);
    const ms = getTtlMs(session);
    const seconds = ms === undefined ? DEFAULT_LEASE_TTL_SECONDS : Math.ceil((2 * ms) / 1_000);
    const { ID: lease } = await this.#client.leaseGrant(seconds, caller?.attribution);
    const key = sessionKey(session.id);
    const success = [put(key, Buffer.from(JSON.stringify(session)), lease)];
    await this.#client.txn({ compare: [absent(key)], success }, caller?.attribution);
    this.#localSessions.add({ ...session, lease });
    return session.id;
  }

  async get(id: string): Promise<{ session: ConsulSession | undefined; revision: number }> {
    const { kvs, header } = await this.#client.range({ key: keyBytes(sessionKey(id)) });
    return { session: parseSession(kvs[0], this.#onDamaged), revision: header!.revision };
  }

  async list(): Promise<{ sessions: ConsulSession[]; revision: number }> {
    const { kvs, revision } = await this.#client.getPrefix(SESSIONS_ROOT);
    return { sessions: kvs.flatMap((pair) => parseSession(pair, this.#onDamaged) ?? []), revision };
  }

  /** Returns the keys whose locks the session holds. */
  async listLockedKeys({ lease }: LeasedSession): Promise<string[]> {
    const { keys } = await this.#client.leaseTimeToLive(lease, { keys: true });
    return toLockedKeys(keys);
  }

  /** Returns false if the session has expired or been invalidated. */
  async renew(session: ConsulSession): Promise<boolean> {
    if (this.#localSessions.isInvalid(session.id)) return false;
    const { TTL: remainingTtl } = await this.#client.leaseKeepAliveOnce(session.lease);
    return remainingTtl > 0n;
  }

  async destroy(session: LeasedSession, options?: DelegatedCall): Promise<void> {
    const keys = await this.listLockedKeys(session);
    try {
      await this.#client.leaseRevoke(session.lease, options);
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
    }
    this.#localSessions.delete(session.id);
    // Release the locks before responding, because the client may read them right afterward.
    await this.#releaseLocks(keys);
  }

  async #releaseLocks(keys: readonly string[], node?: string): Promise<void> {
    for (const key of keys) {
      try {
        await this.#store.releaseLock(key, node);
      } catch (error) {
        // For example, a record may refer to a key that the agent cannot access. The remaining locks must still be
        // released.
        if (!isPermanent(error)) throw error;
        this.#onDamaged({ key: keyBytes(stateKey(key)) }, `cannot release the lock: ${error.message}`);
      }
    }
  }

  /**
   * Releases the locks of this agent's sessions immediately, and the rest after a delay so that agents do not all race
   * to release them.
   */
  async #releaseStaggered(keys: readonly string[]): Promise<void> {
    const { signal } = this.#stop;
    try {
      await this.#releaseLocks(keys, this.#node);
      await sleep(TAKEOVER_DELAY_MS * (1 + Math.random()), signal);
      if (!signal.aborted) await this.#releaseLocks(keys);
    } catch (error) {
      // The next client that tries to acquire the lock releases it.
      if (!(error instanceof RosterError)) throw error;
    }
  }

  /** Releases locks whose sessions expired while no agent was watching. */
  async #releaseOrphanedLocks(live: readonly KeyValue[]): Promise<void> {
    const locked = new Set(toLockedKeys(live.map(({ key }) => key)));
    const { kvs } = await this.#client.getPrefix(`${STATES_ROOT}/`);
    const held = kvs.filter((pair) => parseKeyState(pair, this.#onDamaged).held !== undefined);
    const keys = held.map(({ key }) => byteStringToUtf8(key).slice(STATES_ROOT.length));
    await this.#releaseLocks(keys.filter((key) => !locked.has(key)));
  }

  /** Releases the locks of invalidated sessions, which wakes the clients waiting for them. */
  async #watchLocks(): Promise<void> {
    const { signal } = this.#stop;
    const warn = (error: RosterError): number => {
      this.#log.warn({ reason: error.message }, 'cannot watch Consul KV locks');
      return DENIED_RETRY_MS;
    };
    const options = { signal, tracker: this.#tracker, keysOnly: 'all', onDenied: warn } as const;
    while (!signal.aborted) {
      try {
        for await (const update of mirror(this.#client, prefixRange(`${LOCKS_ROOT}/`), options)) {
          if (update.kind === 'list') await this.#releaseOrphanedLocks(update.kvs);
          if (update.kind !== 'events') continue;
          const deletions = update.events.filter(({ type }) => type === EventType.values.DELETE);
          if (deletions.length > 0) void this.#releaseStaggered(toLockedKeys(deletions.map(({ kv }) => kv.key)));
        }
      } catch (error) {
        // Releasing the orphaned locks failed.
        if (!(error instanceof RosterError)) throw error;
        if (!signal.aborted) await sleep(warn(error), signal);
      }
    }
  }
}

/** Maps the lock records in `records` to the keys that they lock. */
function toLockedKeys(records: readonly ByteString[]): string[] {
  const locks = records.filter((key) => key.startsWith(`${LOCKS_ROOT}/`));
  return locks.map((key) => byteStringToUtf8(key).slice(LOCKS_ROOT.length));
}
