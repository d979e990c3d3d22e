import { expect, it } from 'vitest';
import type { Configuration } from '../../../model/releases/reader.ts';
import { judgeStableRelease } from '../../../model/rollout-status/failed-release.ts';
import type { GroupProgress, MemberRecord, ReportedHalt } from '../../../model/rollouts/progress.ts';

const [WEB, SHARED] = ['/config/web/', '/config/shared/'];
const CONFIGURATION = {
  kind: 'stable',
  prefix: WEB,
  record: { release: 2 },
  entries: new Map(),
} as unknown as Configuration;
const SHORTAGE = { required: 1, serving: 0, unavailable: [] };

function createChange(web: number, shared = 1) {
  const stamps = { [WEB]: [web, 1], [SHARED]: [shared, 1] } as const;
  return {
    id: 'version',
    track: 'track',
    revision: 9,
    stamps,
    releases: { [WEB]: Math.min(web, 2), [SHARED]: shared },
  };
}

const createHalt = (previous = createChange(1), change = createChange(2), fields = {}): ReportedHalt => {
  return {
    instance: 'a',
    reason: 'exited',
    revision: 9,
    record: { id: '', instance: 'a', change, previous },
    ...fields,
  };
};

function createGroup(runs: number[], halts: ReportedHalt[] = [], fields: Partial<MemberRecord> = {}): GroupProgress {
  const name = { prefix: WEB, group: 'web' };
  const members = runs.map((each): MemberRecord => {
    return {
      ...name,
      instance: 'a',
      processKey: 'a',
      state: 'halted',
      availability: 'serving',
      stamps: {},
      release: 2,
      runs: each,
      ...fields,
    };
  });
  return { ...name, members, records: members, turns: 0, halts, blocked: [], unproven: [], crashes: [] };
}

const copied = (hasOtherCause: boolean) => createHalt(undefined, undefined, { record: undefined, hasOtherCause });

it.each([
  ['it has halted a group', [createGroup([2, 1], [createHalt()])], 'failed'],
  ['it has halted a group that has no instance left', [createGroup([], [createHalt()])], 'failed'],
  ["it has halted another prefix's group", [createGroup([1], [copied(false)])], 'failed'],
  ["another prefix's group has a failing change of its own", [createGroup([1], [copied(true)])], 'incomplete'],
  ['a shared change is pending too', [createGroup([1], [createHalt(undefined, createChange(2, 2))])], 'incomplete'],
  ['it is paused', [createGroup([2, 1], [createHalt(undefined, undefined, { pause: {} })])], 'incomplete'],
  ['it is blocked', [createGroup([2, 1], [], { shortage: SHORTAGE })], 'incomplete'],
  ['it is still rolling out', [createGroup([2, 1])], undefined],
  ['every instance had it before the halt', [createGroup([2, 2], [createHalt()])], undefined],
  ['another group has completed it', [createGroup([1], [createHalt()]), createGroup([2])], undefined],
  ['drift has caused the halt', [createGroup([], [createHalt(createChange(2), createChange(3))])], undefined],
])('judges a release if %s', (_name, groups, expected) => {
  expect(judgeStableRelease(CONFIGURATION, groups)).toBe(expected);
});
