/** Queries individual members for their status, leadership and hash. */
import type { Rpc } from '../../core/rpc/rpc.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { HashKVRequest, HashKVResponse, StatusRequest, StatusResponse } from '../../core/wire/messages.ts';
import { encodeCallHeaders, GrpcConnection } from './grpc-connection.ts';
import type { MemberUnderTest } from './servers.ts';

const CATCHUP_TIMEOUT_MS = 300_000;
const POLL_MS = 50;

/** Rejects if the member cannot be reached. */
export async function fetchStatus(member: MemberUnderTest): Promise<StatusResponse> {
  return decode(StatusResponse, await callOnce(member, rpcs.status, encode(StatusRequest, {})));
}

/** Returns the hash of all keys at `revision` (0 for the current revision). */
export async function fetchHash(member: MemberUnderTest, revision: number): Promise<HashKVResponse> {
  return decode(HashKVResponse, await callOnce(member, rpcs.hashKv, encode(HashKVRequest, { revision })));
}

export async function findLeader(members: readonly MemberUnderTest[]): Promise<MemberUnderTest> {
  for (const member of members) {
    const status = await fetchStatus(member);
    if (status.leader === status.header?.member_id) return member;
  }
  throw new Error('the cluster has no leader');
}

/**
 * Makes one unary call on a new connection. Returns the encoded response.
 */
export async function callOnce(
  member: MemberUnderTest,
  { path }: Pick<Rpc, 'path'>,
  request: Uint8Array,
): Promise<Buffer> {
  const connection = await GrpcConnection.open(member.port);
  try {
    return await new Promise<Buffer>((resolve, reject) => {
      connection.onError = reject;
      connection.call(encodeCallHeaders(path, `127.0.0.1:${member.port}`), request, (status, reply, text) => {
        if (status !== 0 || reply === undefined) reject(new Error(`${path} answered gRPC status ${status}: ${text}`));
        else resolve(reply);
      });
    });
  } finally {
    connection.close();
  }
}

/** Waits until the follower reaches the leader's applied index, sampled just before each check. */
export async function waitForCatchUp(follower: MemberUnderTest, leader: MemberUnderTest): Promise<void> {
  const deadline = performance.now() + CATCHUP_TIMEOUT_MS;
  for (;;) {
    const goal = (await fetchStatus(leader)).raftAppliedIndex;
    const reached = await fetchStatus(follower).then(
      (status) => status.raftAppliedIndex,
      () => undefined,
    );
    if (reached !== undefined && reached >= goal) return;
    if (performance.now() > deadline)
      throw new Error(`the follower is at ${reached} of ${goal} after ${CATCHUP_TIMEOUT_MS} ms`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
