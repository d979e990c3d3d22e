import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { toByteString, utf8ToByteString } from '../../../core/util/bytes.ts';
import { isCanary, selectCanaries } from '../../../model/releases/canary.ts';
import { formatCanaryKey, formatConfigurationKey } from '../../../model/releases/key-layout.ts';
import { findDrift, type Plan, planRollback } from '../../../model/releases/plan.ts';
import { RELEASES_PREFIX } from '../../../model/releases/prefixes.ts';
import {
  type Publication,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
  RETAINED_RELEASES_MAX,
} from '../../../model/releases/publication.ts';
import type { Configuration } from '../../../model/releases/reader.ts';
import type { ReleaseRecord } from '../../../model/releases/release.ts';
import { getNextRelease, parseState } from '../../../model/releases/state.ts';
import { decodeValues, encodeValues } from '../../../model/releases/values.ts';
import { sha256 } from '../../../model/sha256.ts';

const PREFIX = '/config/web/';
const record = (values: ReleaseRecord['values']): ReleaseRecord => ({ message: '', by: '', at: '', on: 0, values });

it('sha256 matches Node.js for every padding length', () => {
  for (let length = 0; length <= 300; length++) {
    const bytes = Uint8Array.from({ length }, (_, i) => i * length + 131);
    expect(sha256(toByteString(bytes))).toBe(createHash('sha256').update(bytes).digest('hex'));
  }
});

it('selects the requested number of canaries using the same hash as older clients', () => {
  const prefix = '/config/größe/';
  const instances = Array.from({ length: 20 }, (_, i) => ({ name: `wëb-${i}`, labels: {} }));
  for (const [kind, amount, expected] of [
    ['count', 0, 1],
    ['count', 3, 3],
    ['count', 99, 20],
    ['percent', 11, 3],
  ] as const) {
    const { canary, names } = selectCanaries({ kind, amount }, utf8ToByteString(prefix), 2, instances, ['key']);
    expect(names).toHaveLength(expected);
    for (const instance of instances) {
      const hash = createHash('sha256').update(`${prefix} 2 ${instance.name}`).digest('hex').slice(0, 8);
      expect(isCanary(canary, utf8ToByteString(prefix), instance)).toBe(hash <= canary.upTo!);
    }
  }
});

it('round-trips arbitrary bytes in release values', () => {
  const bytes = toByteString(Uint8Array.from({ length: 256 }, (_, i) => i));
  const names = [...['port', 'größe', 'base64:x', '\ufeffmark', 'a\nb\0'].map(utf8ToByteString), bytes];
  const values = new Map(names.map((name) => [PREFIX + name, name]));
  const encoded = encodeValues(values, PREFIX);
  expect(Object.keys(encoded).slice(0, 3)).toEqual(['port', 'größe', 'base64:YmFzZTY0Ong=']);
  expect(encoded.größe).toBe('größe');
  expect(decodeValues(record(JSON.parse(JSON.stringify(encoded))), PREFIX)).toEqual(values);
});

describe('planRollback', () => {
  const target = record({ port: '1', pool: '5' });
  const baseline = (current: Record<string, string>) => ({
    prefix: '',
    stable: record({ port: '2', pool: '5', extra: 'x' }),
    entries: new Map(
      Object.entries(current).map(([key, value]) => [key, { key, value, createRevision: 1, modRevision: 1 }]),
    ),
  });
  const listKeys = ({ changes, conflicts }: Plan) => ({
    changes: changes.map(({ key }) => key),
    conflicts: conflicts.map(({ key }) => key),
  });

  it('changes the keys that differ between the releases', () => {
    const plan = planRollback(baseline({ port: '2', pool: '5', extra: 'x' }), target);
    expect(listKeys(plan)).toEqual({ changes: ['extra', 'port'], conflicts: [] });
  });

  it('overwrites drift only with force', () => {
    const drifted = baseline({ port: '3', pool: '6', extra: 'x' });
    expect(findDrift(drifted)).toEqual(['pool', 'port']);
    expect(listKeys(planRollback(drifted, target))).toEqual({ changes: ['extra'], conflicts: ['pool', 'port'] });
    expect(listKeys(planRollback(drifted, target, { force: true })).changes).toEqual(['extra', 'pool', 'port']);
  });
});

function publish(store: Map<string, string>, step: 'release' | 'promote' | 'abort'): void {
  const read = (): Configuration => ({
    ...parseState(PREFIX, store.get(formatConfigurationKey(PREFIX)), store.get(formatCanaryKey(PREFIX))).state,
    revision: 0,
    recordRevision: 0,
    canaryRevision: 0,
    isDamaged: false,
    stable: undefined,
    entries: new Map(),
  });
  const write = ({ writes }: Publication) => {
    for (const { key, value } of writes) {
      if (value === undefined) store.delete(key);
      else store.set(key, value);
    }
  };
  const draft = { changes: [], message: '', by: '' };
  const before = read();
  if (step === 'release' || before.kind === 'unreleased') write(prepareRelease(before, draft));
  else
    write(prepareCanary(before, draft, { canary: { release: getNextRelease(before), upTo: '' }, names: [], size: '' }));
  const after = read();
  if (after.kind !== 'canary') return;
  write(step === 'promote' ? preparePromotion(after, record({}), []) : prepareAbort(after, record({})));
}

it('keeps the newest releases and both fallbacks, whether canaries are promoted or aborted', async () => {
  const step = fc.constantFrom('release' as const, 'promote' as const, 'abort' as const);
  // Includes long runs of aborted canaries.
  const steps = fc.array(fc.tuple(step, fc.integer({ min: 1, max: 70 })), { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(steps, (all) => {
      const store = new Map<string, string>();
      for (const action of all.flatMap(([kind, times]) => Array<typeof kind>(times).fill(kind))) publish(store, action);
      const { release: stable, previous, last } = JSON.parse(store.get(formatConfigurationKey(PREFIX))!);
      const newest = Array.from({ length: RETAINED_RELEASES_MAX }, (_, i) => last - i);
      const expected = new Set([...newest, stable, previous].filter((number) => number > 0));
      const kept = [...store.keys()].filter((key) => key.startsWith(RELEASES_PREFIX));
      const numbers = kept.map((key) => Number(key.slice(`${RELEASES_PREFIX}${PREFIX}`.length)));
      expect(numbers.sort((a, b) => a - b)).toEqual([...expected].sort((a, b) => a - b));
    }),
  );
});
