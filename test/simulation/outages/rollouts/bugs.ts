/** At least one planted bug for each rollout rule. */
import type { Bug } from '../task.ts';

const ADMISSION = 'model/rollouts/admission';
const AVAILABILITY = 'model/rollouts/availability';
const COORDINATOR = 'client/rollout/coordinator';
const INSTANCE = 'model/rollouts/instance';
const RECORD = 'model/rollouts/group-record';
const ROWS = 'model/rollout-status/rows';

const BUGS: readonly Omit<Bug, 'scenario'>[] = [
  // Rule 1: Propose
  {
    name: 'rewrite-proposes',
    patches: [
      {
        file: RECORD,
        find: 'const isDue = ',
        replace: 'const isDue = (halt && !matchesStamps(halt.change.stamps, wanted.change?.stamps ?? {})) || ',
      },
    ],
    faults: ['put', 'rewrite'],
    checker: 'halt-ends',
  },
  {
    name: 'proposal-keeps-halt',
    patches: [
      {
        file: RECORD,
        find: 'restart: restart ?? known }, isProven: false, halt: undefined',
        replace: 'restart: restart ?? known }, isProven: false, halt',
      },
    ],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'unproven-becomes-stable',
    patches: [{ file: RECORD, find: '(record.isProven || isFirst)', replace: '(candidate !== undefined)' }],
    faults: ['publish'],
    checker: 'stable',
  },
  // Rule 2: Admit
  {
    name: 'no-first-instance',
    patches: [{ file: ADMISSION, find: 'const allowed = isTested ?', replace: 'const allowed = true ?' }],
    faults: ['publish'],
    checker: 'first',
  },
  {
    name: 'exceeds-max-parallel',
    patches: [{ file: ADMISSION, find: 'group.members + 1) : 1', replace: 'group.members + 1) + 1 : 1' }],
    faults: ['publish'],
    checker: 'parallelism',
  },
  {
    name: 'unhealthy-skips-turn',
    patches: [{ file: ADMISSION, find: "kind: isOpen(state) ? 'free' : 'queue'", replace: "kind: 'free'" }],
    faults: ['publish', 'outage'],
    checker: 'outside-turn',
  },
  {
    name: 'unhealthy-never-tries',
    patches: [
      {
        file: ADMISSION,
        find: 'const isRetry = failure',
        replace: 'if (!isOpen(state)) return STAY; const isRetry = failure',
      },
    ],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'blip-restarts',
    patches: [
      { file: ADMISSION, find: 'Number.NEGATIVE_INFINITY) + SUSTAINED_MS', replace: 'Number.NEGATIVE_INFINITY)' },
    ],
    faults: ['publish', 'flap'],
    checker: 'blip',
  },
  {
    name: 'skips-min-healthy',
    patches: [{ file: INSTANCE, find: 'health.sinceMs + healthyMs', replace: 'health.sinceMs + 6_000' }],
    faults: ['publish'],
    checker: 'parallelism',
  },
  {
    name: 'drained-proves-change',
    patches: [{ file: RECORD, find: '!isDrained &&', replace: '' }],
    faults: ['publish', 'drain'],
    checker: 'first',
  },
  {
    name: 'full-store-restarts-all',
    patches: [{ file: 'client/rollout/rollout', find: 'if (isDenied)\n', replace: 'if (!isTransient(error))\n' }],
    faults: ['fillStore'],
    checker: 'first',
  },
  {
    name: 'ignores-min-available',
    patches: [{ file: AVAILABILITY, find: '? 0 : minAvailable', replace: '? 0 : 0' }],
    faults: ['publish', 'breakHost'],
    checker: 'availability',
  },
  {
    name: 'counts-drained',
    patches: [{ file: AVAILABILITY, find: "state.isDrained ? 'drained' :", replace: 'false ? 0 :' }],
    faults: ['publish', 'drain'],
    checker: 'availability',
  },
  {
    name: 'trusts-records',
    patches: [{ file: AVAILABILITY, find: 'candidates.filter(isConfirmed)', replace: 'candidates' }],
    faults: ['publish', 'loseHost'],
    checker: 'availability',
  },
  {
    name: 'forgets-vanished',
    patches: [{ file: COORDINATOR, find: 'group.members || (await', replace: 'group.members ?? (await' }],
    faults: ['publish', 'loseHost'],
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
    patches: [{ file: 'client/rollout/rollout', find: 'isSameVersion(version, findNewest(record))', replace: 'true' }],
    faults: ['publish', 'drain', 'override'],
    checker: 'availability',
  },
  {
    name: 'hides-shortage',
    patches: [{ file: COORDINATOR, find: 'if (list?.hasTurns)', replace: 'if (true)' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  // Rule 3: Fail
  {
    name: 'failure-keeps-candidate',
    patches: [
      {
        file: INSTANCE,
        find: 'const fallback = findFallback(state);\n    if (fallback === undefined)',
        replace:
          'const fallback = state.trial.wasHealthy ? findFallback(state) : undefined;\n    if (fallback === undefined)',
      },
    ],
    faults: ['publish', 'outage'],
    checker: 'one-instance',
  },
  {
    name: 'never-halts',
    patches: [
      {
        file: INSTANCE,
        find: "trial.version !== undefined ? 'pending' : 'none'",
        replace: "trial.version !== undefined ? 'none' : 'none'",
      },
    ],
    faults: ['put'],
    checker: 'containment',
  },
  {
    name: 'forgives-disappearance',
    patches: [
      { file: 'client/rollout/record-keeper', find: 'if (isOver || isSettled', replace: 'if (true || isSettled' },
    ],
    faults: ['put', 'kill'],
    checker: 'containment',
  },
  // Rule 4: Halt
  {
    name: 'halt-admits',
    patches: [
      {
        file: ADMISSION,
        find: 'if (isHalted)\n        return decideDuringHalt',
        replace: 'if (false)\n        return decideDuringHalt',
      },
    ],
    faults: ['put'],
    checker: 'first',
  },
  {
    name: 'halt-strands-unhealthy',
    patches: [{ file: ADMISSION, find: "if (health.kind === 'unhealthy')\n", replace: 'if (false)\n' }],
    faults: ['publish', 'outage', 'rewrite', 'inspect', 'breakHost'],
    checker: 'stranded',
  },
  {
    name: 'keeps-aborted-canary',
    patches: [{ file: ADMISSION, find: 'runsEndedCanary(state) && !hasFailed', replace: 'false' }],
    faults: ['put', 'canary', 'abort'],
    checker: 'abort',
  },
  {
    name: 'ignores-pause',
    patches: [{ file: ADMISSION, find: 'group.pauses.find(', replace: '[].find(' }],
    faults: ['publish', 'pause'],
    checker: 'pause',
  },
  // Rule 5: Start
  {
    name: 'starts-with-newest',
    patches: [{ file: ADMISSION, find: 'outlook?.stable === undefined || isOpen(state)', replace: 'true' }],
    faults: ['publish', 'coldStart'],
    checker: 'outside-turn',
  },
  {
    name: 'starts-with-halted',
    patches: [{ file: ADMISSION, find: 'stable?.id === wanted.id)', replace: 'stable?.id === wanted.id || isHalted)' }],
    faults: ['publish', 'kill', 'scaleUp'],
    checker: 'outside-turn',
  },
  // Rule 6: Promote
  {
    name: 'never-promotes',
    patches: [{ file: RECORD, find: 'if (!isProven || !runsCandidate(state, record) ||', replace: 'if (true ||' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'promotes-unproven',
    patches: [
      {
        file: RECORD,
        find: 'if (!isProven || !runsCandidate(state, record) ||',
        replace: 'if (candidate === undefined ||',
      },
    ],
    faults: ['publish'],
    checker: 'stable',
  },
  // Reports
  {
    name: 'hides-halt',
    patches: [{ file: 'model/rollouts/progress', find: "section === 'halts'", replace: 'false' }],
    faults: ['publish'],
    checker: 'convergence',
  },
  {
    name: 'wait-trusts-old-reports',
    patches: [
      { file: ROWS, find: "record.state === 'current' && hasRead(record)", replace: "record.state === 'current'" },
    ],
    faults: ['publish', 'put', 'freeze'],
    checker: 'wait',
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
    patches: [{ file: ROWS, find: "behind: 'waiting'", replace: "behind: 'updated'" }],
    faults: ['put', 'inspect'],
    checker: 'updated',
  },
];

export const ROLLOUT_BUGS: readonly Bug[] = BUGS.map((bug) => ({ ...bug, scenario: 'rollouts' }));
