import { describe, expect, it } from 'vitest';
import { formatTrack } from '../../../model/rollouts/change.ts';
import { findBlame } from '../../../model/rollouts/findings.ts';
import { createInstance, type InstanceEvent, transition, type ValueSet } from '../../../model/rollouts/instance.ts';
import { DEFAULT_POLICY } from '../../../model/rollouts/policy.ts';
import { type Finding, formatFindingPrefix } from '../../../model/traffic/records.ts';
import { createOutlook } from './outlook.ts';

const { minHealthyMs } = DEFAULT_POLICY;
const START = [{ kind: 'started' }, { kind: 'health', isHealthy: true }] as const;
const BLAMED = { kind: 'blamed', reason: 'failed requests', failureRate: 0.3 } as const;

const createValues = (id: string, isCanary = false): ValueSet => ({
  id,
  change: { track: formatTrack(['/web/'], isCanary), revision: 1, stamps: {}, releases: {} },
});
const [a, b, c, canary] = [createValues('a'), createValues('b'), createValues('c'), createValues('canary', true)];

const read = (...args: Parameters<typeof createOutlook>) =>
  ({ kind: 'read', outlook: createOutlook(...args) }) as const;

/** A number is a time to wait. */
function run(first: ValueSet, ...steps: (InstanceEvent<ValueSet> | number)[]) {
  let [state, nowMs] = [createInstance(first, first, true, 0), 0];
  for (const step of [read(first, first), ...START, minHealthyMs, ...steps]) {
    if (typeof step === 'number') nowMs += step;
    state = transition(state, typeof step === 'number' ? { kind: 'tick' } : step, DEFAULT_POLICY, nowMs);
  }
  const { target, failure } = state;
  return { runs: target.id, ...(failure && { halts: failure.isFinding && failure.reason }) };
}

const takeTurn = (values: ValueSet, failureRate?: number) =>
  [
    { kind: 'offer', values },
    read(a, values),
    { kind: 'move', to: 'newest', hasTurn: true, failureRate },
    ...START,
  ] as const;

describe('a finding', () => {
  const lateHalt = 'failed requests and still runs the new values';

  it('reverts an instance during its turn', () => {
    expect(run(a, ...takeTurn(b), BLAMED)).toEqual({
      runs: 'a',
      halts: 'failed requests and returned to its previous values',
    });
  });

  it('halts after the turn, but only until the promotion', () => {
    expect(run(a, ...takeTurn(b), minHealthyMs, BLAMED)).toEqual({ runs: 'b', halts: lateHalt });
    expect(run(a, ...takeTurn(b), minHealthyMs, read(b, b), BLAMED)).toEqual({ runs: 'b' });
  });

  it('halts nothing if it predates the restart, is excused, or follows an undo or an abort', () => {
    expect(run(a, BLAMED)).toEqual({ runs: 'a' });
    expect(run(a, ...takeTurn(b, 0.2), BLAMED)).toEqual({ runs: 'b' });
    expect(run(a, ...takeTurn(b).slice(0, -1), BLAMED, ...START, BLAMED)).toEqual({ runs: 'b' });
    expect(run(a, ...takeTurn(b), { kind: 'excused' }, BLAMED)).toEqual({ runs: 'b' });
    expect(run(a, ...takeTurn(b), minHealthyMs, ...takeTurn(a), BLAMED)).toEqual({ runs: 'a' });
    expect(run(canary, ...takeTurn(a), BLAMED)).toEqual({ runs: 'a' });
  });

  it('halts if it is clearly worse than the one before the restart', () => {
    const [before, worse] = [[0.1, 0.3, 0.8], { ...BLAMED, failureRate: 1 }];
    for (const rate of before) expect(run(a, ...takeTurn(b, rate), BLAMED, worse).runs).toBe('a');
    expect(run(a, ...takeTurn(b, 1), worse).runs).toBe('b');
  });

  it('about another instance reverts one that is still in its turn', () => {
    const change = createOutlook(a, b).candidate!;
    const halted = read(a, b, {
      halt: { id: 'h', instance: 'web-2', reason: '', revision: 2, change, isFinding: true },
    });
    expect(run(a, ...takeTurn(b), halted)).toEqual({ runs: 'a' });
    expect(run(a, ...takeTurn(b), minHealthyMs, halted)).toEqual({ runs: 'b' });
  });

  it('is judged once per turn', () => {
    const resumed = [...takeTurn(b), minHealthyMs, BLAMED, { kind: 'halt-stored' }, read(a, b)] as const;
    expect(run(a, ...resumed, BLAMED)).toEqual({ runs: 'b' });
    expect(run(a, ...resumed, ...takeTurn(c), BLAMED)).toMatchObject({ runs: 'a', halts: expect.any(String) });
  });
});

describe('blame', () => {
  const evidence = { own: { requests: 112, failures: 21 }, others: { requests: 1_000, failures: 2 } };
  const route: Finding = { node: 'lb1', route: 'r', endpoints: ['10.0.0.7:80'], cause: 'status', evidence, sinceMs: 1 };
  const own = { ...route, instance: 'web-1' };

  it('falls on the instance that a finding names, unless its route is sticky', () => {
    expect(findBlame([own], 'web-1', false)?.reason).toBe(
      'failed 19% of its requests (21 of 112, mostly 5xx responses; the other instances failed 0.2%)',
    );
    expect(findBlame([{ ...own, evidence: undefined }], 'web-1', false)?.reason).toBe(
      'was unreachable from the load balancer lb1',
    );
    expect(findBlame([own], 'web-2', true)).toBeUndefined();
    expect(findBlame([{ ...own, isSticky: true }], 'web-1', false)).toBeUndefined();
  });

  it("for a failing route falls only on the route's sole instance", () => {
    expect(findBlame([route], 'web-1', true)?.reason).toBe(
      'failed 19% of its requests (21 of 112, mostly 5xx responses)',
    );
    expect(findBlame([route], 'web-1', false)).toBeUndefined();
    expect(findBlame([{ ...route, endpoints: ['a:1', 'b:1'] }], 'web-1', true)).toBeUndefined();
  });

  it('is stored under a prefix that no other instance shares', () => {
    const prefixes = [undefined, 'a', 'a,', 'a,b', 'ab', 'a%2C'].map((id) => formatFindingPrefix('web', id));
    for (const prefix of prefixes) expect(prefixes.filter((each) => each.startsWith(prefix))).toEqual([prefix]);
  });
});
