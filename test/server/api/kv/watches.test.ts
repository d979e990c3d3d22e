import { setImmediate } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { rosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { StreamMethod } from '../../../../lib/grpc/call/service.ts';
import type { KvCall } from '../../../../server/api/kv/kv-call.ts';
import { formatJsonLine, formatServerSentEvent } from '../../../../server/api/kv/watch-lines.ts';
import { WatchResponder, type WatchTimings } from '../../../../server/api/kv/watch-responder.ts';
import { TestMember } from '../security/member.ts';
import { LineStream, send } from './http-requests.ts';

let member: TestMember;
const readers: { disconnect(): void }[] = [];
beforeAll(async () => {
  member = await TestMember.start();
});
afterEach(() => {
  for (const reader of readers.splice(0)) reader.disconnect();
});
afterAll(() => member.stop());

function watch(path: string, headers: Record<string, string> = {}): LineStream {
  const lines = new LineStream(member.url, path, headers);
  readers.push(lines);
  return lines;
}

class SocketStream {
  readonly messages: Record<string, unknown>[] = [];
  closeCode: number | undefined;
  readonly #socket: WebSocket;

  constructor(path: string, headers: Record<string, string> = {}) {
    this.#socket = new WebSocket(`${member.url.replace('http', 'ws')}${path}`, { headers });
    this.#socket.on('message', (data: Buffer) =>
      this.messages.push(JSON.parse(data.toString()) as Record<string, unknown>),
    );
    this.#socket.on('error', () => {});
    this.#socket.on('close', (code) => {
      this.closeCode = code;
    });
    readers.push(this);
  }

  disconnect(): void {
    this.#socket.terminate();
  }
}

const put = async (key: string, value = 'x') =>
  (await send(member.url, `/kv/${key}`, { method: 'PUT', body: value })).json.revision as number;
const countOpenWatches = async () =>
  /^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec((await send(member.url, '/metrics')).text)?.[1];

