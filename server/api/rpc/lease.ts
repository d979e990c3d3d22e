/** etcdserverpb.Lease: grants and revocations are replicated, while the leader serves renewals and TTL queries. */

import { randomBytes } from 'node:crypto';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type * as m from '../../../core/wire/messages.ts';
import type { RequestGate, RequestPause } from '../../../lib/grpc/call/request-gate.ts';
import {
  type CallContext,
  type Method,
  type Responder,
  type StreamMethod,
  type UnaryCallback,
  unary,
} from '../../../lib/grpc/call/service.ts';
import { afterReadIndex, completeResponse, createResponseHeader, proposeRequest, type RpcContext } from './context.ts';
import { withReservedMemory } from './read-budget.ts';

/**
 * Maximum number of attempts to find an unused ID. Random 63-bit IDs do not collide this many times in a row, so
 * reaching the limit indicates another problem.
 */
const GRANT_ATTEMPTS_MAX = 8;
/** Approximate memory used by each key and each lease ID in a response. */
const KEY_BYTES = 200;
const ID_BYTES = 100;

export function createLeaseMethods(context: RpcContext): Method[] {
  return [
    createGrantMethod(context),
    createRevokeMethod(context),
    createKeepAliveMethod(context),
    createTimeToLiveMethod(context),
    createLeasesMethod(context),
  ];
}

/** Returns a positive 63-bit ID. */
function randomLeaseId(): bigint {
  const id = randomBytes(8).readBigUInt64BE() & 0x7fff_ffff_ffff_ffffn;
  return id === 0n ? 1n : id;
}

function createGrantMethod(context: RpcContext): Method {
  const propose = (
    call: CallContext,
    request: m.LeaseGrantRequest,
    attemptsLeft: number,
    done: UnaryCallback<m.LeaseGrantResponse>,
  ) => {
    // Choose the ID before replicating the request, so that every replica grants the same lease.
    const chosen = request.ID !== 0n ? request : { ...request, ID: randomLeaseId() };
    proposeRequest(context, call, { lease_grant: chosen }, (result) => {
      const taken = result instanceof RosterError && result.code === 'LeaseExist' && request.ID === 0n;
      if (taken && attemptsLeft > 1) propose(call, request, attemptsLeft - 1, done);
      else done(result);
    });
  };
  return unary(rpcs.leaseGrant, (call, request, done) => propose(call, request, GRANT_ATTEMPTS_MAX, done));
}

function createRevokeMethod(context: RpcContext): Method {
  return unary(rpcs.leaseRevoke, (call, request, done) =>
    proposeRequest(context, call, { lease_revoke: request }, done),
  );
}

/**
 * As in etcd, the header carries the revision from before the renewal. A TTL of 0 means the lease does not exist or has
 * expired.
 */
function renewLease(context: RpcContext, ID: bigint, done: UnaryCallback<m.LeaseKeepAliveResponse>): void {
  const before = createResponseHeader(context, context.machine.store.revision);
  context.node.renewLease(ID, (result) =>
    done(result instanceof RosterError ? result : { header: before, ID, TTL: result }),
  );
}

function createKeepAliveMethod(context: RpcContext): StreamMethod<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse> {
  return {
    ...rpcs.leaseKeepAlive,
    kind: 'stream',
    open(call, responder) {
      const responses = new OrderedResponses(responder, call.requests);
      return {
        message: (request) => renewLease(context, request.ID, responses.next()),
        halfClose: () => responses.finish(),
        cancel: () => responses.drop(),
      };
    },
  };
}

/**
 * Sends responses in request order, regardless of completion order. Applies backpressure to a client with many
 * outstanding requests.
 */
export class OrderedResponses<Res extends object> {
  readonly #responder: Responder<Res>;
  readonly #pause: RequestPause | undefined;
  #pendingResponses: { answer: Res | RosterError | undefined }[] = [];
  #finishing = false;
  #closed = false;

  constructor(responder: Responder<Res>, requests: RequestGate | undefined) {
    this.#responder = responder;
    this.#pause = requests?.createPause();
  }

  /** Reserves a slot for the next response. */
  next(): UnaryCallback<Res> {
    const slot: { answer: Res | RosterError | undefined } = { answer: undefined };
    this.#pendingResponses.push(slot);
    this.#pause?.updatePending(this.#pendingResponses.length);
    return (response) => {
      slot.answer = response;
      this.#flush();
    };
  }

  finish(): void {
    this.#finishing = true;
    this.#flush();
  }

  drop(): void {
    this.#closed = true;
    this.#pendingResponses = [];
  }

  #flush(): void {
    while (!this.#closed && this.#pendingResponses.length > 0) {
      const { answer } = this.#pendingResponses[0]!;
      if (answer === undefined) break;
      this.#pendingResponses.shift();
      if (answer instanceof RosterError) this.#end(answer);
      else this.#responder.send(answer);
    }
    this.#pause?.updatePending(this.#pendingResponses.length);
    if (this.#finishing && !this.#closed && this.#pendingResponses.length === 0) this.#end();
  }

  #end(error?: RosterError): void {
    this.#closed = true;
    this.#responder.end(error);
  }
}

function createTimeToLiveMethod(context: RpcContext): Method {
  return unary(rpcs.leaseTimeToLive, (call, { ID, keys }, done) => {
    const bytes = keys ? context.machine.lessor.getKeys(ID).size * KEY_BYTES : 0;
    withReservedMemory<m.LeaseTimeToLiveResponse>(context.reads, bytes, call, done, (respond) =>
      context.node.leaseTimeToLive(ID, keys, (result) => respond(completeResponse(context, result))),
    );
  });
}

function createLeasesMethod(context: RpcContext): Method {
  const { machine } = context;
  const read = (): m.LeaseLeasesResponse => ({
    header: createResponseHeader(context, machine.store.revision),
    leases: machine.lessor.list().map((ID) => ({ ID })),
  });
  return unary(rpcs.leaseLeases, (call, request, done) =>
    withReservedMemory(context.reads, machine.lessor.size * ID_BYTES, call, done, (respond) =>
      afterReadIndex(context, call, request, false, read, respond),
    ),
  );
}
