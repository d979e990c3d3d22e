import * as grpc from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { WatchRequest, WatchResponse } from '../../../core/wire/messages.ts';

type Call = grpc.ServerDuplexStream<WatchRequest, WatchResponse>;

const servers: grpc.Server[] = [];
const clients: Client[] = [];
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
  for (const server of servers.splice(0)) server.forceShutdown();
});

/**
 * Starts a watch server that records requests as `+key` for a create and `-id` for a cancel. Like etcd, it acknowledges
 * both. IDs start at 1. The test sends all other responses with `send`.
 */
async function startWatchServer() {
  const requests: string[] = [];
  const calls: Call[] = [];
  const server = new grpc.Server();
  const send = (part: Partial<WatchResponse>) =>
    calls.at(-1)!.write({ ...createDefaultMessage(WatchResponse), ...part });
  let lastId = 0n;
  server.addService(
    {
      Watch: {
        path: '/etcdserverpb.Watch/Watch',
        requestStream: true,
        responseStream: true,
        requestSerialize: (message: WatchRequest) => Buffer.from(encode(WatchRequest, message)),
        requestDeserialize: (bytes: Buffer) => decode(WatchRequest, bytes),
        responseSerialize: (message: WatchResponse) => Buffer.from(encode(WatchResponse, message)),
        responseDeserialize: (bytes: Buffer) => decode(WatchResponse, bytes),
      },
    },
    {
      Watch: (call: Call) => {
        calls.push(call);
        call.on('data', ({ create_request: create, cancel_request: cancel }: WatchRequest) => {
          if (create !== undefined) {
            requests.push(`+${create.key}`);
            send({ created: true, watch_id: ++lastId });
          }
          if (cancel !== undefined) {
            requests.push(`-${cancel.watch_id}`);
            send({ canceled: true, watch_id: cancel.watch_id });
          }
        });
      },
    },
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  servers.push(server);
  const client = new Client({ endpoints: [`127.0.0.1:${port}`] });
  clients.push(client);
  const watch = async (key: string) => {
    let onCreated = () => {};
    const created = new Promise<void>((resolve) => {
      onCreated = resolve;
    });
    const watcher = client.watch(key, { onCreated: () => onCreated() });
    await created;
    return watcher;
  };
  return { asked: requests, calls, send, watch };
}

describe('a watch canceled by the server', () => {
  it('is also canceled by the client after a compaction, because etcd withholds progress until then', async () => {
    const { asked, calls, send, watch } = await startWatchServer();
    const compacted = await watch('a');
    const other = await watch('b');
    send({ canceled: true, watch_id: 1n, compact_revision: 7 });
    expect((await compacted.next()).value).toEqual({ kind: 'compacted', compactRevision: 7 });
    expect((await compacted.next()).done).toBe(true);
    await watch('c');
    expect(asked).toEqual(['+a', '+b', '-1', '+c']);
    // The client ignores the cancel response, and the stream stays open.
    send({ watch_id: 2n, header: { cluster_id: 0n, member_id: 0n, revision: 9, raft_term: 0 } });
    expect((await other.next()).value).toEqual({ kind: 'progress', revision: 9 });
    expect(calls).toHaveLength(1);
  });

  it('is not canceled again if the reason was not a compaction', async () => {
    const { asked, send, watch } = await startWatchServer();
    const denied = await watch('a');
    await watch('b');
    send({ canceled: true, watch_id: 1n, cancel_reason: 'etcdserver: permission denied' });
    await expect(denied.next()).rejects.toMatchObject({ code: 'PermissionDenied' });
    await watch('c');
    expect(asked).toEqual(['+a', '+b', '+c']);
  });

  it('closes the stream if it was the last watch', async () => {
    const { calls, send, watch } = await startWatchServer();
    const compacted = await watch('a');
    const cancelled = new Promise((resolve) => calls[0]!.once('cancelled', resolve));
    send({ canceled: true, watch_id: 1n, compact_revision: 7 });
    expect((await compacted.next()).value).toEqual({ kind: 'compacted', compactRevision: 7 });
    await cancelled;
  });
});
