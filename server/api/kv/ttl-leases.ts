/**
 * Manages the leases behind `?ttl`. Each such put gets its own lease. The lease IDs share a prefix so that every member
 * can recognize them, even after a restart. A lease is revoked once it has no keys.
 */

import { randomBytes } from 'node:crypto';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { LocalRpcClient } from '../../../lib/grpc/call/local-rpc-client.ts';
import type { KvCall } from './kv-call.ts';

/** The upper 16 bits of each ID, chosen so that IDs are positive. */
const ID_PREFIX = 0x4b56n;
const RANDOM_BITS = 48n;
/**
 * Maximum attempts to find an unused ID. This many consecutive collisions between random IDs indicate some other
 * problem.
 */
const GRANT_ATTEMPTS_MAX = 8;

/** Errors that leave the outcome of the put unknown. The lease may hold the key, so it is left to expire. */
const AMBIGUOUS_ERRORS: ReadonlySet<string> = new Set([
  'Timeout',
  'TimeoutDueToLeaderFail',
  'TimeoutDueToConnectionLost',
  'LeaderChanged',
  'Stopped',
  'Canceled',
]);

/** This member's local view of the leases. */
export interface LocalLeases {
  getLeaseId(key: ByteString): bigint;
  getKeys(lease: bigint): Iterable<ByteString>;
}

export function isTtlLease(id: bigint): boolean {
  return id >> RANDOM_BITS === ID_PREFIX;
}

export class TtlLeases {
  readonly #rpcs: LocalRpcClient;
  readonly #getLocalLeases: () => LocalLeases;

  constructor(localRpcs: LocalRpcClient, getLocalLeases: () => LocalLeases) {
    this.#rpcs = localRpcs;
    this.#getLocalLeases = getLocalLeases;
  }

  /** Calls `run` with a new lease, and revokes the lease if `run` definitely had no effect. */
  async withLease<T>(
    call: KvCall,
    ttlSeconds: number,
    run: (id: bigint, ttlSeconds: number) => Promise<T>,
  ): Promise<T> {
    const { ID, TTL } = await this.#grant(call, ttlSeconds);
    try {
      return await run(ID, Number(TTL));
    } catch (error) {
      if (error instanceof RosterError && !AMBIGUOUS_ERRORS.has(error.code)) await this.#revoke(call, ID);
      throw error;
    }
  }

  /**
   * Calls `change`, a put or delete of `key`, then revokes the key's previous `?ttl` lease if that lease has no keys
   * left.
   */
  async withLeaseCleanup<T>(call: KvCall, key: ByteString, change: () => Promise<T>): Promise<T> {
    const previous = this.#getLocalLeases().getLeaseId(key);
    const result = await change();
    if (isTtlLease(previous) && this.#isEmpty(previous)) await this.#revoke(call, previous);
    return result;
  }

  #isEmpty(lease: bigint): boolean {
    for (const _key of this.#getLocalLeases().getKeys(lease)) return false;
    return true;
  }

  async #grant(call: KvCall, ttlSeconds: number): Promise<{ ID: bigint; TTL: bigint | number }> {
    for (let tries = 1; ; tries++) {
      const ID = (ID_PREFIX << RANDOM_BITS) | BigInt(randomBytes(6).readUIntBE(0, 6));
      try {
        return await this.#rpcs.call(rpcs.leaseGrant, call, { ID, TTL: BigInt(ttlSeconds) });
      } catch (error) {
        const taken = error instanceof RosterError && error.code === 'LeaseExist';
        if (!taken || tries === GRANT_ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Ignores errors, because the lease expires anyway. */
  async #revoke(call: KvCall, id: bigint): Promise<void> {
    await this.#rpcs.call(rpcs.leaseRevoke, call, { ID: id }).catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
    });
  }
}
