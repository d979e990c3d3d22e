/** At least one planted bug for each rollout rule. */
import type { Bug } from '../task.ts';

const DECISIONS_MODULE = 'model/rollouts/decisions';
const INSTANCE_MODULE = 'model/rollouts/instance';
const AVAILABILITY_MODULE = 'model/rollouts/availability';
const HALTS_MODULE = 'client/rollout/halt-keeper';
const COORDINATOR_MODULE = 'client/rollout/coordinator';

const BUGS: readonly Omit<Bug, 'scenario'>[] = [
  {
    name: 'no-first-instance',
    patches: [
      {
        file: DECISIONS_MODULE,
        find: 'const allowed = isChangeTested(state, group) ?',
        replace: 'const allowed = true ?',
      },
    ],
    faults: ['publish'],
    checker: 'first',
  },
  {
    name: 'exceeds-max-parallel',
    patches: [{ file: DECISIONS_MODULE, find: 'group.members + 1) : 1', replace: 'group.members + 1) + 1 : 1' }],
    faults: ['publish'],
    checker: 'parallelism',
  },
  {
    name: 'skips-min-healthy',
    patches: [{ file: INSTANCE_MODULE, find: 'health.sinceMs + healthyMs', replace: 'health.sinceMs + 6_000' }],
    faults: ['publish'],
    checker: 'parallelism',
  },
  {
    name: 'never-halts',
    patches: [
      {
        file: DECISIONS_MODULE,
        find: 'findHalt(group, wanted.change) && state.fallback === undefined',
        replace: 'false',
      },
      {
        file: DECISIONS_MODULE,
        find: "findHalt(group, wanted.change) && failure?.halt !== 'pending'",
        replace: 'false',
      },
      { file: COORDINATOR_MODULE, find: 'findHalt(group, state.wanted.change) !== undefined', replace: 'false' },
    ],
    faults: ['put'],
    checker: 'containment',
  },
  {
    name: 'keeps-aborted-canary',
    patches: [{ file: DECISIONS_MODULE, find: 'return hasEndedCanary &&', replace: 'return false &&' }],
    faults: ['put', 'canary', 'abort'],
    checker: 'abort',
  },
  {
    name: 'forgives-disappearance',
    patches: [{ file: HALTS_MODULE, find: '!group.resumedHaltIds?.includes(turn.id)', replace: 'false' }],
    faults: ['put', 'kill'],
    checker: 'containment',
  },
  {
    name: 'hides-halt',
    patches: [{ file: 'model/rollouts/progress', find: "section === 'halts'", replace: 'false' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'keeps-halt',
    patches: [{ file: HALTS_MODULE, find: 'isSuperseded(this.#client, halt.change, options)', replace: 'false' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'change-frees-turn',
    patches: [
      {
        file: INSTANCE_MODULE,
        find: 'isFirstWanted: false,',
        replace: "isFirstWanted: false, phase: { kind: 'running' },",
      },
    ],
    faults: ['publish'],
    checker: 'first',
  },
  {
    name: 'rewrite-clears-halt',
    patches: [
      { file: 'model/rollouts/ended-halts', find: 'current?.length !== previous.length', replace: 'true' },
      { file: DECISIONS_MODULE, find: 'resumed === undefined ||', replace: 'true ||' },
    ],
    faults: ['put', 'rewrite'],
    checker: 'containment',
  },
  {
    name: 'unhealthy-waits',
    patches: [{ file: DECISIONS_MODULE, find: 'const { phase, health, trouble } = state;', replace: 'return STAY;' }],
    faults: ['publish', 'breakHost'],
    checker: 'cure',
  },
  {
    name: 'boots-with-newest',
    patches: [{ file: 'client/rollout/initial-target', find: "start.kind === 'newest'", replace: 'true' }],
    faults: ['publish', 'kill', 'scaleUp'],
    checker: 'start',
  },
  {
    name: 'full-store-restarts-all',
    patches: [{ file: 'client/rollout/rollout', find: 'if (isDenied && this.state', replace: 'if (this.state' }],
    faults: ['fillStore'],
    checker: 'parallelism',
  },
  {
    name: 'canaries-skip-turns',
    patches: [
      {
        file: DECISIONS_MODULE,
        find: "? { kind: 'queue' } : decideCure",
        replace: "? { kind: isCanaryTrack(wanted.change.track) ? 'cure' : 'queue' } : decideCure",
      },
    ],
    faults: ['canary', 'promote', 'abort'],
    checker: 'first',
  },
  {
    name: 'wait-trusts-old-reports',
    patches: [
      {
        file: 'model/rollout-status/rows',
        find: "record.state === 'current' && hasRead(record)",
        replace: "record.state === 'current'",
      },
    ],
    faults: ['publish', 'put', 'freeze'],
    checker: 'wait',
  },
  {
    name: 'ignores-min-available',
    patches: [{ file: AVAILABILITY_MODULE, find: '? 0 : minAvailable', replace: '? 0 : 0' }],
    faults: ['publish', 'breakHost'],
    checker: 'availability',
  },
  {
    name: 'counts-drained',
    patches: [{ file: AVAILABILITY_MODULE, find: "state.isDrained ? 'drained' :", replace: 'false ? 0 :' }],
    faults: ['publish', 'drain'],
    checker: 'availability',
  },
  {
    name: 'trusts-records',
    patches: [{ file: AVAILABILITY_MODULE, find: 'candidates.filter(isConfirmed)', replace: 'candidates' }],
    faults: ['publish', 'loseHost'],
    checker: 'availability',
  },
  {
    name: 'counts-restarting',
    patches: [
      {
        file: AVAILABILITY_MODULE,
        find: "hasTurn(state) || state.phase.kind === 'curing')\n        return 'restarting'",
        replace: "hasTurn(state)) return 'serving'",
      },
    ],
    faults: ['publish'],
    checker: 'availability',
  },
  {
    name: 'renderer-skips-probe',
    patches: [{ file: 'confd/render/pacing', find: '() => this.#isHealthCurrent()', replace: '() => true' }],
    faults: ['renderer', 'publish', 'breakHost'],
    checker: 'convergence',
  },
  {
    name: 'waiver-never-ends',
    patches: [{ file: AVAILABILITY_MODULE, find: 'isSameChange(change, state.wanted.change)', replace: 'true' }],
    faults: ['publish', 'drain', 'override'],
    checker: 'availability',
  },
  {
    name: 'stays-blocked',
    patches: [{ file: COORDINATOR_MODULE, find: '{ ranges, blockage:', replace: '{ blockage:' }],
    faults: ['publish', 'drain'],
    checker: 'convergence',
  },
  {
    name: 'hides-shortage',
    patches: [{ file: COORDINATOR_MODULE, find: 'blockage: list?.hasTurns === false', replace: 'blockage: false' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'drained-proves-change',
    patches: [{ file: DECISIONS_MODULE, find: 'state.isDrained &&', replace: 'false &&' }],
    faults: ['publish', 'drain'],
    checker: 'first',
  },
  {
    name: 'blip-cures',
    patches: [{ file: DECISIONS_MODULE, find: 'nowMs < trouble.sinceMs + SUSTAINED_MS', replace: 'false' }],
    faults: ['publish', 'flap'],
    checker: 'blip',
  },
  {
    name: 'never-retries-cure',
    patches: [{ file: DECISIONS_MODULE, find: '!failure.isInconclusive', replace: 'true' }],
    faults: ['renderer', 'publish'],
    checker: 'convergence',
  },
  {
    name: 'ignores-pause',
    patches: [{ file: DECISIONS_MODULE, find: 'group.pauses.find(', replace: '[].find(' }],
    faults: ['publish', 'pause'],
    checker: 'pause',
  },
  {
    name: 'first-undo-is-quick',
    patches: [
      {
        file: DECISIONS_MODULE,
        find: 'return isOpen &&',
        replace: 'return isOpen; return',
      },
    ],
    faults: ['publish', 'rollback'],
    checker: 'parallelism',
  },
  {
    name: 'status-trusts-old-reports',
    patches: [
      { file: 'ctl/commands/releases/status', find: 'await progress.readStamps(allGroups)', replace: 'undefined' },
    ],
    faults: ['put', 'inspect', 'freeze'],
    checker: 'rows',
  },
  {
    name: 'calls-waiting-updated',
    patches: [{ file: 'model/rollout-status/rows', find: "behind: 'waiting'", replace: "behind: 'updated'" }],
    faults: ['put', 'inspect'],
    checker: 'updated',
  },
];

export const ROLLOUT_BUGS: readonly Bug[] = BUGS.map((bug) => ({ ...bug, scenario: 'rollouts' }));
