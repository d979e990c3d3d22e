import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  knowsVersion,
  mergeRegisters as merge,
  RETIRED_MAX,
  type Register,
  RIVALS_MAX,
  replaceValue,
} from '../../../model/certificates/register.ts';
import { scaleRuns } from '../../support/tier.ts';

type State = Register<unknown>;

const EMPTY: State = replaceValue(undefined);
const RUNS = { numRuns: scaleRuns(500) };

/** Each step derives a state from any earlier ones, as a replica or a restored store does. */
function histories(kinds: readonly ('write' | 'delete' | 'merge')[], replicas: number, maxLength: number) {
  const step = fc.record({
    kind: fc.constantFrom(...kinds),
    at: fc.nat(replicas - 1),
    from: fc.nat(),
    rank: fc.nat(5),
  });
  return fc.array(step, { minLength: 1, maxLength, size: 'max' }).map((steps) => {
    const states = [EMPTY];
    const lines = Array.from({ length: replicas }, () => [EMPTY]);
    for (const [index, { kind, at, from, rank }] of steps.entries()) {
      const own = lines[at]!.at(-1)!;
      const next =
        kind === 'merge'
          ? merge(own, states[from % states.length]!)
          : replaceValue(own, kind === 'write' ? { id: `v${index}`, rank } : undefined);
      states.push(next);
      lines[at]!.push(next);
    }
    return { states, lines };
  });
}

const ALL = ['write', 'delete', 'merge'] as const;
const belowLimits = histories(ALL, RIVALS_MAX + 1, RETIRED_MAX);
const triples = (source: typeof belowLimits) =>
  source.chain(({ states }) => fc.tuple(...[0, 1, 2].map(() => fc.constantFrom(...states)))) as fc.Arbitrary<
    [State, State, State]
  >;

it('merges commutatively and idempotently, within the limits', async () => {
  const property = fc.property(triples(histories(ALL, 8, 120)), ([a, b]) => {
    const merged = merge(a, b);
    expect(merged).toEqual(merge(b, a));
    expect(merge(a, a)).toEqual(a);
    expect(merged.retired.length).toBeLessThanOrEqual(RETIRED_MAX);
    expect(merged.rivals.length).toBeLessThanOrEqual(RIVALS_MAX);
  });
  await fc.assert(property, RUNS);
});

it('merges associatively below the limits', async () => {
  const property = fc.property(triples(belowLimits), ([a, b, c]) => {
    expect(merge(merge(a, b), c)).toEqual(merge(a, merge(b, c)));
  });
  await fc.assert(property, RUNS);
});

it('keeps its value when an earlier state is replayed', async () => {
  const property = fc.property(belowLimits, ({ lines }) => {
    for (const line of lines) {
      const latest = line.at(-1)!;
      for (const earlier of line) expect(merge(latest, earlier).current).toEqual(latest.current);
    }
  });
  await fc.assert(property, RUNS);
});

it('keeps the latest of more renewals than it can list', () => {
  const states = [EMPTY];
  for (let rank = 0; rank < 3 * RETIRED_MAX; rank++) states.push(replaceValue(states.at(-1), { id: `v${rank}`, rank }));
  const latest = states.at(-1)!;
  expect([knowsVersion(latest, 'v0'), latest.retired.length]).toEqual([false, RETIRED_MAX]);
  for (const earlier of states) expect(merge(latest, earlier).current).toEqual(latest.current);
});

it('never becomes empty without a deletion', async () => {
  const property = fc.property(triples(histories(['write', 'merge'], RIVALS_MAX + 1, 60)), ([a, b]) => {
    expect(merge(a, b).current === undefined).toBe(a.current === undefined && b.current === undefined);
  });
  await fc.assert(property, RUNS);
});
