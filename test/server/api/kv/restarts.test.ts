import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { byTier, readEnvInteger, scaleRuns } from '../../../support/tier.ts';
import { send } from './http-requests.ts';

/**
 * Runs NDJSON, Server-Sent Events and WebSocket watches while the server is stopped once and killed once. Each watch
 * must resume where it left off and receive every change exactly once, complete and in order. Set
 * ROSTER_KV_WATCHES=1000 for a full-size run.
 */

const WATCHES = readEnvInteger('ROSTER_KV_WATCHES', scaleRuns(30));
const RETRY_MS = 50;
/** Number of writes in each phase: before, between and after the two restarts. */
const WRITES_PER_PHASE = 15;
const TIMEOUT_MS = byTier({ ci: 120_000, soak: 900_000 });

let server: RunningRoster;
beforeAll(async () => {
  server = await startRoster();
});
afterAll(() => server.stop());

interface Message {
  type?: string;
  revision: number;
  from?: number;
  events?: object[];
}

/** A client that reconnects until it is closed. */
abstract class Watcher {
  /** Received revisions, each with its events as JSON. */
  readonly seen: [number, string][] = [];
  /** The first revision that the server promised to send. */
  from: number | undefined;
  connections = 0;
  closed = false;
  /** All events up to this revision have been received. */
  protected last: number | undefined;

  abstract connect(): void;

  protected handleMessage(message: Message): void {
    if (message.type === 'watching') {
      this.from ??= message.from!;
      this.last ??= message.from! - 1;
      this.connections++;
    } else if (message.events !== undefined) this.seen.push([message.revision, JSON.stringify(message.events)]);
    // If the server sent revisions out of order, the next connection would request events again and the final
    // comparison would fail.
    if (message.type === 'events' || message.type === 'progress' || message.events !== undefined)
      this.last = message.revision;
  }

  protected reconnect(): void {
    if (!this.closed) setTimeout(() => this.connect(), RETRY_MS);
  }

  protected get path(): string {
    return `/kv/w/?watch&prefix${this.last === undefined ? '' : `&rev=${this.last + 1}`}`;
  }

  close(): void {
    this.closed = true;
  }
}

/** Base class for the two plain HTTP formats. */
abstract class HttpWatcher extends Watcher {
  #request: ClientRequest | undefined;

  protected open(path: string, headers: Record<string, string>, onLine: (text: string) => void): void {
    if (this.closed) return;
    const [host, port] = server.endpoint.split(':');
    let responded = false;
    const outgoing = request({ host, port, path, headers, agent: false }, (response: IncomingMessage) => {
      responded = true;
      let rest = '';
      response.setEncoding('utf8');
      response.on('data', (text: string) => {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        if (response.statusCode === 200) for (const each of lines) onLine(each);
      });
      response.on('error', () => {});
      response.on('close', () => this.reconnect());
    });
    outgoing.on('error', () => {
      if (!responded) this.reconnect();
    });
    outgoing.end();
    this.#request = outgoing;
  }

  override close(): void {
    super.close();
    this.#request?.destroy();
  }
}

class NdjsonWatcher extends HttpWatcher {
  connect(): void {
    this.open(this.path, {}, (line) => this.handleMessage(JSON.parse(line) as Message));
  }
}

/**
 * Mimics a browser's EventSource: the URL never changes, a header carries the last event ID, and an empty line
 * terminates an event.
 */
class SseWatcher extends HttpWatcher {
  #lastEventId = '';

