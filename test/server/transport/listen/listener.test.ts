import { createServer, type Server } from 'node:http';
import http2 from 'node:http2';
import { connect, type Socket } from 'node:net';
import tls from 'node:tls';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ConnectionEnd } from '../../../../lib/grpc/http2/connection.ts';
import { Setting } from '../../../../lib/grpc/http2/frames.ts';
import type { Http2Stream } from '../../../../lib/grpc/http2/stream.ts';
import {
  createListener,
  type Http2Listener,
  type Http2ListenerOptions,
} from '../../../../server/transport/listen/http2-listener.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { CERTIFICATE, PRIVATE_KEY } from '../../../lib/grpc/http2/certificate.ts';
import { headers, recordStream, respondOk, settings, windowUpdate } from '../../../lib/grpc/http2/support.ts';

const HOST = '127.0.0.1';
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const TLS = new Tls({}, { own: { cert: CERTIFICATE, key: PRIVATE_KEY } });

let httpServer: Server;
const listeners: { close(): unknown }[] = [];

beforeEach(() => {
  httpServer = createServer((request, response) => {
    let body = '';
    request.on('data', (chunk: Buffer) => {
      body += chunk;
    });
    request.on('end', () => response.end(`${request.method} ${request.url} ${body}`));
  });
});

afterEach(async () => {
  httpServer.closeAllConnections();
  await Promise.all(listeners.splice(0).map((one) => one.close()));
});

async function listen(options: Partial<Http2ListenerOptions> = {}): Promise<{ listener: Http2Listener; port: number }> {
  const listener = createListener({
    http2: { onStream: respondOk },
    onHttp1: (socket) => httpServer.emit('connection', socket),
    ...options,
    limits: { closeGraceMs: 200, ...options.limits },
  });
  listeners.push(listener);
  const { port } = await listener.listen(0, HOST);
  return { listener, port };
}

function openSocket(port: number): { socket: Socket; text: () => string; closed: Promise<void> } {
  const socket = connect(port, HOST);
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.on('error', () => {});
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  return { socket, text: () => Buffer.concat(chunks).toString('latin1'), closed };
}

const waitUntil = async (done: () => boolean): Promise<void> => {
  while (!done()) await new Promise((resolve) => setTimeout(resolve, 2));
};

function get(url: string, options: http2.SecureClientSessionOptions = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const session = http2.connect(url, options);
    session.on('error', reject);
    const request = session.request({ ':path': '/' });
    let body = '';
    request.on('data', (chunk: Buffer) => {
      body += chunk;
    });
    request.on('end', () => {
      session.close();
      resolve(body);
    });
    request.on('error', reject);
  });
}

