import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { parseFlags } from '../../../../lib/flags/table.ts';
import { createLogger } from '../../../../server/config/log.ts';
import { startGateway } from '../../../../server/programs/tcp-gateway/command.ts';
import { gatewayFlags } from '../../../../server/programs/tcp-gateway/flags.ts';
import type { Gateway } from '../../../../server/programs/tcp-gateway/gateway.ts';
import { Remotes } from '../../../../server/programs/tcp-gateway/remotes.ts';
import { startDns } from '../../../support/dns.ts';
import { freePort } from '../../../support/ports.ts';
import { hasOpenssl, TestCa, TlsDirectory } from '../../transport/tls/certificate-authority.ts';

const log = createLogger({ level: 'fatal', format: 'json' });
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of cleanups.splice(0).reverse()) await step();
});

async function startListening(server: Server, port = 0): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  cleanups.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

/** Creates a server that writes its name to each connection and then closes it. */
const createNamedServer = (name: string) => createServer((socket) => void socket.end(name));

async function startTestGateway(...args: string[]): Promise<Gateway & { readonly port: number }> {
  const { values } = parseFlags(gatewayFlags, ['--listen-addr', '127.0.0.1:0', ...args], {});
  const started = await startGateway(values, log);
  cleanups.push(() => started.close());
  return started;
}

const formatEndpoints = (...ports: number[]) => ports.map((port) => `127.0.0.1:${port}`).join(',');

/** Returns everything received on a new connection, or undefined if it was closed before any data. */
async function readFromPort(port: number): Promise<string | undefined> {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => {});
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
  });
  await once(socket, 'close');
  return text === '' ? undefined : text;
}

/** Returns everything received on a new TLS connection. Does not verify the certificate. */
async function readOverTls(port: number): Promise<string> {
  const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
  socket.on('error', () => {});
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk;
  });
  await once(socket, 'close');
  return text;
}

describe('endpoint selection', () => {
  it('uses round-robin order', async () => {
    const ports = await Promise.all(['a', 'b', 'c'].map((name) => startListening(createNamedServer(name))));
    const { port } = await startTestGateway('--endpoints', formatEndpoints(...ports));
    const names: (string | undefined)[] = [];
    for (let i = 0; i < 6; i++) names.push(await readFromPort(port));
    expect(names.slice(0, 3).sort()).toEqual(['a', 'b', 'c']);
    expect(names.slice(3)).toEqual(names.slice(0, 3));
  });

  it('skips unreachable endpoints until they recover', async () => {
    const dead = await freePort();
    const alive = await startListening(createNamedServer('alive'));
    const { port } = await startTestGateway('--endpoints', formatEndpoints(dead, alive), '--retry-delay', '50ms');
    for (let i = 0; i < 4; i++) expect(await readFromPort(port)).toBe('alive');
    await startListening(createNamedServer('back'), dead);
    await expect.poll(() => readFromPort(port), { timeout: 20_000 }).toBe('back');
  });

  it('closes the connection if no endpoint is reachable and retries all endpoints for the next connection', async () => {
    const dead = await freePort();
    const { port } = await startTestGateway('--endpoints', formatEndpoints(dead), '--retry-delay', '1h');
    expect(await readFromPort(port)).toBeUndefined();
    await startListening(createNamedServer('back'), dead);
    // The gateway must not wait for --retry-delay if there is no other endpoint.
    expect(await readFromPort(port)).toBe('back');
  });

  it('honors weights within the lowest priority value', () => {
    const buildRemote = (host: string, priority: number, weight: number) => ({ host, port: 1, priority, weight });
    const remotes = new Remotes(
      [buildRemote('a', 1, 3), buildRemote('b', 1, 1), buildRemote('c', 1, 0), buildRemote('d', 2, 9)],
      undefined,
      () => {},
    );
    const count = (times: number) => {
      const counts: Record<string, number> = {};
      for (let i = 0; i < times; i++) {
        const { host } = remotes.next(new Set())!;
        counts[host] = (counts[host] ?? 0) + 1;
      }
      return counts;
    };
    expect(count(401)).toEqual({ a: 300, b: 100, c: 1 });
    for (const remote of remotes.all.slice(0, 3)) remotes.report(remote, new Error('down'));
    expect(count(3)).toEqual({ d: 3 });
  });

  it("rejects the gateway's own address", async () => {
    const port = await freePort();
    const start = (listen: string, ...others: string[]) =>
      startTestGateway('--listen-addr', listen, '--endpoints', ...others);
    await expect(start(`127.0.0.1:${port}`, `localhost:${port}`)).rejects.toThrow(UsageError);
    await expect(start(`127.0.0.1:${port}`, `http://127.0.0.1:${port}`)).rejects.toThrow(
      "is the gateway's own address",
    );
    await expect(start(`:${port}`, `127.0.0.1:${port}`)).rejects.toThrow("is the gateway's own address");
  });
});

