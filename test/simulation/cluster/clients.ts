/**
 * Simulated clients, each issuing operations sequentially through any member. A client retries on another member if an
 * operation definitely had no effect; after a timeout, the outcome is unknown. This module owns the operation history.
 */
import { RosterError } from '../../../core/errors.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { formatResult } from './digest.ts';
import type { Operation } from './history.ts';
import type { Host } from './host.ts';
import type { LeaseCheck } from './lease-check.ts';
import type { Member } from './member.ts';
import { MISSING_VALUE } from './replay.ts';
import { buildCas, buildDelete, buildHistoricalReadTxn, buildPut, readAll } from './requests.ts';

const NETWORK_DELAY_MS = 2;
const RETRY_DELAY_MS = 60;
const LEASE_TTL_SECONDS = [1, 2, 4, 9];
/** Errors that guarantee the operation had no effect. */
const RETRYABLE_ERRORS: readonly string[] = ['NotLeader', 'NoLeader', 'LeaderChanged', 'RequestTooManyRequests'];
/** Errors that leave the outcome unknown. */
const INDETERMINATE_ERRORS: readonly string[] = ['Timeout', 'Stopped'];

export interface OperationHistory {
  readonly operations: Operation[];
  /** A logical clock that orders calls and returns. */
  logicalTime: number;
}

/** An operation to perform: either a replicated request or a read. */
interface OperationSpec {
  what: string;
  request?: ProposedRequest;
  local?: boolean;
  keys?: readonly string[];
  /** Renews the lease or reads its remaining TTL. */
  lease?: { id: bigint; renew: boolean };
}

/** Sends a response to the client. Takes the error code (empty on success) and a callback to run on delivery. */
type Reply = (errorCode: string, onDelivered: () => void) => void;

export class Client {
  readonly #clientNumber: number;
  readonly #host: Host;
  readonly #prng: Prng;
  readonly #history: OperationHistory;
  readonly #leaseCheck: LeaseCheck;
  readonly #keys: readonly string[];
  /** The last value this client saw for each key. */
  readonly #lastSeenValues = new Map<string, string | undefined>();
  #ownLeases: bigint[] = [];
  #target: Member;
  /** Whether the client picks a random member for each operation instead of sticking with one until it fails. */
  readonly #switchesMembers: boolean;
  #newestRevision = 1;
  /** Incremented on every operation and response so that late responses can be ignored. */
  #generation = 0;
  stopped = false;

  constructor(number: number, host: Host, history: OperationHistory, leases: LeaseCheck, prng: Prng) {
    this.#clientNumber = number;
    this.#host = host;
    this.#history = history;
    this.#leaseCheck = leases;
    this.#prng = prng;
    this.#keys = Array.from({ length: host.settings.keys }, (_, i) => `k${i}`);
    this.#target = this.#pickMember();
    this.#switchesMembers = prng.int(2) === 0;
  }

  #pickMember(): Member {
    const { members } = this.#host;
    return members[this.#prng.int(members.length)]!;
  }

  start(): void {
    this.#host.time.schedule(this.#prng.float() * this.#host.settings.thinkMs, () => this.#startNextOperation());
  }