  connect(): void {
    let [event, id, data] = ['', '', ''];
    const headers = {
      Accept: 'text/event-stream',
      ...(this.#lastEventId === '' ? {} : { 'Last-Event-ID': this.#lastEventId }),
    };
    this.open('/kv/w/?watch&prefix', headers, (line) => {
      if (line.startsWith('event: ')) event = line.slice(7);
      else if (line.startsWith('id: ')) id = line.slice(4);
      else if (line.startsWith('data: ')) data = line.slice(6);
      else if (line === '' && data !== '') {
        if (id !== '') this.#lastEventId = id;
        this.handleMessage({ type: event === '' ? 'events' : event, ...(JSON.parse(data) as Message) });
        [event, id, data] = ['', '', ''];
      }
    });
  }
}

class SocketWatcher extends Watcher {
  #socket: WebSocket | undefined;

  connect(): void {
    if (this.closed) return;
    const socket = new WebSocket(`ws://${server.endpoint}${this.path}`);
    socket.on('message', (data: Buffer) => this.handleMessage(JSON.parse(data.toString()) as Message));
    socket.on('error', () => {});
    socket.on('close', () => this.reconnect());
    this.#socket = socket;
  }

  override close(): void {
    super.close();
    this.#socket?.terminate();
  }
}

const url = () => `http://${server.endpoint}`;

/**
 * Writes until `shouldStop` returns true, whether or not the server is running. Every fifth write deletes several keys
 * in one revision.
 */
async function write(shouldStop: () => boolean, onWritten: () => void): Promise<void> {
  for (let i = 0; !shouldStop(); i++) {
    const operation =
      i % 5 === 4 ? { path: '/kv/w/g/?prefix', method: 'DELETE' } : { path: `/kv/w/g/${i % 5}`, method: 'PUT' };
    const options = { method: operation.method, body: `value ${i}` };
    const response = await send(url(), operation.path, options).catch(() => undefined);
    if (response?.status === 200) onWritten();
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

it(
  `${WATCHES} watches receive every event exactly once across two restarts`,
  async () => {
    const watchers = Array.from({ length: WATCHES }, (_, i) => {
      if (i % 3 === 0) return new NdjsonWatcher();
      return i % 3 === 1 ? new SseWatcher() : new SocketWatcher();
    });
    let stopped = false;
    const countUnconnected = (connections: number) => () =>
      watchers.filter((watcher) => watcher.connections < connections).length;
    const pollOptions = { timeout: TIMEOUT_MS / 2, interval: 200 };
    try {
      for (const watcher of watchers) watcher.connect();
      await expect.poll(countUnconnected(1), pollOptions).toBe(0);
      let written = 0;
      const writing = write(
        () => stopped,
        () => written++,
      );
      const waitForMoreWrites = async () => {
        const target = written + WRITES_PER_PHASE;
        await expect.poll(() => written, pollOptions).toBeGreaterThan(target);
      };
      await waitForMoreWrites();
      expect(await server.terminate()).toBe(0);
      await server.start();
      await expect.poll(countUnconnected(2), pollOptions).toBe(0);
      await waitForMoreWrites();
      await server.kill();
      await server.start();
      await expect.poll(countUnconnected(3), pollOptions).toBe(0);
      await waitForMoreWrites();
      stopped = true;
      await writing;
      const end = (await send(url(), '/kv/w/end', { method: 'PUT', body: 'end' })).json.revision as number;
      await expect.poll(() => watchers.filter(({ seen }) => seen.at(-1)?.[0] !== end).length, pollOptions).toBe(0);

      const all = new NdjsonWatcher();
      watchers.push(all);
      all.from = 1;
      Object.assign(all, { last: 0 });
      all.connect();
      await expect.poll(() => all.seen.at(-1)?.[0], pollOptions).toBe(end);
      expect(all.seen.length).toBeGreaterThan(3 * WRITES_PER_PHASE);
      expect(all.seen.filter(([, events]) => (JSON.parse(events) as object[]).length > 1).length).toBeGreaterThan(2);
      for (const { seen, from } of watchers) expect(seen).toEqual(all.seen.filter(([revision]) => revision >= from!));
    } finally {
      stopped = true;
      for (const watcher of watchers) watcher.close();
    }
  },
  TIMEOUT_MS,
);
