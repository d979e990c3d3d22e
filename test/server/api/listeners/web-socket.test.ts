import { createServer, get, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { WEB_SOCKET_DEFAULTS, type WebSocketLimits, WebSockets } from '../../../../server/api/listeners/web-socket.ts';
import { TestMember } from '../security/member.ts';

const base64 = (text: string) => Buffer.from(text).toString('base64');

class Client {
  readonly messages: { result?: Record<string, unknown>; error?: object; code?: number; message?: string }[] = [];
  closeEvent: { code: number; reason: string } | undefined;
  rejectedStatus: number | undefined;
  readonly socket: WebSocket;
  readonly opened: Promise<void>;

  constructor(url: string, protocols: string[] = []) {
    this.socket = new WebSocket(url.replace(/^http/, 'ws'), protocols);
    this.opened = new Promise((resolve) => {
      this.socket.once('open', resolve);
      this.socket.once('unexpected-response', (_request, response) => {
        this.rejectedStatus = response.statusCode;
        this.socket.terminate();
        resolve();
      });
    });
    this.socket.on('error', () => {});
    this.socket.on('message', (data: Buffer) => this.messages.push(JSON.parse(data.toString()) as object));
    this.socket.on('close', (code, reason) => {
      this.closeEvent = { code, reason: reason.toString() };
    });
  }

  async send(...requests: unknown[]): Promise<this> {
    await this.opened;
    for (const request of requests) {
      this.socket.send(typeof request === 'string' ? request : JSON.stringify(request));
    }
    return this;
  }
}

describe('a WebSocket connection to a member', () => {
  let member: TestMember;
  const clients: Client[] = [];
  beforeAll(async () => {
    member = await TestMember.start('--max-request-bytes', '10000');
  });
  afterEach(() => {
    for (const client of clients.splice(0)) client.socket.terminate();
  });
  afterAll(() => member.stop());

  const open = (path: string, protocols?: string[]) => {
    const client = new Client(`${member.url}${path}`, protocols);
    clients.push(client);
    return client;
  };
  const put = (key: string, value: string) =>
    fetch(`${member.url}/v3/kv/put`, {
      method: 'POST',
      body: JSON.stringify({ key: base64(key), value: base64(value) }),
    });

  it('carries a watch, with one message per request or response', async () => {
    const client = open('/v3/watch');
    await client.send({ create_request: { key: base64('a'), watch_id: 1 } });
    await expect.poll(() => client.messages.length).toBe(1);
    await put('a', '1');
    await put('a', '2');
    await expect.poll(() => client.messages.length).toBe(3);
    await client.send({ progress_request: {} });
    await expect.poll(() => client.messages.length).toBe(4);
    await client.send({ cancel_request: { watch_id: '1' } });
    await expect.poll(() => client.messages.length).toBe(5);
    expect(client.messages).toMatchObject([
      { result: { created: true, watch_id: '1' } },
      { result: { events: [{ kv: { value: base64('1') } }] } },
      { result: { events: [{ kv: { value: base64('2') } }] } },
      { result: { watch_id: '-1' } },
      { result: { canceled: true } },
    ]);
    client.socket.close();
    const fetchMetrics = async () => (await fetch(`${member.url}/metrics`)).text();
    await expect
      .poll(async () => /^etcd_debugging_mvcc_watch_stream_total (\d+)$/m.exec(await fetchMetrics())?.[1])
      .toBe('0');
  });

  it('carries keep-alives and unary calls, and closes after a unary call', async () => {
    const keepAlive = await open('/v3beta/lease/keepalive').send({ ID: '5' }, { ID: '6' });
    await expect.poll(() => keepAlive.messages).toMatchObject([{ result: { ID: '5' } }, { result: { ID: '6' } }]);
    const range = await open('/v3/kv/range').send({ key: base64('zz') }, { key: base64('ignored') });
    await expect.poll(() => range.closeEvent).toEqual({ code: 1000, reason: '' });
    expect(range.messages).toMatchObject([{ header: {} }]);
  });

  it('reports an error and closes', async () => {
    const bad = await open('/v3/watch').send('[');
    await expect.poll(() => bad.closeEvent?.code).toBe(1000);
    expect(bad.messages).toMatchObject([{ error: { code: 3 } }]);
    const none = await open('/v3/nothing').send({});
    await expect.poll(() => none.closeEvent?.code).toBe(1000);
    expect(none.messages).toEqual([{ code: 5, message: 'Not Found' }]);
    const large = await open('/v3/kv/put').send({ key: base64('k'.repeat(2 * (10_000 + 512 * 1024))) });
    await expect.poll(() => large.closeEvent?.code).toBe(1009);
  });

  it('upgrades only on gateway paths and responds normally to other upgrade requests', async () => {
    for (const path of ['/health', '/v3x/watch', '/nothing']) {
      const client = open(path);
      await client.opened;
      expect(client.rejectedStatus, path).toBe(path === '/health' ? 200 : 404);
    }
    const headers = { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c', 'HTTP2-Settings': 'AAMAAABk' };
    const status = await new Promise((resolve, reject) => {
      get(`${member.url}/health`, { headers }, (response) => resolve(response.resume().statusCode)).on('error', reject);
    });
    expect(status).toBe(200);
  });

  it('accepts a token in the subprotocol list but not in a cookie', async () => {
    const root = { name: 'root', password: 'secret' };
    const auth = '/etcdserverpb.Auth/';
    const secured = await TestMember.start();
    try {
      await secured.ok(`${auth}UserAdd`, root);
      await secured.ok(`${auth}RoleAdd`, { name: 'root' });
      await secured.ok(`${auth}UserGrantRole`, { user: 'root', role: 'root' });
      await secured.ok(`${auth}AuthEnable`);
      const token = await secured.login('root', 'secret');
      const sendRange = async (protocols: string[], headers: Record<string, string> = {}) => {
        const socket = new WebSocket(`${secured.url.replace('http', 'ws')}/v3/kv/range`, protocols, { headers });
        const message = new Promise<string>((resolve) => socket.once('message', (data: Buffer) => resolve(`${data}`)));
        await new Promise((resolve) => socket.once('open', resolve));
        socket.send(JSON.stringify({ key: base64('a') }));
        const { protocol } = socket;
        return [protocol, JSON.parse(await message) as object];
      };
      const granted = ['Bearer', { header: expect.anything() }];
      expect(await sendRange(['Bearer', token])).toEqual(granted);
      expect(await sendRange(['bearer', token])).toEqual(['bearer', granted[1]]);
      const noUser = { code: 3, message: 'etcdserver: user name is empty' };
      expect(await sendRange([])).toEqual(['', noUser]);
      expect(await sendRange([], { Cookie: `token=${token}` })).toEqual(['', noUser]);
      expect(await sendRange(['Bearer', 'nonsense'])).toMatchObject(['Bearer', { code: 16 }]);
    } finally {
      await secured.stop();
    }
  });

  it('closes with a code when the member stops', async () => {
    const stopping = await TestMember.start();
    const client = new Client(`${stopping.url}/v3/watch`);
    await client.send({ create_request: { key: base64('a') } });
    await expect.poll(() => client.messages.length).toBe(1);
    await stopping.stop();
    await expect.poll(() => client.closeEvent).toBeDefined();
    expect([1000, 1001]).toContain(client.closeEvent!.code);
  });
});

describe('WebSockets', () => {
  let server: Server;
  let sockets: WebSockets;
  const bugs: unknown[] = [];
  const clients: Client[] = [];
  afterEach(async () => {
    for (const client of clients.splice(0)) client.socket.terminate();
    await sockets.close();
    await new Promise((resolve) => server.close(resolve));
    expect(bugs.splice(0)).toEqual([]);
  });

  type Fetch = (request: Request) => Response | Promise<Response>;
  async function serve(fetch: Fetch, limits: Partial<WebSocketLimits>): Promise<() => Client> {
    server = createServer();
    sockets = new WebSockets({ fetch, limits, onBug: (error) => bugs.push(error) });
    server.on('upgrade', (request, socket, head) => sockets.upgrade(request, socket, head));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return () => {
      const client = new Client(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v3/x`);
      clients.push(client);
      return client;
    };
  }
  /** Responds only when the caller disconnects. */
  const hangUntilAborted: Fetch = ({ signal }) =>
    new Promise((resolve) => signal.addEventListener('abort', () => resolve(new Response(null))));

  it('rejects sockets over the limit until one closes', async () => {
    const open = await serve(hangUntilAborted, { socketsMax: 2 });
    const [first, second] = [open(), open()];
    await Promise.all([first.opened, second.opened]);
    await expect.poll(() => sockets.size).toBe(2);
    const third = open();
    await third.opened;
    expect(third.rejectedStatus).toBe(503);
    first.socket.close();
    await expect.poll(() => sockets.size).toBe(1);
    const fourth = open();
    await fourth.opened;
    expect(fourth.rejectedStatus).toBeUndefined();
  });

  it('accepts a message at the size limit, and closes the socket after a larger one', async () => {
    const open = await serve(
      async (request) => {
        const { value } = await request.body!.getReader().read();
        return new Response(JSON.stringify({ result: { bytes: value?.length } }));
      },
      { messageBytesMax: 100 },
    );
    const atLimit = await open().send('x'.repeat(100));
    await expect.poll(() => atLimit.messages).toEqual([{ result: { bytes: 101 } }]);
    const oversized = await open().send('x'.repeat(101));
    await expect.poll(() => oversized.closeEvent?.code).toBe(1009);
  });

  it('applies backpressure while the gateway is busy and preserves request order', async () => {
    let release!: () => void;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    const seen: string[] = [];
    const open = await serve(
      async (request) => {
        await released;
        for await (const part of request.body! as unknown as AsyncIterable<Uint8Array>) {
          seen.push(Buffer.from(part).toString().trim());
          if (seen.length === 2000) break;
        }
        return new Response('{}');
      },
      { requestBytesMax: 1000 },
    );
    const client = await open().send(...Array.from({ length: 2000 }, (_, i) => `${i}-${'x'.repeat(1000)}`));
    release();
    await expect.poll(() => client.closeEvent?.code).toBe(1000);
    expect(seen.map((text) => Number.parseInt(text, 10))).toEqual(Array.from({ length: 2000 }, (_, i) => i));
  });

  it('stops reading the response while the client is not reading', async () => {
    let produced = 0;
    const line = Buffer.from(`${JSON.stringify({ result: { text: 'x'.repeat(10_000) } })}\n`);
    const TOTAL = 5000;
    const open = await serve(
      () =>
        new Response(
          new ReadableStream<Uint8Array>({
            pull(controller) {
              if (produced++ < TOTAL) controller.enqueue(line);
              else controller.close();
            },
          }),
        ),
      { answerBytesMax: 100_000 },
    );
    const client = open();
    await client.opened;
    client.socket.pause();
    // Writes continue until the OS socket buffers fill up, then stall.
    let previous = -1;
    await expect
      .poll(
        () => {
          const hasStalled = produced === previous;
          previous = produced;
          return hasStalled;
        },
        { interval: 500, timeout: 30_000 },
      )
      .toBe(true);
    expect(produced).toBeLessThan(TOTAL);
    client.socket.resume();
    await expect.poll(() => client.messages.length, { timeout: 30_000 }).toBe(TOTAL);
  });

  it('closes a socket that does not respond to pings', async () => {
    const open = await serve(hangUntilAborted, { pingIntervalMs: 50 });
    const alive = open();
    const dead = open();
    await Promise.all([alive.opened, dead.opened]);
    dead.socket.pause();
    await expect.poll(() => sockets.size).toBe(1);
    expect(alive.closeEvent).toBeUndefined();
  });

  it('sends a close reason on shutdown and terminates unresponsive clients', async () => {
    const open = await serve(hangUntilAborted, { closeGraceMs: 100 });
    const responsive = open();
    const unresponsive = open();
    await Promise.all([responsive.opened, unresponsive.opened]);
    unresponsive.socket.pause();
    await sockets.close();
    await expect.poll(() => sockets.size).toBe(0);
    await expect.poll(() => responsive.closeEvent).toEqual({ code: 1001, reason: 'server is shutting down' });
    const late = open();
    await late.opened;
    expect(late.rejectedStatus).toBe(503);
  });

  it('closes the socket with 1011 when the gateway fails', async () => {
    const open = await serve(() => Promise.reject(new Error('bug')), {});
    const client = open();
    await expect.poll(() => client.closeEvent?.code).toBe(1011);
    expect(bugs.splice(0)).toMatchObject([{ message: 'bug' }]);
  });

  it('has a default for every limit', () => {
    for (const limit of Object.values(WEB_SOCKET_DEFAULTS)) expect(limit).toBeGreaterThan(0);
  });
});
