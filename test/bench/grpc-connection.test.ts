import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { encodeCallHeaders, GrpcConnection } from '../../bench/support/grpc-connection.ts';
import { MessageSplitter } from '../../bench/support/grpc-sinks.ts';
import { scanWatchResponse } from '../../bench/workloads/watch-scan.ts';
import { createDefaultMessage, decode, encode } from '../../core/wire/binary.ts';
import * as m from '../../core/wire/messages.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';

let roster: EmbeddedStore;
let port: number;

beforeAll(async () => {
  roster = await startEmbedded();
  port = Number(roster.endpoint.split(':')[1]);
});
afterAll(() => roster?.stop());

function call(connection: GrpcConnection, method: string, request: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    connection.onError = reject;
    connection.call(encodeCallHeaders(`/etcdserverpb.${method}`, roster.endpoint), request, (status, reply, text) => {
      if (status === 0 && reply !== undefined) resolve(reply);
      else reject(new Error(`${status}: ${text}`));
    });
  });
}

describe('load generator gRPC client', () => {
  it('sends and receives messages larger than a frame and the flow-control window', async () => {
    const connection = await GrpcConnection.open(port);
    const value = Buffer.from(Array.from({ length: 300_000 }, (_, i) => i & 0xff));
    const keys = Array.from({ length: 8 }, (_, i) => `large-${i}`);
    // Send concurrently to exceed the connection's flow-control window.
    await Promise.all(keys.map((key) => call(connection, 'KV/Put', encode(m.PutRequest, { key, value }))));
    const all = encode(m.RangeRequest, { key: 'large-', range_end: 'large.' });
    const { kvs } = decode(m.RangeResponse, await call(connection, 'KV/Range', all));
    connection.close();
    expect(kvs.map((kv) => kv?.key)).toEqual(keys);
    for (const kv of kvs) expect(value.equals(kv!.value)).toBe(true);
  });

  it('reports the gRPC status and message', async () => {
    const connection = await GrpcConnection.open(port);
    const future = encode(m.RangeRequest, { key: 'a', revision: 1_000_000 });
    await expect(call(connection, 'KV/Range', future)).rejects.toThrow(
      '11: etcdserver: mvcc: required revision is a future revision',
    );
    connection.close();
  });

  it('creates many watches with client-assigned IDs on one stream', async () => {
    const connection = await GrpcConnection.open(port);
    const seen = new Map<number, number>();
    let created = 0;
    const create = (id: number): Uint8Array =>
      encode(m.WatchRequest, {
        create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'watched', watch_id: BigInt(id) },
      });
    const sink = new MessageSplitter(
      (bytes, start, end) => {
        const scan = scanWatchResponse(bytes, start, end);
        if (scan.created) created++;
        if (scan.events > 0) seen.set(scan.watchId, (seen.get(scan.watchId) ?? 0) + scan.events);
      },
      () => {},
    );
    const stream = connection.open(encodeCallHeaders('/etcdserverpb.Watch/Watch', roster.endpoint), create(1), sink);
    for (let id = 2; id <= 20; id++) connection.send(stream, create(id));
    await expect.poll(() => created).toBe(20);
    await call(connection, 'KV/Put', encode(m.PutRequest, { key: 'watched', value: Buffer.from('v') }));
    const expected = Array.from({ length: 20 }, (_, i) => [i + 1, 1]);
    await expect.poll(() => [...seen].sort(([a], [b]) => a - b)).toEqual(expected);
    connection.close();
  });
});

describe('stream messages', () => {
  it('are reassembled in order regardless of how the bytes are split', async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 10 });
    await fc.assert(
      fc.property(messages, fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1 }), (sent, cuts) => {
        const wire = Buffer.concat(
          sent.flatMap((message) => {
            const prefix = Buffer.alloc(5);
            prefix.writeUInt32BE(message.length, 1);
            return [prefix, message];
          }),
        );
        const got: string[] = [];
        const cutter = new MessageSplitter(
          (bytes, start, end) => got.push(bytes.toString('hex', start, end)),
          () => {},
        );
        for (let at = 0, i = 0; at < wire.length; i++) {
          const end = Math.min(wire.length, at + cuts[i % cuts.length]!);
          cutter.data(wire, at, end);
          at = end;
        }
        expect(got).toEqual(sent.map((message) => Buffer.from(message).toString('hex')));
      }),
    );
  });

  it('yield the same fields from the scanner as from the codec', async () => {
    const ids = fc.integer({ min: 0, max: 2 ** 31 });
    await fc.assert(
      fc.property(ids, fc.boolean(), fc.boolean(), fc.nat(5), ids, (id, created, canceled, events, revision) => {
        const event = {
          ...createDefaultMessage(m.Event),
          kv: { ...createDefaultMessage(m.KeyValue), key: 'k', mod_revision: revision },
        };
        const bytes = encode(m.WatchResponse, {
          header: { ...createDefaultMessage(m.ResponseHeader), revision },
          watch_id: BigInt(id),
          created,
          canceled,
          compact_revision: revision,
          events: new Array(events).fill(event),
        });
        const padded = Buffer.concat([Buffer.alloc(3), bytes]);
        expect(scanWatchResponse(padded, 3, padded.length)).toEqual({ watchId: id, created, canceled, events });
      }),
    );
  });
});
