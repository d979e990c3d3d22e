import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeUtf8 } from '../../../model/byte-text.ts';
import { parseReport } from '../../../model/releases/subscribers.ts';
import { matchesStamps, type Stamps } from '../../../model/rollouts/change.ts';
import { countAllowedTurns, parseParallelism } from '../../../model/rollouts/policy.ts';
import { hasRecovered, summarizeRollouts } from '../../../model/rollouts/progress.ts';
import {
  formatGroupPrefix,
  formatRecord,
  parseRecordKey,
  SECTIONS,
  type Section,
} from '../../../model/rollouts/records.ts';

const segment = fc.oneof(fc.constantFrom('rollouts', 'members', 'web,prod'), fc.stringMatching(/^[^/]{1,5}$/));
const prefix = fc.array(segment, { minLength: 1, maxLength: 3 }).map((parts) => `/${parts.join('/')}/`);
const group = fc.oneof(prefix, fc.string({ minLength: 1, unit: 'grapheme' }));
const section = fc.constantFrom(...(Object.keys(SECTIONS) as Section[]));

describe('stamps', () => {
  it('match only if the keys are identical, for any sequence of puts and deletes', async () => {
    const writes = fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.boolean()), { maxLength: 12 });
    await fc.assert(
      fc.property(writes, (operations) => {
        const keys = new Map<string, number>();
        const states = operations.map(([key, isPut], index) => {
          if (isPut) keys.set(key, index + 1);
          else keys.delete(key);
          const stamps: Stamps = { '/': [Math.max(0, ...keys.values()), keys.size] };
          return {
            stamps,
            content: [...keys]
              .map((pair) => pair.join())
              .sort()
              .join(),
          };
        });
        for (const a of states)
          for (const b of states) expect(matchesStamps(a.stamps, b.stamps)).toBe(a.content === b.content);
      }),
    );
  });
});

describe('rollout records', () => {
  it('have keys that identify their group, and match no configuration when parsed as reports', async () => {
    await fc.assert(
      fc.property(fc.record({ prefix, group }), section, (name, section) => {
        const key = `${formatGroupPrefix(name)}${SECTIONS[section]}id`;
        expect(parseRecordKey(key)).toEqual({ ...name, section, name: 'id' });
        const report = parseReport({
          key: encodeUtf8(key),
          value: formatRecord(undefined),
          createRevision: 1,
          modRevision: 1,
        });
        expect(Object.keys(report!.runs)).toEqual([expect.stringContaining('//')]);
      }),
    );
  });

  it('count each process once, whichever of them holds the shared name under each prefix', async () => {
    const name = { prefix: '/config/web/', group: 'web' };
    const processes = ['p0', 'p1', 'p2'];
    const directories = [
      formatGroupPrefix(name) + SECTIONS.members,
      ...['/config/a/', '/config/b/'].map((prefix) => formatGroupPrefix({ ...name, prefix }) + SECTIONS.readers),
    ];
    const holders = fc.array(fc.constantFrom(...processes), { minLength: 3, maxLength: 3 });
    await fc.assert(
      fc.property(fc.shuffledSubarray(directories, { minLength: 1 }), holders, (visible, holders) => {
        const rollout = { ...name, instance: 'host', state: 'current', availability: 'serving', stamps: {} };
        const entries = visible.flatMap((directory, index) =>
          processes.map((process) => ({
            key: directory + (process === holders[index] ? 'host' : `host@${process}`),
            value: JSON.stringify({ rollout, process }),
            modRevision: 1,
          })),
        );
        expect(summarizeRollouts(entries).map(({ members }) => members.length)).toEqual([3]);
      }),
    );
  });

  it('are skipped if they are damaged', async () => {
    const name = { prefix: '/config/web/', group: 'web' };
    const change = { track: 'id', revision: 1, stamps: {}, releases: {} };
    const valid = {
      ...name,
      id: 'a',
      instance: 'b',
      reason: 'c',
      state: 'current',
      availability: 'serving',
      stamps: {},
      change,
    };
    const field = fc.constantFrom('instance', 'change', 'state', 'stamps', 'reason', 'halt', 'previous');
    await fc.assert(
      fc.property(section, field, fc.jsonValue(), (section, field, value) => {
        const key = `${formatGroupPrefix(name)}${SECTIONS[section]}id`;
        const text = encodeUtf8(JSON.stringify({ rollout: { ...valid, [field]: value } }));
        for (const { members, halts } of summarizeRollouts([{ key, value: text, modRevision: 1 }])) {
          for (const { instance, reason = '' } of [...members, ...halts])
            expect([typeof instance, typeof reason]).toEqual(['string', 'string']);
        }
      }),
    );
  });
});

it.each([
  ['25%', 3, 1],
  ['25%', 10, 2],
  ['25%', 1_000, 250],
  ['3', 2, 3],
])('--max-parallel %s lets a group of %i restart %i at a time', (text, size, allowed) => {
  expect(countAllowedTurns(parseParallelism(text)!, size)).toBe(allowed);
});

it.each(['0', '0%', '101%', '-1', '1.5', '', 'all'])('--max-parallel rejects "%s"', (text) => {
  expect(parseParallelism(text)).toBeUndefined();
});

it.each([
  [true, 'current', true],
  [true, 'halted', false],
  [false, 'current', false],
] as const)('a halt with wasProven %s whose instance is %s counts as recovered: %s', (wasProven, state, expected) => {
  const name = { prefix: '/config/web/', group: 'web' };
  const change = { id: 'v', track: 't', revision: 1, stamps: {}, releases: {} };
  const records = {
    [`${SECTIONS.members}a`]: formatRecord({ ...name, instance: 'a', state, availability: 'serving', stamps: {} }),
    [`${SECTIONS.halts}t`]: formatRecord({ id: 'h', instance: 'a', change, reason: 'exited', wasProven }),
  };
  const [group] = summarizeRollouts(
    Object.entries(records).map(([key, value]) => ({ key: formatGroupPrefix(name) + key, value, modRevision: 1 })),
  );
  expect(hasRecovered(group!, group!.halts[0]!)).toBe(expected);
});
