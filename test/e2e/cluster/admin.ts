/** A client for maintenance and membership RPCs to a single member. */

import { Endpoint } from '../../../client/transport/endpoint.ts';
import type { ClientRpc } from '../../../core/rpc/rpc.ts';
import {
  HashKVRequest,
  HashKVResponse,
  type Member as ListedMember,
  MemberAddRequest,
  MemberAddResponse,
  MemberListRequest,
  MemberListResponse,
  MemberPromoteRequest,
  MemberPromoteResponse,
  MemberRemoveRequest,
  MemberRemoveResponse,
  MoveLeaderRequest,
  MoveLeaderResponse,
  RangeRequest,
  RangeResponse,
  StatusRequest,
  StatusResponse,
} from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { sleep } from '../../../lib/async/wait.ts';

const CALL_TIMEOUT_MS = 5_000;
const PAGE_SIZE = 1_000;

function defineMethod<Req extends object, Res extends object>(
  path: string,
  request: MessageType<Req>,
  response: MessageType<Res>,
): ClientRpc<Req, Res> {
  return { path: `/etcdserverpb.${path}`, request, response, repeatable: false };
}

const methods = {
  status: defineMethod('Maintenance/Status', StatusRequest, StatusResponse),
  hashKv: defineMethod('Maintenance/HashKV', HashKVRequest, HashKVResponse),
  moveLeader: defineMethod('Maintenance/MoveLeader', MoveLeaderRequest, MoveLeaderResponse),
  memberList: defineMethod('Cluster/MemberList', MemberListRequest, MemberListResponse),
  memberAdd: defineMethod('Cluster/MemberAdd', MemberAddRequest, MemberAddResponse),
  memberPromote: defineMethod('Cluster/MemberPromote', MemberPromoteRequest, MemberPromoteResponse),
  memberRemove: defineMethod('Cluster/MemberRemove', MemberRemoveRequest, MemberRemoveResponse),
  range: defineMethod('KV/Range', RangeRequest, RangeResponse),
} as const;

export class AdminClient {
  readonly #endpoint: Endpoint;

  /** `token` is the auth token, required if authentication is enabled. */
  constructor(endpoint: string, token?: string) {
    this.#endpoint = new Endpoint(endpoint, undefined, {}, () => token);
  }

  status(timeoutMs = CALL_TIMEOUT_MS): Promise<StatusResponse> {
    return this.#call(methods.status, {}, timeoutMs);
  }

  /** A `revision` of 0 means the latest revision. */
  hashKv(revision: number): Promise<HashKVResponse> {
    return this.#call(methods.hashKv, { revision });
  }

  async moveLeader(targetID: bigint): Promise<void> {
    await this.#call(methods.moveLeader, { targetID });
  }

  async memberList(): Promise<ListedMember[]> {
    return (await this.#call(methods.memberList, { linearizable: true })).members;
  }

  memberAdd(peerUrl: string, isLearner: boolean): Promise<MemberAddResponse> {
    return this.#call(methods.memberAdd, { peerURLs: [peerUrl], isLearner });
  }

  async memberPromote(id: bigint): Promise<void> {
    await this.#call(methods.memberPromote, { ID: id });
  }

  async memberRemove(id: bigint): Promise<void> {
    await this.#call(methods.memberRemove, { ID: id });
  }

  /** Reads all keys at `revision` from this member's local state, without contacting the leader. */
  async readAllKeys(revision: number): Promise<RangeResponse['kvs']> {
    const kvs: RangeResponse['kvs'] = [];
    for (let key = '\0'; ;) {
      const page = await this.#call(methods.range, {
        key,
        range_end: '\0',
        revision,
        limit: PAGE_SIZE,
        serializable: true,
      });
      for (const kv of page.kvs) kvs.push(kv);
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return kvs;
      key = `${last.key}\0`;
    }
  }

  close(): void {
    this.#endpoint.close();
  }

  async #call<Req extends object, Res extends object>(
    rpc: ClientRpc<Req, Res>,
    request: Partial<Req>,
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<Res> {
    const deadline = Date.now() + timeoutMs;
    // gRPC backs off after a refused connection. Keep retrying, because the member may have started in the meantime.
    while (!(await this.#endpoint.connect(deadline))) {
      if (Date.now() > deadline) throw new Error(`${this.#endpoint.name}: no connection`);
      await sleep(50);
    }
    return this.#endpoint.unary(rpc, request, deadline);
  }
}