describe('a shared port', () => {
  it('serves HTTP/2 and HTTP/1.1 in cleartext', async () => {
    const { port } = await listen();
    expect(await get(`http://${HOST}:${port}`)).toBe('ok');
    expect(await (await fetch(`http://${HOST}:${port}/a?b`)).text()).toBe('GET /a?b ');
    const posted = await fetch(`http://${HOST}:${port}/p`, { method: 'POST', body: 'body' });
    expect(await posted.text()).toBe('POST /p body');
  });

  it('detects the protocol when the first bytes arrive one at a time', async () => {
    const { port } = await listen();
    for (const [request, expected] of [
      [Buffer.concat([PREFACE, settings([]), headers(1)]), 'ok'],
      [Buffer.from('PROPFIND /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'), 'PROPFIND /x '],
      [Buffer.from('GET /y HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'), 'GET /y '],
    ] as const) {
      const { socket, text } = openSocket(port);
      socket.setNoDelay(true);
      for (const byte of request) {
        socket.write(Buffer.from([byte]));
        await new Promise((resolve) => setImmediate(resolve));
      }
      await waitUntil(() => text().includes(expected));
      socket.destroy();
    }
  });

  it('keeps HTTP/1.1 connections alive and responds to pipelined requests', async () => {
    const { port } = await listen();
    const { socket, text } = openSocket(port);
    socket.write('GET /1 HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\n');
    await waitUntil(() => text().includes('GET /2'));
    socket.write('GET /3 HTTP/1.1\r\nHost: a\r\n\r\n');
    await waitUntil(() => text().includes('GET /3'));
    socket.destroy();
  });

  it('selects the protocol over TLS with ALPN, falling back to the first bytes', async () => {
    const { port } = await listen({ tls: TLS });
    const ca = { ca: CERTIFICATE };
    expect(
      await get(`https://localhost:${port}`, { ...ca, createConnection: () => connectSecurely(port, ['h2']) }),
    ).toBe('ok');
    for (const protocols of [['http/1.1'], undefined]) {
      const socket = connectSecurely(port, protocols);
      socket.write('GET /secure HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
      expect(await readToEnd(socket)).toContain('GET /secure');
    }
    const plain = connectSecurely(port, undefined);
    plain.write(Buffer.concat([PREFACE, settings([]), headers(1)]));
    await new Promise<void>((resolve) => {
      let text = '';
      plain.on('data', (chunk: Buffer) => {
        text += chunk.toString('latin1');
        if (text.includes('ok')) resolve();
      });
    });
    plain.destroy();
  });

  function connectSecurely(port: number, protocols: string[] | undefined): tls.TLSSocket {
    const alpn = protocols === undefined ? {} : { ALPNProtocols: protocols };
    return tls.connect({ port, host: HOST, servername: 'localhost', ca: CERTIFICATE, ...alpn });
  }

  function readToEnd(socket: Socket): Promise<string> {
    return new Promise((resolve) => {
      let text = '';
      socket.on('data', (chunk: Buffer) => {
        text += chunk.toString('latin1');
      });
      socket.on('close', () => resolve(text));
    });
  }

  it.each([false, true])('counts bytes for both open and closed sockets (TLS: %s)', async (secure) => {
    const { listener, port } = await listen(secure ? { tls: TLS } : {});
    const options = { port, host: HOST, servername: 'localhost', ca: CERTIFICATE };
    const socket = secure ? tls.connect(options) : connect(options);
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    const request = `GET /${'x'.repeat(1000)} HTTP/1.1\r\nHost: a\r\n\r\n`;
    socket.write(request);
    const hasResponse = () => Buffer.concat(chunks).toString('latin1').includes('x'.repeat(1000));
    await waitUntil(hasResponse);
    const whileOpen = listener.bytes;
    expect(whileOpen.received).toBeGreaterThanOrEqual(request.length);
    expect(whileOpen.sent).toBeGreaterThanOrEqual(1000);
    socket.end();
    await waitUntil(() => listener.connections === 0);
    expect(listener.bytes.received).toBeGreaterThanOrEqual(whileOpen.received);
    expect(listener.bytes.sent).toBeGreaterThanOrEqual(whileOpen.sent);
  });

  it('reports why a connection closed', async () => {
    const ends: ConnectionEnd[] = [];
    const { port } = await listen({ onEnd: (_remote, end) => ends.push(end) });
    const { socket } = openSocket(port);
    socket.write(Buffer.concat([PREFACE, Buffer.from('000000010000000000', 'hex')]));
    await waitUntil(() => ends.length === 1);
    expect(ends[0]).toEqual({ code: 1, text: 'the first frame is not SETTINGS' });
    socket.destroy();
  });
});

describe('a slow reader', () => {
  it.each([false, true])(
    'receives every byte intact even though buffers are reused (borrowed: %s)',
    async (borrowed) => {
      const streams: Http2Stream[] = [];
      const { port } = await listen({
        http2: {
          onStream: (stream) => {
            recordStream(stream);
            streams.push(stream);
          },
        },
      });
      const { socket, text } = openSocket(port);
      socket.pause();
      const maxWindowSettings: [number, number][] = [[Setting.INITIAL_WINDOW_SIZE, 2 ** 31 - 1]];
      socket.write(Buffer.concat([PREFACE, settings(maxWindowSettings), windowUpdate(0, 2 ** 30), headers(1)]));
      await waitUntil(() => streams.length === 1);
      const stream = streams[0]!;
      stream.sendHeaders([[':status', '200']]);
      // Send far more than the kernel buffers hold, in writes small enough to be copied.
      const count = 20_000;
      const memory = Buffer.alloc(1_000);
      for (let i = 0; i < count; i++) {
        memory.write(`<${i}>`.padEnd(memory.length, '.'));
        if (borrowed) stream.sendBorrowed(memory);
        else stream.sendData(Buffer.from(memory));
        if (i % 10 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      expect(stream.queuedBytes).toBeGreaterThan(0);
      stream.sendData(Buffer.from('THE END'), true);
      socket.resume();
      await waitUntil(() => text().includes('THE END'));
      const numbers = [...text().matchAll(/<(\d+)>/g)].map((match) => Number(match[1]));
      expect(numbers).toEqual(Array.from({ length: count }, (_, i) => i));
      socket.destroy();
    },
  );
});

describe('connection limits', () => {
  it('close a connection that does not send enough data before the timeout', async () => {
    const { port, listener } = await listen({ limits: { firstBytesTimeoutMs: 30 } });
    const silent = openSocket(port);
    const slow = openSocket(port);
    slow.socket.write('PRI * HT');
    await Promise.all([silent.closed, slow.closed]);
    await waitUntil(() => listener.connections === 0);
  });

  it('leave a connection open once its protocol is known', async () => {
    const { port } = await listen({ limits: { firstBytesTimeoutMs: 500 } });
    const { socket, text } = openSocket(port);
    socket.write('GET /1 HTTP/1.1\r\nHost: a\r\n\r\n');
    await waitUntil(() => text().includes('GET /1'));
    // A later connection that sends nothing is closed.
    await openSocket(port).closed;
    socket.write('GET /2 HTTP/1.1\r\nHost: a\r\n\r\n');
    await waitUntil(() => text().includes('GET /2'));
    socket.destroy();
  });

  it('close a connection whose TLS handshake times out', async () => {
    const { port } = await listen({ tls: TLS, limits: { tlsHandshakeTimeoutMs: 30 } });
    const silent = openSocket(port);
    const garbage = openSocket(port);
    garbage.socket.write('GET / HTTP/1.1\r\n\r\n');
    await Promise.all([silent.closed, garbage.closed]);
  });

  it('reject connections over the maximum until a slot is freed', async () => {
    const { port, listener } = await listen({ limits: { connectionsMax: 2 } });
    const first = openSocket(port);
    const second = openSocket(port);
    await waitUntil(() => listener.connections === 2);
    const third = openSocket(port);
    await third.closed;
    first.socket.destroy();
    await waitUntil(() => listener.connections === 1);
    expect(await get(`http://${HOST}:${port}`)).toBe('ok');
    second.socket.destroy();
  });

  it('tolerate a connection reset during protocol detection', async () => {
    const { port, listener } = await listen();
    const { socket } = openSocket(port);
    await waitUntil(() => listener.connections === 1);
    socket.resetAndDestroy();
    await waitUntil(() => listener.connections === 0);
    expect(await get(`http://${HOST}:${port}`)).toBe('ok');
  });
});

describe('listen() and close()', () => {
  it('reject a port that is in use', async () => {
    const { port } = await listen();
    await expect(createListenerOn(port)).rejects.toMatchObject({ code: 'EADDRINUSE' });
  });

  function createListenerOn(port: number): Promise<unknown> {
    return createListener({ http2: { onStream: respondOk }, onHttp1: () => {} }).listen(port, HOST);
  }

  it('finish in-flight requests and reject new connections', async () => {
    const streams: Http2Stream[] = [];
    const { port, listener } = await listen({
      limits: { closeGraceMs: 20_000 },
      http2: {
        onStream: (stream) => {
          recordStream(stream);
          streams.push(stream);
        },
      },
    });
    const response = get(`http://${HOST}:${port}`);
    await waitUntil(() => streams.length === 1);
    const closed = listener.close();
    await expect(fetch(`http://${HOST}:${port}`)).rejects.toThrow();
    streams[0]!.sendHeaders([[':status', '200']]);
    streams[0]!.sendData(Buffer.from('late but whole'), true);
    expect(await response).toBe('late but whole');
    await closed;
    expect(listener.connections).toBe(0);
  });

  it('wait no longer than the grace period', async () => {
    const reasons: string[] = [];
    const { port, listener } = await listen({
      limits: { closeGraceMs: 50 },
      http2: { onStream: (stream) => void recordStream(stream, { close: (reason) => reasons.push(reason.by) }) },
    });
    const response = get(`http://${HOST}:${port}`).catch(() => '');
    const idleConnection = openSocket(port);
    await waitUntil(() => listener.connections === 2);
    await listener.close();
    await idleConnection.closed;
    expect(await response).toBe(''); // No response arrived.
    expect(reasons).toEqual(['connection']);
    await listener.close(); // Closing twice is safe.
  });
});
