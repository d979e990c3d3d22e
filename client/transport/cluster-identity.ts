/** Asks a server which cluster it belongs to, without sending it a password or token. */
import type { ClientRpc } from '../../core/rpc/rpc.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { decode } from '../../core/wire/binary.ts';
import type { ResponseHeader } from '../../core/wire/messages.ts';
import type { PendingConnection } from './grpc/channel.ts';

/** The server accepted the connection, but is not known to be a member of the expected cluster. */
export class WrongClusterError extends Error {}

/** Rejects with a {@link WrongClusterError} unless the server reports `expected` as its cluster ID. */
export async function verifyCluster(connection: PendingConnection, expected: bigint): Promise<void> {
  // What an anonymous caller may ask depends on the server: AuthStatus on Roster, MemberList on older etcd versions,
  // and only the health probes on a member whose client certificates are optional.
  const actual =
    (await readRpcClusterId(connection, rpcs.authStatus)) ??
    (await readRpcClusterId(connection, rpcs.memberList)) ??
    (await readProbeClusterId(connection));
  if (actual === expected) return;
  throw new WrongClusterError(
    actual === undefined
      ? 'the server did not report its cluster ID'
      : `the server belongs to cluster ${actual.toString(16)}, not ${expected.toString(16)}; after a restore or rebuild, update the endpoints`,
  );
}

async function readRpcClusterId<Req extends object, Res extends { header?: ResponseHeader | undefined }>(
  connection: PendingConnection,
  { path, response }: ClientRpc<Req, Res>,
): Promise<bigint | undefined> {
  try {
    return decode(response, await connection.call(path, new Uint8Array())).header?.cluster_id || undefined;
  } catch {
    return undefined;
  }
}

async function readProbeClusterId(connection: PendingConnection): Promise<bigint | undefined> {
  const id = (await connection.readHeaders('/livez'))?.['x-etcd-cluster-id'];
  return typeof id === 'string' && /^[0-9a-f]{1,16}$/.test(id) ? BigInt(`0x${id}`) : undefined;
}
