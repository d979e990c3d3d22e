/**
 * Checks that downstream code can handle any record that a parser accepts. damaged-store.test.ts covers the running
 * processes.
 */
import { decode } from 'dns-packet';
import { expect, it } from 'vitest';
import { SkippedKeys } from '../../client/mirror/skipped-keys.ts';
import { encodeUtf8 } from '../../model/byte-text.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseRelease } from '../../model/releases/release.ts';
import { decodeValues } from '../../model/releases/values.ts';
import { parseInstanceRecord } from '../../model/services/layout.ts';
import { RecordCache } from '../../registrator/serve/dns/records.ts';
import { generateSingleMutations } from './mutations.ts';

/** The start of a DNS response with one answer to a query for the root name. */
const RESPONSE_HEAD = Buffer.from([0, 0, 128, 0, 0, 1, 0, 1, 0, 0, 0, 0, 0, 0, 16, 0, 1]);

it('every accepted instance has valid DNS records', () => {
  const texts = [...generateSingleMutations('address'), ...generateSingleMutations('instance')];
  const accepted = texts.flatMap((text) => {
    const record = parseInstanceRecord('shop/a', text);
    return record instanceof InvalidRecord ? [] : record.instance;
  });
  expect(accepted.length).toBeGreaterThan(100);
  for (const instance of accepted) {
    const { address, srv, txt } = new RecordCache('consul').get(instance);
    for (const record of [address?.answer, address?.glue, srv, txt].filter((each) => each !== undefined)) {
      expect(decode(Buffer.concat([RESPONSE_HEAD, record])).answers).toHaveLength(1);
    }
  }
});

it('every accepted release can be decoded', () => {
  const accepted = [...generateSingleMutations('release')].flatMap((text) => parseRelease(encodeUtf8(text)) ?? []);
  expect(accepted.length).toBeGreaterThan(50);
  for (const release of accepted) {
    expect(() => decodeValues(release, '/a/')).not.toThrow();
    expect(() => `${new Date(release.at).toISOString()} ${release.canary} ${release.ended}`).not.toThrow();
  }
});

it('reports a skipped key once, and again after it was repaired or deleted', () => {
  const reports: string[] = [];
  const skipped = new SkippedKeys(({ key, count }) => reports.push(`${key} ${count}`));
  const read = (keys: Record<string, boolean>) => {
    for (const [key, isSkipped] of Object.entries(keys)) skipped.set(key, isSkipped ? 'invalid' : undefined);
    skipped.retain(new Set(Object.keys(keys)));
    skipped.flush();
  };
  read({ a: true, b: true });
  read({ a: true, b: true });
  read({ a: false });
  read({ a: true, b: true, c: true });
  expect(reports).toEqual(['a 2', 'a 3']);
});
