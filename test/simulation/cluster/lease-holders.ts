/**
 * Simulated clients that hold a lease, as agents do. Each holds one lease at a time, renews it three times per TTL
 * through the same member until a call fails, and eventually abandons it. They record only the TTLs that the cluster
 * promised.
 */
import { RosterError } from '../../../core/errors.ts';
import type { Prng } from '../../../core/util/prng.ts';
import type { Host } from './host.ts';
import type { LeaseCheck } from './lease-check.ts';
import type { Member } from './member.ts';

const NETWORK_DELAY_MS = 2;
const TTL_SECONDS = [3, 6, 9];
/** After each renewal, the lease is abandoned with a probability of one in this many. */
const ABANDON_ONE_IN = 5;
const TIMEOUT_MS = 1_000;

export class LeaseHolder {
  readonly #holderNumber: number;
  readonly #host: Host;
  readonly #leaseCheck: LeaseCheck;
  readonly #prng: Prng;
  #member: Member;
  #lease: { id: bigint; ttlSeconds: number } | undefined;
  /** Identifies the current call so that late responses can be ignored. */
  #generation = 0;
  stopped = false;

  constructor(number: number, host: Host, leases: LeaseCheck, prng: Prng) {
    this.#holderNumber = number;
    this.#host = host;
    this.#leaseCheck = leases;
    this.#prng = prng;
    this.#member = this.#pickMember();
  }

  start(): void {
    this.#scheduleNextCall(this.#prng.float() * 1_000);
  }

  #pickMember(): Member {
    const { members } = this.#host;
    return members[this.#prng.int(members.length)]!;
  }

  #scheduleNextCall(delayMs: number): void {
    const generation = ++this.#generation;
    this.#host.time.schedule(delayMs, () => {
      if (this.stopped || generation !== this.#generation) return;
      this.#host.time.schedule(
        TIMEOUT_MS,
        () => generation === this.#generation && this.#handleFailure('keeperTimeout'),
      );
      if (this.#lease === undefined) this.#grant(generation);
      else this.#renew(generation, this.#lease);
    });
  }

  /** Runs `invoke` on the member and delivers its response to `onResult`. */
  #call<T>(
    generation: number,
    invoke: (member: Member, done: (result: T) => void) => void,
    onResult: (result: T) => void,
  ): void {
    const member = this.#member;
    this.#host.time.schedule(NETWORK_DELAY_MS, () => {
      member.dispatch(() => {
        if (member.node === undefined || member.node.status().isLearner) return;
        invoke(member, (result) =>
          member.schedule(NETWORK_DELAY_MS, () => generation === this.#generation && onResult(result)),
        );
      });
    });
  }

  #grant(generation: number): void {
    const lease = { id: this.#prng.bigint63(), ttlSeconds: TTL_SECONDS[this.#prng.int(TTL_SECONDS.length)]! };
    this.#call<object>(
      generation,
      ({ node }, done) => node!.propose({ lease_grant: { ID: lease.id, TTL: BigInt(lease.ttlSeconds) } }, done),
      (result) => {
        if (result instanceof RosterError) return this.#handleFailure(result.code);
        this.#lease = lease;
        this.#scheduleNextCall((lease.ttlSeconds * 1000) / 3);
      },
    );
  }

  #renew(generation: number, { id, ttlSeconds }: { id: bigint; ttlSeconds: number }): void {
    const requestedAtMs = this.#host.time.nowMs;
    this.#call<number | RosterError>(
      generation,
      ({ node }, done) => node!.renewLease(id, done),
      (result) => {
        if (result instanceof RosterError) return this.#handleFailure(result.code);
        if (result > 0) this.#leaseCheck.recordTtlGuarantee(id, requestedAtMs, result, true);
        this.#host.tally.note(this.#host.time.nowMs, 200 + this.#holderNumber, `keeps ${id} @${this.#member.id}`);
        if (result === 0 || this.#prng.int(ABANDON_ONE_IN) === 0) this.#lease = undefined;
        this.#scheduleNextCall((ttlSeconds * 1000) / 3);
      },
    );
  }

  #handleFailure(reason: string): void {
    this.#host.tally.count(`keeper:${reason}`);
    this.#member = this.#pickMember();
    this.#scheduleNextCall(this.#prng.float() * 100);
  }
}
