import { createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { type CallKind, Load, runLoad } from '../../bench/support/load.ts';

let server: Http2Server | undefined;

afterEach(() => {
  server?.close();
  server = undefined;
});

/** Starts a gRPC server on Node's built-in HTTP/2. `onCall` responds by calling `reply`. */
async function serve(onCall: (stream: ServerHttp2Stream) => void): Promise<number> {
  const started = createServer();
  server = started;
  started.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => {});
    stream.resume().once('end', () => onCall(stream));
  });
  await new Promise<void>((resolve) => started.listen(0, '127.0.0.1', resolve));
  return (started.address() as AddressInfo).port;
}

function reply(stream: ServerHttp2Stream, status = 0, text = ''): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': String(status), 'grpc-message': text }));
  stream.end(Buffer.from([0, 0, 0, 0, 2, 8, 1]));
}

const kind: CallKind = { path: '/a.B/C', request: () => Buffer.from('request') };

describe('load generator', () => {
  it('counts every call in a closed loop and keeps at most one call in flight per client', async () => {
    let [calls, inFlight, maxInFlight] = [0, 0, 0];
    const port = await serve((stream) => {
      calls++;
      maxInFlight = Math.max(maxInFlight, ++inFlight);
      setImmediate(() => {
        inFlight--;
        reply(stream);
      });
    });
    const load = await Load.open({ ports: [port], clients: 3, connections: 2, kinds: [kind] });
    const result = await load.run((made) => made < 50);
    load.close();
    expect({ calls, latencyMs: result.latencyMs.count }).toEqual({ calls: 50, latencyMs: 50 });
    expect(maxInFlight).toBeLessThanOrEqual(3);
  });

  it('keeps sending in an open loop without waiting for responses', async () => {
    const held: ServerHttp2Stream[] = [];
    const port = await serve((stream) => {
      held.push(stream);
      // A closed loop with one client would wait forever for the first response.
      if (held.length === 20) for (const heldStream of held) reply(heldStream);
    });
    const load = await Load.open({ ports: [port], clients: 1, connections: 1, kinds: [kind] });
    const result = await load.run((made) => made < 20, { perSecond: 1000 });
    load.close();
    expect(result.latencyMs.count).toBe(20);
  });

  it('mixes call types according to their weights', async () => {
    const paths = new Map<string, number>();
    const port = await serve((stream) => reply(stream));
    server!.on('stream', (_stream, headers) => {
      const path = headers[':path']!;
      paths.set(path, (paths.get(path) ?? 0) + 1);
    });
    const kinds = [kind, { ...kind, path: '/a.B/D', weight: 9 }] as const;
    const load = await Load.open({ ports: [port], clients: 4, connections: 1, kinds: [...kinds] });
    await load.run((made) => made < 500);
    load.close();
    expect(paths.get('/a.B/C')! + paths.get('/a.B/D')!).toBe(500);
    expect(paths.get('/a.B/D')!).toBeGreaterThan(paths.get('/a.B/C')!);
  });

  it('stops cleanly on the expected failure and throws on any other', async () => {
    let calls = 0;
    const port = await serve((stream) => reply(stream, ++calls > 10 ? 8 : 0, 'no%20space'));
    const options = { ports: [port], clients: 2, connections: 1, kinds: [kind] as const, seconds: 60 };
    const result = await runLoad({ ...options, isStopError: (status) => status === 8 });
    expect(result.ended).toEqual({ status: 8, text: 'no space' });
    expect(result.latencyMs.count).toBe(10);
    await expect(runLoad(options)).rejects.toThrow('/a.B/C answered gRPC status 8: no space');
  });

  it('treats a reply that is too short as a failure', async () => {
    const port = await serve((stream) => reply(stream));
    const short = { ...kind, replyBytesMin: 3 };
    const run = runLoad({ ports: [port], clients: 1, connections: 1, kinds: [short], seconds: 60 });
    await expect(run).rejects.toThrow('answered 2 bytes, not 3 or more');
  });

  it('propagates an error from the continue callback', async () => {
    const port = await serve((stream) => reply(stream));
    const load = await Load.open({ ports: [port], clients: 1, connections: 1, kinds: [kind] });
    const run = load.run((made) => {
      if (made === 5) throw new Error('the lister failed');
      return true;
    });
    await expect(run).rejects.toThrow('the lister failed');
    load.close();
  });

  it('fails if the server does not respond', async () => {
    const port = await serve(() => {});
    const options = { ports: [port], clients: 1, connections: 1, kinds: [kind] as const, seconds: 60 };
    await expect(runLoad({ ...options, stallMs: 100 })).rejects.toThrow('nothing has been answered for 100 ms');
  });

  it('fails if the server closes the connection', async () => {
    const port = await serve((stream) => stream.session!.destroy());
    const run = runLoad({ ports: [port], clients: 1, connections: 1, kinds: [kind], seconds: 60 });
    await expect(run).rejects.toThrow();
  });
});
