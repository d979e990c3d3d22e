import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { decodePairHead } from '../../../core/mvcc/pairs.ts';
import { toByteString } from '../../../core/util/bytes.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { KeyValue } from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';

const revision = fc.maxSafeNat();
const pair = fc.record({
  key: fc.uint8Array({ maxLength: 300 }).map((bytes) => toByteString(bytes)),
  create_revision: revision,
  mod_revision: revision,
  version: revision,
  value: fc.uint8Array({ maxLength: 300 }),
  lease: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
});

function decodeHead(bytes: Uint8Array): ReturnType<typeof decodePairHead> {
  const { key, create_revision, mod_revision, version, lease } = decode(KeyValue, bytes);
  return { key, created: create_revision, modified: mod_revision, version, lease };
}

function tryRead<T>(read: () => T): T | 'refused' {
  try {
    return read();
  } catch (error) {
    if (error instanceof RosterError) return 'refused';
    throw error;
  }
}

describe('the head of a stored key-value pair', () => {
  it('matches the fields of the fully decoded pair', async () => {
    await fc.assert(
      fc.property(pair, (stored) => {
        const bytes = encode(KeyValue, stored);
        expect(decodePairHead(bytes)).toEqual(decodeHead(bytes));
      }),
    );
  });

  it('is rejected if and only if the full decode fails', async () => {
    await fc.assert(
      fc.property(pair, fc.nat(700), fc.nat(255), fc.nat(700), (stored, at, byte, length) => {
        const bytes = encode(KeyValue, stored).slice(0, length);
        if (at < bytes.length) bytes[at] = byte;
        expect(tryRead(() => decodePairHead(bytes))).toEqual(tryRead(() => decodeHead(bytes)));
      }),
      { numRuns: scaleRuns(500) },
    );
  });
});