describe('GET ?watch', () => {
  it('sends each revision as one NDJSON line, starting now or at a given revision', async () => {
    const live = watch('/kv/n/?watch&prefix&prev');
    await expect.poll(() => live.messages).toHaveLength(1);
    const first = await put('n/a', '1');
    await put('other');
    await put('n/b', '2');
    await send(member.url, '/kv/n/?prefix', { method: 'DELETE' });
    await expect.poll(() => live.messages).toHaveLength(4);
    expect({ status: live.status, type: live.type }).toEqual({ status: 200, type: 'application/x-ndjson' });
    const [a, b] = [
      { key: 'n/a', modRevision: first },
      { key: 'n/b', modRevision: first + 2 },
    ];
    expect(live.messages).toMatchObject([
      { type: 'watching', revision: first - 1, from: first },
      { type: 'events', revision: first, events: [{ type: 'put', ...a, value: '1' }] },
      { type: 'events', revision: first + 2, events: [{ type: 'put', ...b }] },
      {
        type: 'events',
        revision: first + 3,
        events: [
          { type: 'delete', key: 'n/a', modRevision: first + 3, prev: { value: '1' } },
          { type: 'delete', key: 'n/b', prev: { value: '2' } },
        ],
      },
    ]);
    const past = watch(`/kv/n/b?watch&rev=${first + 3}`);
    await expect.poll(() => past.messages).toHaveLength(2);
    expect(past.messages[1]).toMatchObject({ revision: first + 3, events: [{ type: 'delete', key: 'n/b' }] });
    live.disconnect();
    past.disconnect();
    await expect.poll(countOpenWatches).toBe('0');
  });

  it('uses revisions as Server-Sent Event IDs and resumes after Last-Event-ID', async () => {
    const first = await put('s/a', '1');
    await put('s/a', '2');
    const headers = { Accept: 'text/event-stream', 'Last-Event-ID': String(first) };
    const sse = watch('/kv/s/a?watch&rev=1', headers);
    await expect.poll(() => sse.lines.filter((line) => line === '')).toHaveLength(2);
    expect(sse.type).toBe('text/event-stream');
    expect(sse.lines.filter((line) => !line.startsWith('data'))).toEqual([
      'retry: 1000',
      'event: watching',
      `id: ${first}`,
      '',
      `id: ${first + 1}`,
      '',
    ]);
    const data = sse.lines
      .filter((line) => line.startsWith('data: '))
      .map((line) => JSON.parse(line.slice(6)) as object);
    expect(data[1]).toMatchObject({ revision: first + 1, events: [{ value: '2' }] });
    expect((await send(member.url, '/kv/s/a?watch', { headers: { 'Last-Event-ID': 'x' } })).status).toBe(400);
  });

  it('sends each revision as one WebSocket message and rejects a WebSocket without ?watch', async () => {
    const first = await put('w/a', '1');
    const socket = new SocketStream(`/kv/w/?watch&prefix&rev=${first}`);
    await expect.poll(() => socket.messages).toHaveLength(2);
    await put('w/b', '2');
    await expect.poll(() => socket.messages).toHaveLength(3);
    expect(socket.messages).toMatchObject([{ type: 'watching' }, { revision: first }, { revision: first + 1 }]);
    const other = new SocketStream('/kv/w/a');
    await expect.poll(() => other.closeCode).toBe(1000);
    expect(other.messages).toMatchObject([{ code: 'BadParameter' }]);
    socket.disconnect();
    await expect.poll(countOpenWatches).toBe('0');
  });

  it('reports the compact revision when the start revision is compacted, in each format', async () => {
    const first = await put('z/a', '1');
    await put('z/a', '2');
    const compactRevision = await put('z/a', '3');
    await member.ok('/etcdserverpb.KV/Compact', { revision: compactRevision });
    const lines = watch(`/kv/z/a?watch&rev=${first}`);
    const socket = new SocketStream(`/kv/z/a?watch&rev=${first}`);
    const sse = watch(`/kv/z/a?watch&rev=${first}`, { Accept: 'text/event-stream' });
    await expect.poll(() => lines.ended && sse.ended && socket.closeCode).toBe(1000);
    for (const messages of [lines.messages, socket.messages]) {
      expect(messages).toMatchObject([
        { type: 'watching', from: first },
        { type: 'compacted', compactRevision },
      ]);
    }
    // A browser reconnects with this ID and receives the remaining events.
    expect(sse.lines).toContain(`id: ${compactRevision - 1}`);
    const next = watch('/kv/z/a?watch', { 'Last-Event-ID': String(compactRevision - 1) });
    await expect.poll(() => next.messages).toHaveLength(2);
    expect(next.messages[1]).toMatchObject({ events: [{ value: '3' }] });
  });

  it('delivers every event to a temporarily stalled client without delaying other clients', async () => {
    const slow = watch('/kv/slow/?watch&prefix');
    const fast = watch('/kv/slow/?watch&prefix');
    await expect.poll(() => [slow, fast].map(({ messages }) => messages.length)).toEqual([1, 1]);
    const response = await slow.response;
    response.pause();
    const value = 'x'.repeat(100_000);
    const revisions: number[] = [];
    for (let i = 0; i < 150; i++) revisions.push(await put(`slow/${i % 3}`, value));
    const listRevisions = (lines: LineStream) => lines.messages.slice(1).map(({ revision }) => revision);
    await expect.poll(() => listRevisions(fast)).toEqual(revisions);
    expect(listRevisions(slow).length).toBeLessThan(150);
    response.resume();
    await expect.poll(() => listRevisions(slow).length).toBe(150);
    expect(listRevisions(slow)).toEqual(revisions);
  });

  it('notifies clients that the member is stopping', async () => {
    const stopping = await TestMember.start();
    const lines = new LineStream(stopping.url, '/kv/a?watch');
    await expect.poll(() => lines.messages).toHaveLength(1);
    await stopping.stop();
    await expect.poll(() => lines.ended).toBe(true);
    expect(lines.messages[1]).toMatchObject({ type: 'failed', code: 'Stopped', hint: expect.any(String) });
  });
});

/** Wraps the watch response under test with a fake call and a fake Watch RPC that record its behavior. */
class WatchHarness {
  readonly requests: m.WatchRequest[] = [];
  cancelled = 0;
  disconnectCount = 0;
  endCount = 0;
  response: Response | undefined;
  rejection: Error | undefined;
  readonly answer: WatchResponder;

  constructor(times: Partial<WatchTimings>, { start = 0, sse = false } = {}) {
    this.answer = new WatchResponder({
      call: { onCancel: () => {}, finish: () => {} } as unknown as KvCall,
      create: { ...createDefaultMessage(m.WatchCreateRequest), key: 'k', start_revision: start },
      authors: () => ({}),
      format: sse ? formatServerSentEvent : formatJsonLine,
      contentType: 'x',
      timings: { keepAliveMs: 1e6, stallMs: 1e6, cutMs: 1e6, ...times },
      compactRevision: () => -1,
      cut: () => this.disconnectCount++,
      settle: {
        resolve: (response) => {
          this.response = response;
        },
        reject: (error) => {
          this.rejection = error;
        },
      },
      onFinished: () => this.endCount++,
    });
    const handler = {
      halfClose: () => {},
      cancel: () => this.cancelled++,
      message: (r: m.WatchRequest) => this.requests.push(r),
    };
    this.answer.begin({ open: () => handler } as unknown as StreamMethod<m.WatchRequest, m.WatchResponse>);
  }

  send(parts: Partial<m.WatchResponse>, revision = 5): boolean {
    const header = { ...createDefaultMessage(m.ResponseHeader), revision };
    return this.answer.send({ ...createDefaultMessage(m.WatchResponse), header, ...parts });
  }

