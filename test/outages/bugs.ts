/** Bugs that are planted in the compiled product at load time, to prove that the checks find them. */
import { ROLLOUT_BUGS } from './rollouts/bugs.ts';
import type { Bug } from './task.ts';

const OUTAGE_BUGS: readonly Bug[] = [
  {
    name: 'never-holds',
    patches: [
      { file: 'model/holds/instance-list', find: "isMajority ? 'majority' : 'minority'", replace: "'minority'" },
    ],
    faults: ['partitionHosts'],
    checker: 'availability',
  },
  {
    name: 'ignores-saved-catalog',
    patches: [
      {
        file: 'client/holds/catalog-reader',
        find: 'restoreCatalog(this.state, saved, isRead, this.#nowMs());',
        replace: '',
      },
    ],
    faults: ['partitionHosts', 'restartReaders'],
    checker: 'availability',
  },
  {
    name: 'holds-deregistered',
    patches: [{ file: 'model/holds/retention', find: "mark.state === 'retracted'", replace: 'false' }],
    faults: ['deregisterInstances'],
    checker: 'removal',
  },
  {
    name: 'keeps-refused',
    patches: [
      {
        file: 'client/holds/prober',
        find: "code === 'ECONNREFUSED' ? 'refused'",
        replace: "code === 'ECONNREFUSED' ? 'open'",
      },
    ],
    faults: ['partitionHosts', 'killInstances'],
    checker: 'removal',
  },
  {
    name: 'holds-unmarked',
    patches: [{ file: 'model/holds/retention', find: 'mark === undefined || ', replace: '' }],
    faults: ['partitionHosts'],
    checker: 'leased-keys',
  },
  {
    name: 'never-resumes',
    patches: [
      {
        file: 'registrator/operate/overrides',
        find: 'toValues(lists));',
        replace: 'new Map([...this.#values, ...toValues(lists)]));',
      },
    ],
    faults: ['drainInstances'],
    checker: 'convergence',
  },
  {
    name: 'never-stale',
    patches: [
      {
        file: 'client/mirror/freshness',
        find: 'source.deadlineMs <= nowMs &&',
        replace: 'source.confirmedMs === 0 &&',
      },
    ],
    faults: ['partitionReaders'],
    checker: 'freshness',
  },
];

export const BUGS: readonly Bug[] = [...OUTAGE_BUGS, ...ROLLOUT_BUGS];

export function findBug(name: string): Bug {
  const bug = BUGS.find((each) => each.name === name);
  if (bug === undefined) throw new Error(`unknown bug ${name}; use ${BUGS.map((each) => each.name).join(', ')}`);
  return bug;
}
