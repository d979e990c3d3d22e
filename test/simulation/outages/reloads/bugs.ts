/** Bugs for the `reloads` scenario. Each check has at least one. */
import type { Bug } from '../task.ts';

const TARGET_FILE_MODULE = 'confd/targets/target-file';

const BUGS: readonly Bug[] = [
  {
    name: 'skips-check',
    patches: [
      { file: TARGET_FILE_MODULE, find: '!syncOnly && this.#resource.checkCommand !== undefined', replace: 'false' },
    ],
    faults: ['goodKeys'],
    checker: 'unchecked',
  },
  {
    name: 'reloads-during-check',
    patches: [{ file: 'confd/render/reload-group', find: 'if (member.checksInPlace)', replace: 'if (false)' }],
    faults: ['goodKeys', 'slowCommands', 'shared', 'together'],
    checker: 'unchecked',
  },
  {
    name: 'no-template-fallback',
    patches: [{ file: 'confd/render/file-change', find: "outputs.includes('none') ||", replace: 'true ||' }],
    faults: ['goodKeys', 'badTemplate'],
    checker: 'progress',
  },
  {
    name: 'forgets-pending-reload',
    patches: [{ file: TARGET_FILE_MODULE, find: 'await markPending(dest);', replace: ';' }],
    faults: ['goodKeys', 'kill'],
    checker: 'status',
  },
  {
    name: 'trusts-signals',
    patches: [{ file: 'confd/reload/reloader', find: 'confirming.length > 0 ||', replace: 'true ||' }],
    faults: ['goodKeys'],
    checker: 'status',
  },
  {
    name: 'constant-backoff',
    patches: [{ file: 'confd/reload/rejections', find: 'earlier.backoffMs * 2', replace: 'earlier.backoffMs' }],
    faults: ['badKeys'],
    checker: 'retries',
  },
  {
    name: 'reloads-on-reconcile',
    patches: [{ file: TARGET_FILE_MODULE, find: '(!current.inSync || current.reloadPending)', replace: 'true' }],
    faults: ['goodKeys'],
    checker: 'needless',
  },
];

export const RELOAD_BUGS: readonly Bug[] = BUGS.map((bug) => ({ ...bug, scenario: 'reloads' }));
