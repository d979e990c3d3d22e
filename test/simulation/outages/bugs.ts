/**
 * Bugs planted in the compiled product at load time to prove that the checks detect them. Every outage protection
 * mechanism has a bug that disables it.
 */
import { RELOAD_BUGS } from './reloads/bugs.ts';
import { ROLLOUT_BUGS } from './rollouts/bugs.ts';
import { ROUTE_BUGS } from './routes/bugs.ts';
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
        file: 'client/catalog/catalog-reader',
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
    name: 'holds-unmarked',
    patches: [{ file: 'model/holds/retention', find: 'mark === undefined || ', replace: '' }],
    faults: ['partitionHosts'],
    checker: 'leased-keys',
  },
  {
    name: 'holds-drained',
    patches: [{ file: 'model/holds/retention', find: 'facts.isDrained(instance.id)', replace: 'false' }],
    faults: ['partitionHosts', 'drainInstances'],
    checker: 'removal',
  },
  {
    name: 'forgets-node-drain',
    patches: [{ file: 'registrator/agent/desired/override-index', find: 'this.#drainedNodes.add(node)', replace: '' }],
    faults: ['drainNodes'],
    checker: 'node-drain',
  },
  {
    name: 'registers-before-node-drain',
    patches: [{ file: 'registrator/write/reconcile', find: 'input?.isComplete() === false', replace: 'false' }],
    faults: ['drainNodes', 'killAgents'],
    checker: 'node-drain',
  },
  {
    name: 'holds-uninformed',
    patches: [{ file: 'model/holds/retention', find: '!facts.canReadRecords || ', replace: '' }],
    faults: ['denyReaders', 'deregisterInstances'],
    checker: 'removal',
  },
  {
    name: 'ignores-fixed-hold',
    patches: [{ file: 'model/holds/retention', find: 'mark?.fixedMs ?? maxMs', replace: 'maxMs' }],
    faults: ['partitionHosts'],
    checker: 'removal',
  },
  {
    name: 'keeps-refused',
    patches: [
      {
        file: 'client/transport/tcp-probe',
        find: "code === 'ECONNREFUSED' ? 'refused'",
        replace: "code === 'ECONNREFUSED' ? 'open'",
      },
    ],
    faults: ['partitionHosts', 'killInstances'],
    checker: 'removal',
  },
  {
    name: 'shows-unreachable',
    patches: [{ file: 'model/holds/instance-state', find: 'isHidden: !event.isOpen', replace: 'isHidden: false' }],
    faults: ['killHosts'],
    checker: 'removal',
  },
  {
    name: 'relists-without-probe',
    patches: [{ file: 'model/holds/instance-state', find: 'needsProbe && nowMs', replace: 'false && nowMs' }],
    faults: ['killHosts', 'partitionHosts'],
    checker: 'removal',
  },
  {
    name: 'no-reserves',
    patches: [{ file: 'model/holds/list-rules', find: 'new Set(minority.filter(isNeeded))', replace: 'new Set()' }],
    faults: ['partitionHosts', 'drainInstances'],
    checker: 'availability',
  },
  {
    name: 'no-tag-reserves',
    patches: [
      {
        file: 'model/holds/list-rules',
        find: 'group === WHOLE_SERVICE || hasExpiry || isReserve',
        replace: 'group === WHOLE_SERVICE || (isZone(group) && (hasExpiry || isReserve))',
      },
    ],
    faults: ['partitionHosts'],
    checker: 'availability',
  },
  {
    name: 'no-zone-reserves',
    patches: [
      {
        file: 'model/holds/list-rules',
        find: 'group === WHOLE_SERVICE || hasExpiry || isReserve',
        replace: 'group === WHOLE_SERVICE || (!isZone(group) && (hasExpiry || isReserve))',
      },
    ],
    faults: ['partitionHosts'],
    checker: 'availability',
  },
  {
    name: 'no-vacancies',
    patches: [{ file: 'model/holds/list-rules', find: '(sizes[kind].get(group) ?? 1)', replace: 'Infinity' }],
    faults: ['replaceHosts'],
    checker: 'surplus',
  },
  {
    name: 'keeps-replaced',
    patches: [
      {
        file: 'model/holds/instance-list',
        find: 'rules.findDisplacedInstances(held, [...this.baseline.values()], serving)',
        replace: '[]',
      },
    ],
    faults: ['replaceHosts'],
    checker: 'surplus',
  },
  {
    name: 'standby-displaces',
    patches: [{ file: 'model/holds/list-rules', find: "weight === 0 ? 'all' : 'weighted'", replace: "'all'" }],
    faults: ['replaceHosts'],
    checker: 'availability',
  },
  {
    name: 'forgets-unholdable',
    patches: [
      {
        file: 'model/holds/instance-list',
        find: 'rules.findUnholdableInstances(this.#unholdableLossTimes, expired)',
        replace: '[]',
      },
    ],
    faults: ['partitionEachHost'],
    checker: 'availability',
  },
  {
    name: 'no-guard',
    patches: [{ file: 'model/holds/list-rules', find: 'undecided > usable &&', replace: 'false &&' }],
    faults: ['partitionHosts'],
    checker: 'leased-keys',
  },
  {
    name: 'no-address-claims',
    patches: [
      {
        file: 'client/registration/marker-writer',
        find: 'await evictMarkers(this.#client, evictions, options);',
        replace: '',
      },
    ],
    faults: ['reuseAddresses'],
    checker: 'removal',
  },
  {
    name: 'no-sentinel',
    patches: [
      { file: 'client/registration/marker-writer', find: 'this.#lease && this.#recordRevision > 0', replace: 'false' },
    ],
    faults: ['deletePrefix', 'partitionHosts'],
    checker: 'availability',
  },
  {
    name: 'never-supersedes',
    patches: [{ file: 'model/holds/catalog-state', find: '!isReset && isNewAddress', replace: 'false' }],
    faults: ['reuseAddresses'],
    checker: 'removal',
  },
  {
    name: 'holds-duplicates',
    patches: [{ file: 'model/holds/catalog-state', find: 'duplicate.supersede(nowMs)', replace: '' }],
    faults: ['renameHosts', 'drainInstances'],
    checker: 'removal',
  },
  {
    name: 'no-unproven',
    patches: [{ file: 'model/holds/catalog-state', find: 'isReset && !isKnownAlive(known)', replace: 'false' }],
    faults: ['restoreRemoval'],
    checker: 'removal',
  },
  {
    name: 'no-marker-horizon',
    patches: [{ file: 'model/holds/catalog-state', find: 'this.horizon.read(nowMs)', replace: 'Infinity' }],
    faults: ['scaleUpInRebuild'],
    checker: 'availability',
  },
  {
    name: 'no-doubted',
    patches: [{ file: 'model/holds/catalog-state', find: 'isProtected(known)', replace: 'false' }],
    faults: ['restoreRemoval'],
    checker: 'availability',
  },
  {
    name: 'retracts-lost-markers',
    patches: [
      { file: 'model/holds/catalog-state', find: "setMarkState('lost')", replace: "setMarkState('retracted')" },
    ],
    faults: ['rebuildStore', 'partitionHosts'],
    checker: 'availability',
  },
  {
    name: 'keeps-lost-markers',
    patches: [{ file: 'client/catalog/lost-markers', find: 'deleted.length > 0', replace: 'false' }],
    faults: ['restartReaders', 'deregisterInstances'],
    checker: 'removal',
  },
  {
    name: 'ignores-pruning',
    patches: [{ file: 'client/catalog/lost-markers', find: 'mayBePruned = !isReset', replace: 'mayBePruned = false' }],
    faults: ['restartReaders', 'stopAgents', 'pruneWriters'],
    checker: 'removal',
  },
  {
    name: 'prunes-marked-writers',
    patches: [{ file: 'client/registration/prune-writers', find: '!marking.has(lease)', replace: 'true' }],
    faults: ['partitionHosts', 'pruneWriters'],
    checker: 'availability',
  },
  {
    name: 'ignores-forget',
    patches: [{ file: 'model/holds/mark', find: 'forgottenAt > mark.forgottenAt', replace: 'false' }],
    faults: ['rebuildStore', 'killAgents', 'forgetService'],
    checker: 'removal',
  },
  {
    name: 'no-details-grace',
    patches: [{ file: 'model/holds/tracked-instance', find: 'nowMs < this.#detailsUntilMs', replace: 'false' }],
    faults: ['partitionHosts', 'lagWatches'],
    checker: 'availability',
  },
  {
    name: 'no-tombstones',
    patches: [{ file: 'client/catalog/catalog-feed', find: 'other.revision < revision', replace: 'false' }],
    faults: ['retireInstances', 'lagWatches'],
    checker: 'removal',
  },
  {
    name: 'writer-ignores-restore',
    patches: [
      {
        file: 'client/registration/marker-writer',
        find: '(record?.mod_revision ?? 0) < this.#recordRevision',
        replace: 'false',
      },
    ],
    faults: ['restoreRemoval'],
    checker: 'removal',
  },
  {
    name: 'keeps-inherited-markers',
    patches: [
      {
        file: 'client/registration/marker-writer',
        find: '!usable.has(key.slice(MARKERS_PREFIX.length))',
        replace: 'false',
      },
    ],
    faults: ['fillStore', 'restartReplicas', 'restartAgents', 'deregisterInstances'],
    checker: 'removal',
  },
  {
    name: 'no-sweep',
    patches: [
      { file: 'client/registration/marker-writer', find: 'this.#sinceMs === 0 && this.#isSweepDue', replace: 'false' },
    ],
    faults: ['killAgents', 'deregisterInstances'],
    checker: 'removal',
  },
  {
    name: 'no-retention',
    patches: [
      {
        file: 'confd/keys/retained-keys',
        find: 'retainAfterReset(missing) {',
        replace: 'retainAfterReset(missing) { return;',
      },
    ],
    faults: ['rebuildStore'],
    checker: 'leased-keys',
  },
  {
    name: 'never-resumes',
    patches: [
      {
        file: 'registrator/agent/overrides',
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

export const BUGS: readonly Bug[] = [...OUTAGE_BUGS, ...ROLLOUT_BUGS, ...RELOAD_BUGS, ...ROUTE_BUGS];

export function findBug(name: string): Bug {
  const bug = BUGS.find((candidate) => candidate.name === name);
  if (bug === undefined)
    throw new Error(`unknown bug ${name}; use ${BUGS.map((candidate) => candidate.name).join(', ')}`);
  return bug;
}
