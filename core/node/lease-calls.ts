/**
 * Lease operations that only the leader can do, because it alone tracks the remaining time: renewal and time to live.
 * Other members forward them to the leader.
 */
import { RosterError, rosterError } from '../errors.ts';
import type { Machine } from '../machine/machine.ts';
import type { LeaseTimeToLiveResponse } from '../wire/messages.ts';
import type { ReadDone } from './reads.ts';

/** The lease's full time in seconds; 0 if the lease does not exist or has expired. */
export type RenewDone = (result: number | RosterError) => void;
export type TimeToLiveDone = (result: LeaseTimeToLiveResponse | RosterError) => void;

export interface LeaseCallsWorld {
  readonly machine: Machine;
  linearizableRead(done: ReadDone): void;
  /** Whether this node leads and its machine tracks the leases. */
  counts(): boolean;
}

export class LeaseCalls {
  readonly #world: LeaseCallsWorld;

  constructor(world: LeaseCallsWorld) {
    this.#world = world;
  }

  renew(lease: bigint, done: RenewDone): void {
    this.#asLeader(() => this.#world.machine.renewLease(lease) ?? 0, done);
  }

  timeToLive(lease: bigint, keys: boolean, done: TimeToLiveDone): void {
    this.#asLeader(() => this.#world.machine.leaseTimeToLive(lease, keys), done);
  }

  /**
   * Confirms leadership with a read index first: a node that no longer leads must not renew a lease that its successor
   * may expire (etcd #12528).
   */
  #asLeader<T>(call: () => T, done: (result: T | RosterError) => void): void {
    this.#world.linearizableRead((error) => {
      if (error !== undefined) done(error);
      else if (!this.#world.counts()) done(rosterError('NotLeader'));
      else done(call());
    });
  }
}

/** Passes on the result, but asks the new leader when this node has lost leadership in the meantime. */
export function orElsewhere<T>(done: (result: T | RosterError) => void, elsewhere: () => void) {
  return (result: T | RosterError): void => {
    if (result instanceof RosterError && result.code === 'NotLeader') elsewhere();
    else done(result);
  };
}
