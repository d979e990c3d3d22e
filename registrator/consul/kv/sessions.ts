/**
 * The sessions of Consul's API: keys on leases of twice their TTL, as Consul has it. Sessions without a TTL live as long
 * as the agent that made them, which renews their leases; a restarted agent finds them again.
 */
import { randomUUID } from 'node:crypto';
import type { Client } from '../../../client/client.ts';
import { keyBytes, prefixRange } from '../../../client/key.ts';
import type { Freshness, FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { mirror } from '../../../client/mirror/mirror.ts';
import { trackFreshness } from '../../../client/mirror/report.ts';
import { absent, put } from '../../../client/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import { type ByteString, byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../../core/wire/messages.ts';
import type { Logger } from '../../../lib/host/log.ts';
import { sleep } from '../../../lib/host/wait.ts';
import type { OnDamaged } from './damaged.ts';
import { LOCKS_ROOT, readState, SESSIONS_ROOT, STATES_ROOT, sessionKey, stateKey } from './entry.ts';
import { readSession, type Session, sessionOf, ttlMs } from './session.ts';
import type { KvStore } from './store.ts';

/** The lease of a session without a TTL. A restarted agent has this long to renew it. */
const OWN_TTL_SECONDS = 60;
const RENEWAL_MS = 15_000;
/** How long other agents leave the end of a lock to the one that made its session, in milliseconds, and up to twice that. */
const OTHERS_MS = 500;
/** Delay after the store has refused the agent, in milliseconds. */
const REFUSED_MS = 60_000;

interface SessionsOptions {
  readonly node: string;
  readonly log: Logger;
  readonly onDamaged: OnDamaged;
}

export class Sessions {
  readonly #client: Client;
  readonly #store: KvStore;
  readonly #node: string;
  readonly #log: Logger;
  readonly #onDamaged: OnDamaged;
  readonly #tracker: FreshnessTracker;
  readonly #stop = new AbortController();
  /** The leases of this agent's sessions without a TTL. */
  readonly #own = new Set<bigint>();
  readonly #running: Promise<unknown>;

  constructor(client: Client, store: KvStore, { node, log, onDamaged }: SessionsOptions) {
    this.#client = client;
    this.#store = store;
    this.#node = node;
    this.#log = log;
    this.#onDamaged = onDamaged;
    this.#tracker = trackFreshness('consul-locks', log);
    this.#running = Promise.all([this.#renew(), this.#watchLocks()]);
  }

  /** Of the watch on the locks; undefined without the permission to read them. */
  get freshness(): Freshness | undefined {
    return this.#tracker.isActive ? this.#tracker.freshness : undefined;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#tracker.close();
    await this.#running;
  }

  async create(body: unknown, owner: string): Promise<string> {
    const session = { ...sessionOf(body, randomUUID(), this.#node), owner };
    const ms = ttlMs(session);
    const seconds = ms === undefined ? OWN_TTL_SECONDS : Math.ceil((2 * ms) / 1_000);
    const { ID: lease } = await this.#client.leaseGrant(seconds);
    const key = sessionKey(session.id);
    const success = [put(key, Buffer.from(JSON.stringify(session)), lease)];
    await this.#client.txn({ compare: [absent(key)], success });
    if (ms === undefined) this.#own.add(lease);
    return session.id;
  }

  async get(id: string): Promise<{ session: Session | undefined; revision: number }> {
    const { kvs, header } = await this.#client.range({ key: keyBytes(sessionKey(id)) });
    return { session: readSession(kvs[0], this.#onDamaged), revision: header!.revision };
  }

  async list(): Promise<{ sessions: Session[]; revision: number }> {
    const { kvs, revision } = await this.#client.getPrefix(SESSIONS_ROOT);
    return { sessions: kvs.flatMap((pair) => readSession(pair, this.#onDamaged) ?? []), revision };
  }

  /** Returns the keys whose locks the session holds. */
  async lockedKeys({ lease }: Session): Promise<string[]> {
    const { keys } = await this.#client.leaseTimeToLive(lease, { keys: true });
    return keysOfLocks(keys);
  }

  /** Returns false if the session has ended. */
  async renew(session: Session): Promise<boolean> {
    const { TTL: left } = await this.#client.leaseKeepAliveOnce(session.lease);
    return left > 0n;
  }

  async destroy(session: Session): Promise<void> {
    const keys = await this.lockedKeys(session);
    try {
      await this.#client.leaseRevoke(session.lease);
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound') throw error;
    }
    this.#own.delete(session.lease);
    // The client may look at the locks right after the response.
    await this.#endLocks(keys);
  }

  async #endLocks(keys: readonly string[], node?: string): Promise<void> {
    for (const key of keys) {
      try {
        await this.#store.endLock(key, node);
      } catch (error) {
        // For example, a record can name a key outside the agent's permissions. The other locks must still end.
        if (!(error instanceof RosterError) || error.kind !== 'refused') throw error;
        this.#onDamaged({ key: keyBytes(stateKey(key)) }, `cannot release the lock: ${error.message}`);
      }
    }
  }

  /** Any agent can do this, but one is enough. */
  async #endSoon(keys: readonly string[]): Promise<void> {
    const { signal } = this.#stop;
    try {
      await this.#endLocks(keys, this.#node);
      await sleep(OTHERS_MS * (1 + Math.random()), signal);
      if (!signal.aborted) await this.#endLocks(keys);
    } catch (error) {
      // The next client that wants the lock ends it.
      if (!(error instanceof RosterError)) throw error;
    }
  }

  /** Ends the locks whose sessions have ended while no agent was there. */
  async #endOldLocks(live: readonly KeyValue[]): Promise<void> {
    const locked = new Set(keysOfLocks(live.map(({ key }) => key)));
    const { kvs } = await this.#client.getPrefix(`${STATES_ROOT}/`);
    const held = kvs.filter((pair) => readState(pair, this.#onDamaged).held !== undefined);
    const keys = held.map(({ key }) => byteStringToUtf8(key).slice(STATES_ROOT.length));
    await this.#endLocks(keys.filter((key) => !locked.has(key)));
  }

  async #renew(): Promise<void> {
    const { signal } = this.#stop;
    let isKnown = false;
    while (!signal.aborted) {
      try {
        if (!isKnown) {
          for (const { node, ttl, lease } of (await this.list()).sessions) {
            if (node === this.#node && ttl === '') this.#own.add(lease);
          }
          isKnown = true;
        }
        for (const lease of this.#own) {
          await this.#renewOwn(lease);
        }
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
      }
      await sleep(RENEWAL_MS, signal);
    }
  }

  async #renewOwn(lease: bigint): Promise<void> {
    try {
      const { TTL: left } = await this.#client.leaseKeepAliveOnce(lease, { signal: this.#stop.signal });
      if (left <= 0n) this.#own.delete(lease);
    } catch (error) {
      // For example, the lease has a key outside the agent's permissions. The other sessions must stay alive.
      if (!(error instanceof RosterError) || error.kind !== 'refused') throw error;
      this.#onDamaged({ key: SESSIONS_ROOT }, `cannot renew lease ${lease.toString(16)}: ${error.message}`);
    }
  }

  /** Ends the locks of ended sessions, so that those who wait for a lock wake. */
  async #watchLocks(): Promise<void> {
    const { signal } = this.#stop;
    const warn = (error: RosterError): number => {
      this.#log.warn({ reason: error.message }, 'cannot watch Consul KV locks');
      return REFUSED_MS;
    };
    const options = { signal, tracker: this.#tracker, keysOnly: 'all', onDenied: warn } as const;
    while (!signal.aborted) {
      try {
        for await (const update of mirror(this.#client, prefixRange(`${LOCKS_ROOT}/`), options)) {
          if (update.kind === 'list') await this.#endOldLocks(update.kvs);
          if (update.kind !== 'events') continue;
          const gone = update.events.filter(({ type }) => type === EventType.values.DELETE);
          if (gone.length > 0) void this.#endSoon(keysOfLocks(gone.map(({ kv }) => kv.key)));
        }
      } catch (error) {
        // Ending the old locks has failed.
        if (!(error instanceof RosterError)) throw error;
        if (!signal.aborted) await sleep(warn(error), signal);
      }
    }
  }
}

/** Returns the keys that the lock records among `records` belong to. */
function keysOfLocks(records: readonly ByteString[]): string[] {
  const locks = records.filter((key) => key.startsWith(`${LOCKS_ROOT}/`));
  return locks.map((key) => byteStringToUtf8(key).slice(LOCKS_ROOT.length));
}
