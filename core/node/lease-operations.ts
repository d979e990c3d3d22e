/**
 * Lease renewal and time-to-live queries. Only the leader tracks the remaining TTL, so other members forward these
 * calls to it.
 */
import { RosterError, rosterError } from '../errors.ts';
import type { Machine } from '../machine/machine.ts';
import type { LeaseTimeToLiveResponse } from '../wire/messages.ts';
import type { ReadCallback } from './reads.ts';

/** Receives the lease's full TTL in seconds, or 0 if the lease does not exist or has expired. */
export type RenewCallback = (result: number | RosterError) => void;
export type TimeToLiveDone = (result: LeaseTimeToLiveResponse | RosterError) => void;

export interface LeaseOperationsDeps {
  readonly machine: Machine;
  linearizableRead(done: ReadCallback): void;
  /** Whether this node is the leader and its state machine is tracking lease expiry. */
  isTrackingLeases(): boolean;
}

export class LeaseOperations {
  readonly #deps: LeaseOperationsDeps;

  constructor(deps: LeaseOperationsDeps) {
    this.#deps = deps;
  }

  renew(lease: bigint, done: RenewCallback): void {
    this.#runAsLeader(() => this.#deps.machine.renewLease(lease) ?? 0, done);
  }

  timeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    this.#runAsLeader(() => this.#deps.machine.leaseTimeToLive(lease, keys), done);
  }

  /**
   * Confirms leadership with a ReadIndex first, because a deposed leader must not renew a lease that its successor may
   * expire (etcd #12528).
   */
  #runAsLeader<T>(call: () => T, done: (result: T | RosterError) => void): void {
    this.#deps.linearizableRead((error) => {
      if (error !== undefined) done(error);
      else if (!this.#deps.isTrackingLeases()) done(rosterError('NotLeader'));
      else done(call());
    });
  }
}

/** Wraps `done` so that the call is forwarded to the new leader if this node has lost leadership in the meantime. */
export function forwardIfNotLeader<T>(done: (result: T | RosterError) => void, forward: () => void) {
  return (result: T | RosterError): void => {
    if (result instanceof RosterError && result.code === 'NotLeader') forward();
    else done(result);
  };
}