describe('a connection through the gateway', () => {
  it('receives a response after the client half-closes', async () => {
    const upstream = createServer({ allowHalfOpen: true }, (socket) => {
      let text = '';
      socket.on('data', (chunk) => {
        text += String(chunk);
      });
      // The server responds only after the end of the request.
      socket.on('end', () => setTimeout(() => socket.end(`answer to ${text}`), 20));
    });
    const { port } = await startTestGateway('--endpoints', formatEndpoints(await startListening(upstream)));
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    socket.end('question');
    let text = '';
    for await (const chunk of socket) text += String(chunk);
    expect(text).toBe('answer to question');
  });

  it('applies backpressure when the client reads slowly', async () => {
    const chunk = randomBytes(64 * 1024);
    const chunks = 1024;
    let chunksRead = 0;
    const upstream = createServer((socket) => {
      const source = new Readable({
        read() {
          this.push(chunksRead++ < chunks ? chunk : null);
        },
      });
      source.pipe(socket);
    });
    const { port } = await startTestGateway('--endpoints', formatEndpoints(await startListening(upstream)));
    const socket = connect({ port, host: '127.0.0.1' });
    socket.pause();
    // Wait for the transfer to stall.
    let previous = -1;
    const hasStalled = () => {
      const same = chunksRead > 0 && chunksRead === previous;
      previous = chunksRead;
      return same;
    };
    await expect.poll(hasStalled, { interval: 500, timeout: 20_000 }).toBe(true);
    expect(chunksRead).toBeLessThan(chunks / 2);
    let bytes = 0;
    for await (const part of socket) bytes += (part as Buffer).length;
    expect(bytes).toBe(chunks * chunk.length);
  });

  it.each(['client', 'server'] as const)('is closed on both sides when the %s resets it', async (side) => {
    const sockets: Socket[] = [];
    const upstream = createServer((socket) => {
      sockets.push(socket);
      socket.write('hello');
    });
    const started = await startTestGateway('--endpoints', formatEndpoints(await startListening(upstream)));
    const client = connect(started.port, '127.0.0.1');
    client.on('error', () => {});
    await once(client, 'data');
    const [resetSocket, other] = side === 'client' ? [client, sockets[0]!] : [sockets[0]!, client];
    const closed = once(other, 'close').catch((error: NodeJS.ErrnoException) => [error.code]);
    other.resume();
    resetSocket.resetAndDestroy();
    await closed;
    await expect.poll(() => started.sockets).toBe(0);
  });

  it('is closed immediately when --max-connections is reached', async () => {
    const upstream = createServer((socket) => void socket.write('hello'));
    const started = await startTestGateway(
      '--endpoints',
      formatEndpoints(await startListening(upstream)),
      '--max-connections',
      '2',
    );
    const clients = [1, 2].map(() => connect(started.port, '127.0.0.1'));
    await Promise.all(clients.map((client) => once(client, 'data')));
    expect(await readFromPort(started.port)).toBeUndefined();
    clients[0]!.destroy();
    await expect.poll(() => started.sockets).toBe(2);
    const another = connect(started.port, '127.0.0.1');
    await once(another, 'data');
    for (const client of [...clients, another]) client.destroy();
  });
});

describe('endpoints from SRV records', () => {
  it('are used without verification only with --insecure-discovery', async () => {
    const dns = await startDns();
    cleanups.push(() => dns.stop());
    const port = await startListening(createNamedServer('found'));
    dns.srv.set('_etcd-client-x._tcp.example.org', [{ host: '127.0.0.1', port }]);
    const flags = [
      '--discovery-srv',
      'example.org',
      '--discovery-srv-name',
      'x',
      '--discovery-dns-servers',
      dns.address,
    ];
    await expect(startTestGateway(...flags)).rejects.toThrow('which cannot be verified');
    const started = await startTestGateway(...flags, '--insecure-discovery');
    expect(await readFromPort(started.port)).toBe('found');
  });
});

describe.skipIf(!hasOpenssl)('TLS endpoints', () => {
  it('are used only if their certificate is trusted and matches their address', async () => {
    const directory = new TlsDirectory();
    const [good, bad] = [new TestCa('good'), new TestCa('bad')];
    cleanups.push(() => {
      for (const resource of [directory, good, bad]) resource.remove();
    });
    const startTlsServer = (authority: TestCa, names: string, text: string) => {
      const { cert, key } = authority.issue('member', { altNames: names });
      return startListening(createTlsServer({ cert, key }, (socket) => void socket.end(text)));
    };
    const trusted = await startTlsServer(good, 'IP:127.0.0.1', 'trusted');
    const foreign = await startTlsServer(bad, 'IP:127.0.0.1', 'foreign');
    const wrongAddress = await startTlsServer(good, 'IP:127.0.0.2', 'elsewhere');
    const plain = await startListening(createNamedServer('plain'));
    const ca = ['--trusted-ca-file', directory.write('ca.pem', good.cert), '--retry-delay', '50ms'];
    const { port } = await startTestGateway(
      '--endpoints',
      formatEndpoints(foreign, plain, wrongAddress, trusted),
      ...ca,
    );
    for (let i = 0; i < 4; i++) expect(await readOverTls(port)).toBe('trusted');
    const later = await freePort();
    const none = await startTestGateway('--endpoints', formatEndpoints(foreign, plain, later), ...ca);
    expect(await readFromPort(none.port)).toBeUndefined();
    const { cert, key } = good.issue('member', { altNames: 'IP:127.0.0.1' });
    await startListening(
      createTlsServer({ cert, key }, (socket) => void socket.end('late')),
      later,
    );
    await expect.poll(() => readOverTls(none.port), { timeout: 20_000 }).toBe('late');
  });
});
