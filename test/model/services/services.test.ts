import { isIP } from 'node:net';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { mergeRecords } from '../../../model/services/catalog.ts';
import { isInstanceAddress } from '../../../model/services/ip-address.ts';
import { type InstanceRecord, parseInstanceRecord } from '../../../model/services/layout.ts';
import { parseOverride, serializeOverride } from '../../../model/services/override.ts';
import { scaleRuns } from '../../support/tier.ts';
import { generateSingleMutations } from '../mutations.ts';

it('accepts the addresses that net.isIP accepts, except those with a zone', async () => {
  const piece = fc.constantFrom(...':|::|.|0|00|1|255|256|a|F|g|abcd|12345|1.2.3.4|%eth0| |\n|'.split('|'));
  const valid = fc.oneof(fc.ipV4(), fc.ipV4Extended(), fc.ipV6());
  const edited = fc
    .tuple(valid, fc.nat(45), fc.nat(5), piece)
    .map(([ip, at, length, inserted]) => ip.slice(0, at) + inserted + ip.slice(at + length));
  const joined = fc.array(piece).map((pieces) => pieces.join(''));
  await fc.assert(
    fc.property(
      fc.oneof(valid, edited, joined),
      (text) => isInstanceAddress(text) === (isIP(text) !== 0 && !text.includes('%')),
    ),
    { numRuns: scaleRuns(20_000) },
  );
});

it('accepts exactly the overrides that released agents apply', () => {
  const released = z.strictObject({
    state: z.enum(['draining', 'maintenance']).optional(),
    weight: z.int().min(0).max(65_535).optional(),
  });
  const readReleased = (text: string) => {
    try {
      return released.parse(JSON.parse(text));
    } catch {
      return undefined;
    }
  };
  for (const text of [
    ...generateSingleMutations('override'),
    '{"reason":"x"}',
    '{"weight":65535}',
    '{"weight":65536}',
    '[]',
  ]) {
    const override = parseOverride(text);
    expect(override instanceof InvalidRecord ? undefined : override, text).toEqual(readReleased(text));
  }
});

it('omits unknown fields when writing an override', () => {
  const override = { state: 'draining', reason: 'disk swap' } as const;
  expect([serializeOverride(override), serializeOverride({})]).toEqual(['{"state":"draining"}', undefined]);
});

it('merges by service and ID, and prefers the json layout in either order', () => {
  const read = (path: string, value: string) => parseInstanceRecord(path, value) as InstanceRecord;
  const address = read('web/a', '10.0.0.1:80');
  const json = read('web/a', '{"ip":"10.0.0.2","port":80}');
  const other = read('api/a', '10.0.0.3:80');
  expect(mergeRecords([address, json, other])).toEqual([json, other]);
  expect(mergeRecords([json, address, other])).toEqual([json, other]);
});
