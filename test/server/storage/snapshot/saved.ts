import type { SnapshotResponse } from '../../../../core/wire/messages.ts';
import type { Rig, Stream } from '../../api/rpc/rig.ts';

/** Collects the messages from a Snapshot stream until it ends. */
export async function received(rig: Rig, stream: Stream): Promise<SnapshotResponse[]> {
  stream.handler.message({});
  while (stream.ended === undefined) {
    rig.settle();
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (stream.ended !== 'ok') throw new Error(`the snapshot ended with ${stream.ended}`);
  return stream.sent as SnapshotResponse[];
}

/** Returns the bytes that a Snapshot RPC client would write to a file. */
export async function savedSnapshot(rig: Rig): Promise<Buffer> {
  const parts = await received(rig, rig.open('/etcdserverpb.Maintenance/Snapshot'));
  return Buffer.concat(parts.map(({ blob }) => blob));
}