  #startNextOperation(): void {
    if (this.stopped) return;
    const spec = this.#chooseOperation();
    if (this.#switchesMembers) this.#target = this.#pickMember();
    const operation: Operation = {
      id: this.#history.operations.length,
      client: this.#clientNumber,
      what: spec.what,
      calledAt: ++this.#history.logicalTime,
      returnedAt: Number.POSITIVE_INFINITY,
      calledMs: this.#host.time.nowMs,
      request: spec.request,
      local: spec.local === true,
      requestIds: [],
      result: '',
      revision: 0,
      seen: undefined,
    };
    if (spec.lease === undefined) this.#history.operations.push(operation);
    const generation = ++this.#generation;
    this.#host.time.schedule(this.#host.settings.clientTimeoutMs, () => {
      if (generation === this.#generation) this.#finish('clientTimeout');
    });
    this.#attempt(operation, spec, generation);
  }

  #chooseOperation(): OperationSpec {
    const { settings } = this.#host;
    const key = this.#keys[this.#prng.int(this.#keys.length)]!;
    const value = `${this.#clientNumber}.${this.#history.operations.length}`;
    if (this.#prng.float() < settings.compactions) {
      const revision = Math.max(1, this.#newestRevision - this.#prng.int(20));
      return { what: `compact ${revision}`, request: { compaction: { revision, physical: false } } };
    }
    if (this.#prng.float() < settings.leases) return this.#chooseLeaseOperation(value);
    const roll = this.#prng.int(100);
    if (roll < 30) return { what: `put ${key}=${value}`, request: { put: buildPut(key, value) } };
    if (roll < 38) return { what: `delete ${key}`, request: { delete_range: buildDelete(key) } };
    if (roll < 65) {
      const other = this.#keys[this.#prng.int(this.#keys.length)]!;
      const keys = roll < 50 || other === key ? [key] : [key, other];
      const expected = this.#lastSeenValues.get(key);
      return { what: `cas ${keys} ${expected}->${value}`, request: { txn: buildCas(keys, expected, value) }, keys };
    }
    if (roll < 70) {
      const revision = Math.max(1, this.#newestRevision - this.#prng.int(30));
      return {
        what: `past ${key}@${revision} ${value}`,
        request: { txn: buildHistoricalReadTxn(key, revision, value) },
      };
    }
    return { what: roll < 95 ? 'read' : 'local read', local: roll >= 95 };
  }

  #chooseLeaseOperation(value: string): OperationSpec {
    const lease = this.#ownLeases[0];
    const roll = this.#prng.int(10);
    if (lease === undefined || roll === 0) {
      const ID = this.#prng.bigint63();
      const TTL = BigInt(LEASE_TTL_SECONDS[this.#prng.int(LEASE_TTL_SECONDS.length)]!);
      this.#ownLeases = [ID, ...this.#ownLeases].slice(0, 2);
      return { what: `grant ${ID} ${TTL}`, request: { lease_grant: { ID, TTL } } };
    }
    if (roll === 1) {
      this.#ownLeases.shift();
      this.#leaseCheck.recordRevoke(lease);
      return { what: `revoke ${lease}`, request: { lease_revoke: { ID: lease } } };
    }
    if (roll < 6) return { what: `renew ${lease}`, lease: { id: lease, renew: roll > 2 } };
    const key = `l${this.#clientNumber}`;
    return { what: `put ${key} on ${lease}`, request: { put: buildPut(key, value, lease) } };
  }

  #attempt(operation: Operation, spec: OperationSpec, generation: number): void {
    const member = this.#target;
    this.#host.time.schedule(NETWORK_DELAY_MS, () => {
      if (generation !== this.#generation) return;
      // A learner serves only local reads; etcd clients get an error for anything else.
      const canServe = member.node !== undefined && (operation.local || !member.node.status().isLearner);
      if (!member.alive || !canServe) this.#retryOnAnotherMember(operation, spec, generation);
      else member.dispatch(() => this.#execute(member, operation, spec, generation));
    });
  }

  #retryOnAnotherMember(operation: Operation, spec: OperationSpec, generation: number): void {
    this.#target = this.#pickMember();
    this.#host.time.schedule(RETRY_DELAY_MS, () => {
      if (generation === this.#generation) this.#attempt(operation, spec, generation);
    });
  }

  /** Runs on the member. The response is lost if the member crashes. */
  #execute(member: Member, operation: Operation, spec: OperationSpec, generation: number): void {
    const reply: Reply = (errorCode, onDelivered) => {
      member.schedule(NETWORK_DELAY_MS, () => {
        if (generation !== this.#generation) return;
        if (RETRYABLE_ERRORS.includes(errorCode)) this.#retryOnAnotherMember(operation, spec, generation);
        else onDelivered();
      });
    };
    if (spec.lease !== undefined) this.#callLease(member, operation, spec.lease, reply);
    else if (spec.request === undefined) this.#read(member, operation, reply);
    else this.#write(member, operation, spec.request, reply);
  }

  #write(member: Member, operation: Operation, request: ProposedRequest, reply: Reply): void {
    for (let copy = 0; copy < (this.#host.bug.proposalsPerRequest ?? 1); copy++) {
      const signature = {
        name: `client ${this.#clientNumber}`,
        verified: false,
        reason: `operation ${operation.id}`,
        automated: false,
      };
      const proposal = { ...request, ...(member.machine!.keepsAuthors && { signature }) };
      member.node!.propose(proposal, (result) => {
        const errorCode = result instanceof RosterError ? result.code : '';
        reply(errorCode, () => {
          if (INDETERMINATE_ERRORS.includes(errorCode)) this.#finish(errorCode);
          else this.#recordWrite(operation, formatResult(result));
        });
      });
      const { id } = proposal as { id?: bigint };
      if (id !== undefined) operation.requestIds.push(id);
    }
  }

  #read(member: Member, operation: Operation, reply: Reply): void {
    const respond = (error?: RosterError) => {
      if (error !== undefined) {
        reply(error.code, () => this.#finish(error.code));
        return;
      }
      const { seen, revision } = readAll(member);
      reply('', () => this.#recordRead(operation, seen, revision));
    };
    const node = member.node!;
    if (operation.local) respond();
    else if (this.#host.bug.read !== undefined) this.#host.bug.read(respond);
    else node.linearizableRead(respond);
  }

  #callLease(
    member: Member,
    { calledMs }: Operation,
    { id, renew }: { id: bigint; renew: boolean },
    reply: Reply,
  ): void {
    const onTtl = (seconds: number | RosterError) => {
      reply(seconds instanceof RosterError ? seconds.code : '', () => {
        if (seconds instanceof RosterError) return this.#finish(seconds.code);
        if (seconds > 0) this.#leaseCheck.recordTtlGuarantee(id, calledMs, seconds, renew);
        this.#finish(renew ? 'renew' : 'timeToLive');
      });
    };
    if (renew) member.node!.renewLease(id, onTtl);
    else
      member.node!.leaseTimeToLive(id, false, (response) =>
        onTtl(response instanceof RosterError ? response : Number(response.TTL)),
      );
  }

  #recordRead(operation: Operation, seen: Map<string, string>, revision: number): void {
    for (const key of this.#keys) {
      this.#lastSeenValues.set(key, seen.get(key));
      if (!seen.has(key)) seen.set(key, MISSING_VALUE);
    }
    operation.seen = seen;
    operation.revision = revision;
    operation.returnedAt = ++this.#history.logicalTime;
    this.#newestRevision = Math.max(this.#newestRevision, revision);
    this.#finish(operation.local ? 'localRead' : 'read');
  }

  #recordWrite(operation: Operation, result: string): void {
    operation.result = result;
    operation.returnedAt = ++this.#history.logicalTime;
    const response = JSON.parse(result) as { header?: { revision: number }; refused?: string };
    operation.revision = response.header?.revision ?? 0;
    this.#newestRevision = Math.max(this.#newestRevision, operation.revision);
    const { put } = operation.request!;
    if (put !== undefined && response.refused === undefined)
      this.#lastSeenValues.set(put.key, Buffer.from(put.value).toString());
    this.#finish(`done ${operation.what.split(' ')[0]}${response.refused === undefined ? '' : ` ${response.refused}`}`);
  }

  #finish(outcome: string): void {
    this.#generation++;
    this.#host.tally.count(outcome);
    this.#host.tally.note(this.#host.time.nowMs, 100 + this.#clientNumber, `${outcome} @${this.#target.id}`);
    // After a timeout, the client tries another member.
    if (outcome === 'clientTimeout' || INDETERMINATE_ERRORS.includes(outcome)) this.#target = this.#pickMember();
    this.start();
  }
}
