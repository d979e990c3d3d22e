import type { SnapshotResponse } from '../../../../core/wire/messages.ts';
import type { RpcHarness, Stream } from '../../api/rpc/harness.ts';

/** Collects the messages from a Snapshot stream until it ends. */
export async function receiveSnapshot(harness: RpcHarness, stream: Stream): Promise<SnapshotResponse[]> {
  stream.handler.message({});
  while (stream.ended === undefined) {
    harness.settle();
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (stream.ended !== 'ok') throw new Error(`the snapshot ended with ${stream.ended}`);
  return stream.sent as SnapshotResponse[];
}

/** Returns the bytes that a Snapshot RPC client would write to a file. */
export async function downloadSnapshot(harness: RpcHarness): Promise<Buffer> {
  const parts = await receiveSnapshot(harness, harness.open('/etcdserverpb.Maintenance/Snapshot'));
  return Buffer.concat(parts.map(({ blob }) => blob));
}
