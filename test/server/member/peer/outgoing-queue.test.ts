import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { resolvePeerLimits } from '../../../../server/member/peer/limits.ts';
import { OutgoingQueue } from '../../../../server/member/peer/outgoing-queue.ts';

const item = (fillByte: number, length = 2): Uint8Array => new Uint8Array(length).fill(fillByte);

function createQueue(overrides: Parameters<typeof resolvePeerLimits>[0]): OutgoingQueue {
  return new OutgoingQueue(resolvePeerLimits(overrides));
}

describe('OutgoingQueue', () => {
  it('sends urgent messages first and otherwise preserves order', () => {
    const outgoing = createQueue({});
    outgoing.push(item(1));
    outgoing.push(item(2));
    outgoing.pushUrgent(item(8));
    outgoing.pushUrgent(item(9));
    expect(outgoing.takeFrame()).toEqual({ bytes: Buffer.from([8, 8, 9, 9, 1, 1, 2, 2]), messages: 4 });
    expect(outgoing.takeFrame()).toBeUndefined();
  });

  it('drops the oldest urgent message when a new one exceeds the limit', () => {
    const outgoing = createQueue({ urgentMessagesMax: 3 });
    expect([1, 2, 3].map((mark) => outgoing.pushUrgent(item(mark, 1)))).toEqual([true, true, true]);
    expect(outgoing.pushUrgent(item(4, 1))).toBe(false);
    expect(outgoing.takeFrame()?.bytes).toEqual(Buffer.from([2, 3, 4]));
  });

  it('rejects messages once the backlog reaches its count limit', () => {
    const outgoing = createQueue({ backlogMessagesMax: 3 });
    expect([1, 2, 3, 4].map((mark) => outgoing.push(item(mark, 1)))).toEqual([true, true, true, false]);
    expect(outgoing.takeFrame()?.bytes).toEqual(Buffer.from([1, 2, 3]));
    expect(outgoing.push(item(5))).toBe(true);
  });

  it("rejects messages beyond the backlog's byte limit, but accepts any message into an empty backlog", () => {
    const outgoing = createQueue({ backlogBytesMax: 10 });
    expect([outgoing.push(item(1, 10)), outgoing.push(item(2, 1))]).toEqual([true, false]);
    outgoing.takeFrame();
    expect([outgoing.push(item(1, 11)), outgoing.push(item(2, 1))]).toEqual([true, false]);
    expect(outgoing.bytes).toBe(11);
  });

  it('keeps frames within their limits, but includes at least one message per frame', () => {
    const byteLimited = createQueue({ frameBytesTarget: 10 });
    for (const length of [5, 5, 1, 11, 1]) byteLimited.push(item(7, length));
    const lengths = () => [1, 2, 3].map(() => byteLimited.takeFrame()?.bytes.length);
    expect(lengths()).toEqual([10, 1, 11]);
    expect(lengths()).toEqual([1, undefined, undefined]);
    const countLimited = createQueue({ frameMessagesMax: 2 });
    for (let i = 0; i < 3; i++) countLimited.push(item(7));
    expect([countLimited.takeFrame()?.messages, countLimited.takeFrame()?.messages]).toEqual([2, 1]);
  });

  it('behaves like two plain lists under random operations', async () => {
    const limits = {
      urgentMessagesMax: 4,
      backlogMessagesMax: 6,
      backlogBytesMax: 40,
      frameBytesTarget: 30,
      frameMessagesMax: 5,
    };
    const step = fc.oneof(
      fc.record({ kind: fc.constantFrom('push', 'urgent'), length: fc.integer({ min: 1, max: 35 }) }),
      fc.record({ kind: fc.constantFrom('take', 'clear', 'clearBacklog'), length: fc.constant(0) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const outgoing = createQueue(limits);
        let urgent: Uint8Array[] = [];
        let backlog: Uint8Array[] = [];
        const size = (list: readonly Uint8Array[]) => list.reduce((sum, { length }) => sum + length, 0);
        let mark = 0;
        for (const { kind, length } of steps) {
          const next = item(mark++ % 251, length);
          if (kind === 'urgent') {
            expect(outgoing.pushUrgent(next)).toBe(urgent.length < 4);
            urgent = [...urgent, next].slice(-4);
          } else if (kind === 'push') {
            const isAccepted = backlog.length < 6 && (backlog.length === 0 || size(backlog) + length <= 40);
            expect(outgoing.push(next)).toBe(isAccepted);
            if (isAccepted) backlog = [...backlog, next];
          } else if (kind === 'clear') {
            expect(outgoing.clear()).toBe(urgent.length + backlog.length);
            [urgent, backlog] = [[], []];
          } else if (kind === 'clearBacklog') {
            expect(outgoing.clearBacklog()).toBe(backlog.length);
            backlog = [];
          } else {
            const all = [...urgent, ...backlog];
            let count = Math.min(all.length, 5);
            while (count > 1 && size(all.slice(0, count)) > 30) count--;
            const frame = outgoing.takeFrame();
            expect(frame?.messages ?? 0).toBe(count);
            expect(Buffer.from(frame?.bytes ?? [])).toEqual(Buffer.concat(all.slice(0, count)));
            backlog = backlog.slice(Math.max(0, count - urgent.length));
            urgent = urgent.slice(count);
          }
          expect({ oneCount: outgoing.length, bytes: outgoing.bytes }).toEqual({
            oneCount: urgent.length + backlog.length,
            bytes: size(urgent) + size(backlog),
          });
        }
      }),
    );
  });

  it('returns 10,000 messages in order', () => {
    const outgoing = createQueue({ backlogMessagesMax: 10_000, frameMessagesMax: 7 });
    for (let i = 0; i < 10_000; i++) outgoing.push(Uint8Array.of(i & 0xff, i >> 8));
    const seen: number[] = [];
    for (let frame = outgoing.takeFrame(); frame !== undefined; frame = outgoing.takeFrame()) {
      for (let i = 0; i < frame.bytes.length; i += 2) seen.push(frame.bytes[i]! + frame.bytes[i + 1]! * 256);
    }
    expect(seen).toEqual(Array.from({ length: 10_000 }, (_, i) => i));
  });
});
