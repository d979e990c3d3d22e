/** One bug for each mechanism that keeps a route with its owner. */
import type { Bug } from '../task.ts';

const plant = (name: string, checker: string, faults: string[], file: string, find: string, replace: string): Bug => ({
  name,
  scenario: 'routes',
  patches: [{ file, find, replace }],
  faults,
  checker,
});

export const ROUTE_BUGS: readonly Bug[] = [
  plant(
    'oldest-instance-wins',
    'ownership',
    ['deploy'],
    'model/routes/table',
    'owners.get(key)?.service ?? claim.service',
    'claim.service',
  ),
  plant(
    'owners-stay-local',
    'ownership',
    ['removeInstances', 'replaceBalancers'],
    'confd/routes/owner-guard',
    'if (changes.length === 0)',
    'if (true)',
  ),
  plant(
    'restore-undoes-move',
    'ownership',
    ['moveRoute', 'restoreStore'],
    'model/routes/ownership',
    'each.record.sinceMs >= record.sinceMs',
    'true',
  ),
  plant(
    'owner-never-expires',
    'convergence',
    ['abandonRoutes'],
    'model/routes/ownership',
    'isDue(record.leftMs + RETENTION_MS)',
    'false',
  ),
];