  createEvent(revision: number, key: string, bytes = 0): m.Event {
    const kv = {
      ...createDefaultMessage(m.KeyValue),
      key,
      mod_revision: revision,
      value: new Uint8Array(bytes).fill(120),
    };
    return { type: 0, kv, prev_kv: undefined };
  }
}

function useFakeTimeouts(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
}

describe('WatchResponder', () => {
  it('splits a response into one message per revision', async () => {
    const harness = new WatchHarness({});
    harness.send({ created: true });
    harness.send({ events: [harness.createEvent(6, 'a'), harness.createEvent(6, 'b'), harness.createEvent(7, 'a')] });
    harness.answer.stop(rosterError('Stopped'));
    const lines = (await harness.response!.text()).trim().split('\n');
    const messages = lines.map((line) => JSON.parse(line) as { revision: number; events?: unknown[] });
    expect(messages.map(({ revision, events }) => [revision, events?.length])).toEqual([
      [5, undefined],
      [6, 2],
      [7, 1],
      [undefined, undefined],
    ]);
    expect({ cancelled: harness.cancelled, over: harness.endCount }).toEqual({ cancelled: 1, over: 1 });
  });

  it('rejects with the error named in the cancel reason', () => {
    const harness = new WatchHarness({});
    const cancel_reason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    harness.send({ created: true, canceled: true, cancel_reason });
    expect([harness.response, harness.rejection]).toMatchObject([undefined, { code: 'PermissionDenied' }]);
    expect({ cancelled: harness.cancelled, over: harness.endCount }).toEqual({ cancelled: 1, over: 1 });
  });

  it('requests progress and sends keep-alive comments while there are no events', async () => {
    const harness = new WatchHarness({ keepAliveMs: 20 }, { start: 9, sse: true });
    harness.send({ created: true });
    await expect.poll(() => harness.requests.length).toBeGreaterThan(2);
    expect(harness.requests[1]).toMatchObject({ progress_request: {} });
    harness.send({}, 8);
    harness.answer.end();
    const text = await harness.response!.text();
    // A watch that starts at a future revision counts as caught up to the revision before its start.
    expect(text).toContain('event: watching\nid: 8\n');
    expect(text).toContain(': keep-alive\n\n');
    expect(text).toContain('event: progress\nid: 8\n');
    expect(text).toContain('event: failed\n');
    // The RPC ended the watch, so there is nothing to cancel.
    expect(harness.cancelled).toBe(0);
  });

  it('bounds its buffer and disconnects a stalled client after sending the reason', async () => {
    const harness = new WatchHarness({ stallMs: 30, cutMs: 30 });
    expect(harness.send({ created: true })).toBe(true);
    let accepted = 0;
    while (harness.send({ events: [harness.createEvent(6 + accepted, 'k', 100_000)] })) accepted++;
    expect(accepted).toBeGreaterThan(5);
    expect(accepted).toBeLessThan(12);
    await expect.poll(() => harness.disconnectCount).toBe(1);
    expect(harness.cancelled).toBe(1);
    const lines = (await harness.response!.text()).trim().split('\n');
    expect(JSON.parse(lines.at(-1)!)).toMatchObject({
      type: 'failed',
      error: expect.stringContaining('has not read any data'),
    });
    expect(lines.length).toBe(accepted + 3);
  });

  it('keeps the connection open if the client reads the reason in time', async () => {
    useFakeTimeouts();
    const harness = new WatchHarness({ stallMs: 30, cutMs: 300 });
    harness.send({ created: true });
    while (harness.send({ events: [harness.createEvent(6, 'k', 300_000)] }));
    vi.advanceTimersByTime(30 + 299);
    expect(harness.endCount).toBe(1);
    expect((await harness.response!.text()).trim().split('\n').at(-1)).toContain('has not read any data');
    vi.runAllTimers();
    expect(harness.disconnectCount).toBe(0);
  });

  it('keeps the watch when the client resumes reading in time', async () => {
    useFakeTimeouts();
    const harness = new WatchHarness({ stallMs: 200 });
    harness.send({ created: true });
    while (harness.send({ events: [harness.createEvent(6, 'k', 300_000)] }));
    let drained = 0;
    harness.answer.onDrain = () => drained++;
    vi.advanceTimersByTime(199);
    const reader = harness.response!.body!.getReader();
    for (let i = 0; i < 4; i++) await reader.read();
    await setImmediate();
    expect(drained).toBe(1);
    vi.runAllTimers();
    expect({ cuts: harness.disconnectCount, over: harness.endCount }).toEqual({ cuts: 0, over: 0 });
    await reader.cancel();
    expect({ cancelled: harness.cancelled, over: harness.endCount }).toEqual({ cancelled: 1, over: 1 });
  });
});
