import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { rosterError } from '../../../core/errors.ts';
import { Http2ErrorCode, Setting } from '../../../lib/grpc/http2/frames.ts';
import { addLengthPrefix, buildCallStart, createHarness, PUT, put, putRequest, putResponse, WATCH } from './harness.ts';
import { data, destroyClients, rst, settings, settle } from './http2/support.ts';

/** Tests calls that end early, either through client cancellation or at their deadline. */

afterEach(destroyClients);

describe('cancellation', () => {
  it('notifies the handler once on a stream reset or a lost connection', async () => {
    const r = await createHarness();
    await r.client.send(put(1), buildCallStart(3, WATCH), put(5), buildCallStart(7, WATCH));
    const notifications: string[] = [];
    for (const [i, { call }] of [...r.unary, ...r.streams].entries()) {
      call.onCancel(() => notifications.push(`first ${i}`));
      call.onCancel(() => notifications.push(`second ${i}`));
    }
    await r.client.send(rst(1), rst(3));
    expect(notifications).toEqual(['first 0', 'second 0', 'first 2', 'second 2']);
    expect(r.unary.map((seen) => seen.call.cancelled)).toEqual([true, false]);
    r.client.socket.destroy();
    await settle();
    expect(notifications.slice(4)).toEqual(['first 1', 'second 1', 'first 3', 'second 3']);
    expect(r.streams.map((seen) => seen.cancels)).toEqual([1, 1]);
    let late = 0;
    r.unary[0]!.call.onCancel(() => late++);
    expect(late).toBe(1);
    r.unary[0]!.done(putResponse(1)); // too late, and harmless
    r.streams[0]!.responder.send({ count: 1 });
    r.streams[0]!.responder.end(rosterError('NoLeader'));
    expect(r.bugs).toEqual([]);
  });

  it('does not fire after a call has ended', async () => {
    const r = await createHarness();
    await r.client.send(put(1), buildCallStart(3, WATCH));
    let cancels = 0;
    r.unary[0]!.call.onCancel(() => cancels++);
    r.streams[0]!.call.onCancel(() => cancels++);
    r.unary[0]!.done(putResponse(1));
    r.streams[0]!.responder.end();
    await r.client.send(rst(1), rst(3, Http2ErrorCode.CANCEL));
    r.client.socket.destroy();
    await settle();
    expect(cancels).toBe(0);
    expect(r.streams[0]!.cancels).toBe(0);
  });

  it('does not fire if the stream is reset while the response is blocked by flow control', async () => {
    const r = await createHarness();
    await r.client.send(settings([[Setting.INITIAL_WINDOW_SIZE, 0]]), put(1));
    let cancels = 0;
    r.unary[0]!.call.onCancel(() => cancels++);
    r.unary[0]!.done(putResponse(1));
    await r.client.send(rst(1));
    expect(cancels).toBe(0);
    expect(r.client.connection.queuedBytes).toBe(0);
  });
});

describe('deadlines', () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  it('end the call with DEADLINE_EXCEEDED and cancel the handler', async () => {
    const r = await createHarness();
    await r.client.send(put(1, 'k', [['grpc-timeout', '100m']]), buildCallStart(3, WATCH, [['grpc-timeout', '200m']]));
    let cancels = 0;
    r.unary[0]!.call.onCancel(() => cancels++);
    vi.advanceTimersByTime(99);
    await settle();
    expect(r.status(1)).toBeUndefined();
    vi.advanceTimersByTime(42);
    await settle();
    expect(r.status(1)).toBe('4 context deadline exceeded');
    expect({ cancels, cancelled: r.unary[0]!.call.cancelled }).toEqual({ cancels: 1, cancelled: true });
    r.unary[0]!.done(putResponse(1));
    r.streams[0]!.responder.send({ count: 1 });
    vi.advanceTimersByTime(100);
    await settle();
    expect(r.status(3)).toBe('4 context deadline exceeded');
    expect(r.messages(3)).toHaveLength(1);
    expect(r.streams[0]!.cancels).toBe(1);
    expect(r.client.headers(1)).toHaveLength(1);
  });

  it('apply while the request is incomplete', async () => {
    const r = await createHarness();
    await r.client.send(
      buildCallStart(1, PUT, [['grpc-timeout', '1S']]),
      data(1, addLengthPrefix(putRequest('k')).subarray(0, 6)),
    );
    vi.advanceTimersByTime(1_100);
    await settle();
    expect(r.status(1)).toBe('4 context deadline exceeded');
    expect(r.client.resets).toEqual(['1 NO_ERROR']);
  });

  it('are cleared when the call completes in time', async () => {
    const r = await createHarness();
    r.onUnary = ({ done }) => done(putResponse(1));
    await r.client.send(put(1, 'k', [['grpc-timeout', '50m']]));
    await r.client.send(put(3, 'k', [['grpc-timeout', '1H']]));
    vi.advanceTimersByTime(10_000);
    expect(vi.getTimerCount()).toBe(1); // the timer of the connection; a remaining deadline would need another one
    await settle();
    expect(r.client.headers(1)).toHaveLength(2);
    expect(r.status(1)).toBe('0');
  });

  it('expire immediately at 0, and are rejected when malformed', async () => {
    const r = await createHarness();
    const cases: [string, string, string][] = [
      ['0m', '200', '4 context deadline exceeded'],
      ['S', '400', '13 malformed grpc-timeout: transport: timeout string is too short: "S"'],
      ['123456789S', '400', '13 malformed grpc-timeout: transport: timeout string is too long: "123456789S"'],
      ['1x', '400', '13 malformed grpc-timeout: transport: timeout unit is not recognized: "1x"'],
      ['1.5S', '400', '13 malformed grpc-timeout: strconv.ParseUint: parsing "1.5": invalid syntax'],
      ['-1S', '400', '13 malformed grpc-timeout: strconv.ParseUint: parsing "-1": invalid syntax'],
    ];
    let id = 1;
    for (const [timeout, status, message] of cases) {
      await r.client.send(put(id, 'k', [['grpc-timeout', timeout]]));
      expect({ clientStatusId: r.client.status(id), rStatusId: r.status(id) }, timeout).toEqual({
        clientStatusId: status,
        rStatusId: message,
      });
      id += 2;
    }
    expect(r.unary).toEqual([]);
  });
});
