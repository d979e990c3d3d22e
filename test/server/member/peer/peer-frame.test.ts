import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import {
  Chunk,
  ChunkRequest,
  Forward,
  ForwardReply,
  LeaderQuery,
  LeaderQueryResponse,
  PeerMessage,
} from '../../../../core/node/peer-message.ts';
import { RaftMessageType } from '../../../../core/raft/messages.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { decodeFrame, encodeFrame, isUrgent } from '../../../../server/member/peer/peer-frame.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { append, chunk, heartbeat, raftMessage } from './harness.ts';

describe('frames', () => {
  it('can be concatenated into one frame that contains all their messages', () => {
    const messages = [heartbeat(1n, 2n, 7), append(1n, 2n, 5, 300), chunk(1n, 2n, 9n)];
    const decoded = decodeFrame(Buffer.concat(messages.map(encodeFrame)), 3);
    expect(decoded.map((message) => Buffer.from(encodeFrame(message)))).toEqual(
      messages.map((message) => Buffer.from(encodeFrame(message))),
    );
    expect(decoded[1]!.raft!.entries[0]!.data.length).toBe(300);
  });

  it('are rejected at the first message over the limit, before the rest is read', () => {
    const frame = Buffer.concat([
      encodeFrame(heartbeat(1n, 2n)),
      encodeFrame(heartbeat(1n, 2n)),
      Buffer.from([0x0a, 0x7f]),
    ]);
    expect(() => decodeFrame(frame, 2)).toThrow('frame contains more than 2 messages');
    expect(() => decodeFrame(frame, 3)).toThrow(/length exceeds the message size/);
    expect(decodeFrame(frame.subarray(0, -2), 2)).toHaveLength(2);
  });

  it('may contain unknown fields from later versions', () => {
    const unknown = Buffer.from([0x12, 0x01, 0x00]);
    const frame = Buffer.concat([unknown, encodeFrame(heartbeat(1n, 2n)), unknown]);
    expect(decodeFrame(frame, 1)).toHaveLength(1);
  });

  it('throw only RosterError when invalid', async () => {
    const damaged = fc
      .tuple(fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 6 }), fc.nat())
      .map(([changes, cut]) => {
        const frame = Buffer.concat([heartbeat(1n, 2n, 3), append(1n, 2n, 4, 20), chunk(1n, 2n, 1n)].map(encodeFrame));
        for (const [at, value] of changes) frame[at % frame.length] = value;
        return frame.subarray(0, frame.length - (cut % 4));
      });
    let rejected = 0;
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 200 }), damaged), (frame) => {
        try {
          decodeFrame(frame, 10);
        } catch (error) {
          expect(error).toBeInstanceOf(RosterError);
          rejected++;
        }
      }),
      { numRuns: scaleRuns(2000) },
    );
    expect(rejected).toBeGreaterThan(scaleRuns(400));
  });
});

describe('urgent messages', () => {
  it('include queries, replies and all Raft messages except APPEND, but never messages that carry data', () => {
    const urgent = Object.keys(RaftMessageType.values).filter((type) =>
      isUrgent(raftMessage(type as keyof typeof RaftMessageType.values, 1n, 2n)),
    );
    expect(urgent).toEqual(Object.keys(RaftMessageType.values).filter((type) => type !== 'APPEND'));
    const parts: [Partial<PeerMessage>, boolean][] = [
      [{ forward: createDefaultMessage(Forward) }, false],
      [{ chunk: createDefaultMessage(Chunk) }, false],
      [{ forward_reply: createDefaultMessage(ForwardReply) }, true],
      [{ ask: createDefaultMessage(LeaderQuery) }, true],
      [{ answer: createDefaultMessage(LeaderQueryResponse) }, true],
      [{ chunk_request: createDefaultMessage(ChunkRequest) }, true],
    ];
    for (const [part, expected] of parts)
      expect(isUrgent({ ...createDefaultMessage(PeerMessage), ...part })).toBe(expected);
  });
});
