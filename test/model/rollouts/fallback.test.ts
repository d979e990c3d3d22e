import { expect, it } from 'vitest';
import { formatCanaryKey } from '../../../model/releases/key-layout.ts';
import { formatTrack, type RolloutChange, type Stamps } from '../../../model/rollouts/change.ts';
import { decideAction, type Group, needsFallback } from '../../../model/rollouts/decisions.ts';
import { createInstance, type InstanceEvent, transition, type ValueSet } from '../../../model/rollouts/instance.ts';
import { DEFAULT_POLICY } from '../../../model/rollouts/policy.ts';

const [WEB, SHARED] = ['/config/web/', '/config/shared/'];

function createValues(
  id: string,
  release: number,
  { isCanary = false, shared = 1 } = {},
): ValueSet & { change: RolloutChange } {
  const stamps: Stamps = { [WEB]: [1, 1], ...(isCanary && { [formatCanaryKey(WEB)]: [1, 1] as const }) };
  const releases = { [WEB]: release, [SHARED]: shared };
  return { id, change: { track: formatTrack([SHARED, WEB], isCanary), revision: 9, stamps, releases } };
}

const [good, bad, canary] = [
  createValues('good', 1),
  createValues('bad', 2),
  createValues('fix', 3, { isCanary: true }),
];
const halt = { id: 'halt', instance: 'other', reason: 'crashed', change: bad.change, revision: 10 };
const halted: Group = {
  prefix: WEB,
  pauses: [],
  waivers: [],
  members: 1,
  unhealthy: 0,
  turnCount: 0,
  hasAbandonedTurns: false,
  halts: [halt],
  baselines: new Map(),
};
const STARTS = [{ kind: 'started' }, { kind: 'health', isHealthy: true }] as const;
const CRASH = { kind: 'exited', reason: 'crashed', isClean: false, isRollingOut: false, isHalted: true } as const;

const runCanary = (...events: InstanceEvent<ValueSet>[]) =>
  [...STARTS, ...events].reduce(
    (state, event) => transition(state, event, DEFAULT_POLICY, 0),
    createInstance<ValueSet>(canary, canary, 0),
  );

it.each([
  ['was aborted', bad, true],
  ['was replaced', createValues('other', 4, { isCanary: true }), true],
  ['continues while another prefix changes', createValues('other', 3, { isCanary: true, shared: 2 }), false],
  ['was promoted while another prefix changes', createValues('other', 3, { shared: 2 }), false],
])('knows whether a halt strands an instance whose canary %s', (_name, values, expected) => {
  const state = runCanary({ kind: 'offer', values });
  expect([halted, { ...halted, halts: [] }].map((group) => needsFallback(state, group))).toEqual([expected, false]);
});

it('leaves the canary even if the halted values have failed on this instance', () => {
  const failure: InstanceEvent<ValueSet>[] = [
    { kind: 'offer', values: bad },
    { kind: 'turn', isAlone: false, isHalted: false },
    { kind: 'started' },
    CRASH,
    { kind: 'fallback', values: good },
  ];
  expect(decideAction(runCanary(...failure), halted, 0).kind).toBe('stay');
  const state = runCanary(...failure, { kind: 'halt-recorded' });
  expect([needsFallback(state, halted), decideAction(state, halted, 0).kind]).toEqual([true, 'continue']);
});

it('returns to the canary and stays there if the fallback fails', () => {
  const events: InstanceEvent<ValueSet>[] = [
    { kind: 'offer', values: bad },
    { kind: 'fallback', values: good },
    { kind: 'turn', isAlone: false, isHalted: true },
  ];
  expect(runCanary(...events).target).toBe(good);
  const state = runCanary(...events, { kind: 'started' }, CRASH, { kind: 'halt-recorded' }, ...STARTS);
  expect([state.target, decideAction(state, halted, 0).kind]).toEqual([canary, 'stay']);
});
