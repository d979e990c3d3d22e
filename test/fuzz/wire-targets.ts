/** Fuzz targets for codecs: protobuf, JSON and peer frames. Decoders must return a value or throw a RosterError. */

import { RosterError } from '../../core/errors.ts';
import { PeerMessage } from '../../core/node/peer-message.ts';
import { checkTxn, TXN_DEPTH_MAX } from '../../core/rpc/validate.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { fromJson, toJson } from '../../core/wire/json.ts';
import { RequestOp, TxnRequest } from '../../core/wire/messages.ts';
import { JsonStreamSplitter } from '../../server/api/gateway/json-sequence.ts';
import { decodeFrame, encodeFrame, isUrgent } from '../../server/member/peer/peer-frame.ts';
import { type AnyType, allTypes } from '../core/wire/oracle.ts';
import type { InputGenerator } from './generator.ts';
import type { Target } from './runner.ts';

const LIMITS = { maxTxnOps: 128, depthMax: TXN_DEPTH_MAX };
const SEQUENCE_BYTES_MAX = 2000;
const MESSAGES_MAX = 20;

/** Returns the result of `run`, or undefined if it throws a RosterError. */
export function ignoreRosterError<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

export function assertThat(condition: boolean, message: string): void {
  if (!condition) throw new Error(message);
}

/** Wraps the encoded transaction `core` in `levels` outer transactions. */
function nestTxn(gen: InputGenerator, core: Uint8Array, levels: number): Uint8Array {
  let bytes = Buffer.from(core);
  for (let i = 0; i < levels; i++) {
    // Wrap in RequestOp.request_txn, then in TxnRequest.success or TxnRequest.failure.
    const op = Buffer.concat([Buffer.from([0x22]), encodeVarint(bytes.length), bytes]);
    bytes = Buffer.concat([Buffer.from([gen.oneIn(2) ? 0x12 : 0x1a]), encodeVarint(op.length), op]);
  }
  return bytes;
}

function encodeVarint(value: number): Buffer {
  const bytes: number[] = [];
  for (let rest = value; ; rest >>>= 7) {
    bytes.push(rest < 128 ? rest : (rest & 127) | 128);
    if (rest < 128) return Buffer.from(bytes);
  }
}

/** Checks that re-encoding the decoded message is stable. */
function checkProtobufRoundTrip(type: AnyType, bytes: Uint8Array): void {
  const message = ignoreRosterError(() => decode(type, bytes));
  if (message === undefined) return;
  const encoded = encode(type, message);
  assertThat(
    Buffer.from(encode(type, decode(type, encoded))).equals(encoded),
    `${type.name} changes when it is encoded`,
  );
  if (type === (TxnRequest as AnyType)) checkTxn(message as TxnRequest, LIMITS);
}

const protobufTarget: Target = {
  name: 'protobuf',
  executions: 6000,
  weight: 1,
  run(gen) {
    if (gen.oneIn(40)) {
      const core = encode(TxnRequest, gen.message(TxnRequest, 2));
      const bytes = nestTxn(gen, core, gen.int(300));
      return checkProtobufRoundTrip(TxnRequest as AnyType, gen.oneIn(2) ? bytes : gen.mutate(bytes));
    }
    const type = gen.oneIn(4) ? (gen.oneIn(2) ? TxnRequest : RequestOp) : gen.pick(allTypes);
    const valid = encode(type as AnyType, gen.message(type as AnyType));
    if (gen.oneIn(8)) {
      assertThat(
        ignoreRosterError(() => decode(type as AnyType, valid)) !== undefined,
        `${type.name} rejects its own encoding`,
      );
      return checkProtobufRoundTrip(type as AnyType, valid);
    }
    if (gen.oneIn(16)) return checkProtobufRoundTrip(type as AnyType, gen.bytes(100));
    const other = gen.pick(allTypes);
    checkProtobufRoundTrip(type as AnyType, gen.mutate(valid, encode(other, gen.message(other, 1))));
  },
};

function checkJsonRoundTrip(type: AnyType, text: string): void {
  const message = ignoreRosterError(() => fromJson(type, text));
  if (message === undefined) return;
  const encoded = toJson(type, message);
  assertThat(toJson(type, fromJson(type, encoded)) === encoded, `${type.name} changes when it is written`);
}

const jsonTarget: Target = {
  name: 'json',
  executions: 4000,
  weight: 1,
  run(gen) {
    const type = gen.oneIn(4) ? (TxnRequest as AnyType) : gen.pick(allTypes);
    if (gen.oneIn(40)) {
      const levels = gen.int(400);
      return checkJsonRoundTrip(
        TxnRequest as AnyType,
        '{"success":[{"request_txn":'.repeat(levels) + (gen.oneIn(2) ? '{}' : '') + '}]}'.repeat(levels),
      );
    }
    if (gen.oneIn(100))
      return checkJsonRoundTrip(type, gen.pick(['[', '{"a":', '{"a":[', '"\\u']).repeat(gen.int(20_000)));
    const valid = toJson(type, gen.message(type));
    if (gen.oneIn(8)) {
      assertThat(
        ignoreRosterError(() => fromJson(type, valid)) !== undefined,
        `${type.name} rejects its own JSON: ${valid}`,
      );
      return checkJsonRoundTrip(type, valid);
    }
    const text = gen.mutateText(valid);
    if (gen.oneIn(4)) return checkJsonSequence(gen, text);
    checkJsonRoundTrip(type, text);
  },
};

/** Checks that the parser finds the same objects regardless of how the bytes are split. */
function checkJsonSequence(gen: InputGenerator, text: string): void {
  const bytes = Buffer.from(`${text}${gen.pick(['', ' ', '\n', '{}'])}${text}`);
  const parseInChunks = (nextSize: () => number): string[] => {
    const found: string[] = [];
    const parser = new JsonStreamSplitter(SEQUENCE_BYTES_MAX);
    ignoreRosterError(() => {
      for (let at = 0; at < bytes.length;) {
        const size = nextSize();
        for (const item of parser.push(bytes.subarray(at, at + size))) found.push(item);
        at += size;
      }
      parser.end();
    });
    return found;
  };
  assertThat(
    JSON.stringify(parseInChunks(() => bytes.length)) === JSON.stringify(parseInChunks(() => 1 + gen.int(7))),
    'the objects depend on how the bytes are split',
  );
}

const peerFrameTarget: Target = {
  name: 'peer-frames',
  executions: 3000,
  weight: 0.5,
  run(gen) {
    const frames = Array.from({ length: 1 + gen.int(4) }, () => encodeFrame(gen.message(PeerMessage)));
    const bytes = gen.oneIn(8) ? Buffer.concat(frames) : gen.mutate(Buffer.concat(frames));
    for (const message of ignoreRosterError(() => decodeFrame(bytes, MESSAGES_MAX)) ?? []) {
      isUrgent(message);
      encodeFrame(message);
    }
  },
};

export const wireTargets: readonly Target[] = [protobufTarget, jsonTarget, peerFrameTarget];
