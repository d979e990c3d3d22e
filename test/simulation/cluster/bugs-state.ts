/** Planted bugs in the replicated state (store, watches, leases, membership) and its snapshots. */
import type { PlantedBug } from './planted-bug.ts';

const ALL_CHECKERS = ['raft', 'assert', 'state', 'replay', 'start', 'linearizability', 'liveness', 'watch', 'error'];
const SNAPSHOT_SETTINGS = {
  keepEntries: 0,
  faults: ['cutPair', 'split', 'pause', 'crashInInstall'],
  strokeMs: 600,
  lastingMs: 4_000,
  thinkMs: 20,
} as const;
const COMPACTION_SETTINGS = { compactions: 0.1, keys: 2, watchers: 3 } as const;

export const STATE_BUGS: readonly PlantedBug[] = [
  {
    name: "a restarted member forgets which hosts' names are taken",
    patches: [
      {
        file: 'core/auth/credentials',
        find: 'for (const credential of this.#records.values())\n            this.#addToIndexes(credential);',
        replace: '',
      },
    ],
    settings: { credentialMs: 50, faults: ['crashAll'], strokeMs: 3_000 },
    checkers: ['credentials', 'state'],
    schedulesMax: 10,
  },
  {
    name: 'authors are not stored with their changes',
    patches: [{ file: 'core/apply/state-machine', find: 'this.store.authors.flush();', replace: '' }],
    settings: { faults: ['kill', 'crashAll'], strokeMs: 1_000 },
    checkers: ['state'],
    schedulesMax: 10,
  },
  {
    name: 'entry timestamps are not replicated to followers',
    patches: [{ file: 'core/node/entry-time', find: 'stamped[at] = rest;', replace: '' }],
    checkers: ['state', 'assert'],
    schedulesMax: 10,
  },
  {
    name: 'the applied index is persisted ahead of its entry (#13766)',
    patches: [
      {
        file: 'core/apply/state-machine',
        find: 'writeAppliedState(this.backend, this.#applied);',
        replace: 'writeAppliedState(this.backend, { ...this.#applied, index: this.#applied.index + 1 });',
      },
    ],
    checkers: ALL_CHECKERS,
    schedulesMax: 10,
  },
  {
    name: "the applied index is persisted without the entry's effects",
    patches: [
      {
        file: 'server/storage/memory/memory-backend',
        find: 'for (const bucket of BUCKETS) {\n            const tree',
        replace:
          "for (const bucket of BUCKETS) {\n            if (bucket === 'lease') continue;\n            const tree",
      },
    ],
    settings: { leases: 0.4, faults: ['kill', 'crashAll'], strokeMs: 1_500 },
    checkers: ALL_CHECKERS,
    schedulesMax: 10,
  },
  {
    name: 'configuration changes are not persisted (#19557)',
    patches: [
      {
        file: 'core/apply/applied',
        find: 'if (conf.voters.length === 0)',
        replace: "if (backend.get('meta', CONF_STATE_KEY) !== undefined)",
      },
    ],
    settings: { memberChangeMs: 500, faults: ['kill', 'crashAll', 'powerLoss'], strokeMs: 700 },
    checkers: ALL_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'membership is not restored from a snapshot (#14571)',
    patches: [
      {
        file: 'core/apply/state-machine',
        find: 'this.membership.restore(this.backend);',
        replace: 'if (this.membership.members.length === 0) this.membership.restore(this.backend);',
      },
    ],
    settings: { ...SNAPSHOT_SETTINGS, memberChangeMs: 500 },
    checkers: ALL_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a snapshot is installed before it is durable',
    patches: [
      {
        file: 'core/apply/state-writer',
        find: 'this.backend.commit((error) => done(failure ?? error));',
        replace: 'done(failure);',
      },
    ],
    settings: SNAPSHOT_SETTINGS,
    checkers: ALL_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a snapshot omits a bucket',
    patches: [
      {
        file: 'core/apply/state-reader',
        find: 'if (isLocalRow(bucket, key))',
        replace: "if (isLocalRow(bucket, key) || bucket === 'lease')",
      },
    ],
    settings: { ...SNAPSHOT_SETTINGS, leases: 0.4 },
    checkers: ALL_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'watchers do not catch up after a snapshot (#15271)',
    patches: [{ file: 'core/watch/watch-hub', find: 'if (from <= store.revision)', replace: 'if (from < 0)' }],
    settings: { ...SNAPSHOT_SETTINGS, watchers: 3 },
    checkers: ['watch'],
    schedulesMax: 100,
  },
  {
    name: 'watchers are rewound after a snapshot (#15271)',
    patches: [
      {
        file: 'core/watch/watch-hub',
        find: 'const from = Math.max(deliveredRevision + 1, watcher.startRevision);',
        replace: 'const from = watcher.startRevision;',
      },
    ],
    settings: { ...SNAPSHOT_SETTINGS, watchers: 3 },
    checkers: ['watch'],
    schedulesMax: 100,
  },
  {
    name: 'a progress notification overtakes events (#15220)',
    patches: [{ file: 'core/watch/watch-stream', find: 'this.unsynced.size > 0 ||', replace: '' }],
    settings: { watchers: 3, slowReader: 0.2, thinkMs: 10 },
    checkers: ['watch'],
    schedulesMax: 50,
  },
  {
    name: 'a slow watcher receives duplicate events (#17247)',
    patches: [
      {
        file: 'core/watch/catch-up',
        find: 'if (nextRevision < from || nextRevision > revision)',
        replace: 'if (nextRevision < from)',
      },
    ],
    settings: { watchers: 3, slowReader: 0.2, thinkMs: 10 },
    checkers: ['watch', 'assert'],
    schedulesMax: 100,
  },
  {
    name: "compacting at a delete's revision drops the tombstone (#18089)",
    patches: [
      {
        file: 'core/mvcc/key-index',
        find: 'if (this.ended && this.lastMain < main)',
        replace: 'if (this.ended && this.lastMain <= main)',
      },
    ],
    settings: COMPACTION_SETTINGS,
    checkers: ['watch', 'state', 'replay', 'assert'],
    schedulesMax: 200,
  },
  {
    name: 'compaction removes revisions that are still readable',
    patches: [
      {
        file: 'core/mvcc/key-index',
        find: 'return this.findNewestIndex(main) > before ? before + 1 : Math.max(0, before);',
        replace: 'return this.findNewestIndex(main) > before ? before + 1 : Math.max(0, before + 1);',
      },
    ],
    settings: COMPACTION_SETTINGS,
    checkers: ALL_CHECKERS,
    schedulesMax: 20,
  },
  {
    name: "a transaction's result depends on compaction progress (#18667)",
    patches: [
      { file: 'core/apply/txn', find: 'revision < this.#store.compactRevision', replace: 'revision < 0' },
      { file: 'core/mvcc/reader', find: 'if (revision < view.compacted)', replace: 'if (revision < 0)' },
    ],
    settings: COMPACTION_SETTINGS,
    checkers: ALL_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a renewal leaves a stale checkpoint in the log (PR 13508)',
    patches: [
      {
        file: 'core/lease/checkpoints',
        find: 'const seconds = this.guaranteedSeconds(lease);',
        replace: 'const seconds = lease.ttlSeconds;',
      },
    ],
    // Leases are renewed once, late in their TTL, and never again.
    settings: {
      leases: 0.12,
      thinkMs: 100,
      clients: 5,
      checkpointMs: 500,
      faults: ['crashLeader', 'transfer'],
      strokeMs: 2_500,
      faultMs: 25_000,
      memberChangeMs: 0,
    },
    checkers: ['leases'],
    schedulesMax: 300,
  },
  {
    name: 'an expired lease can be renewed (PR 20615)',
    patches: [
      {
        file: 'core/lease/lessor',
        find: 'if (this.#computeExpiryMs(lease) <= now)',
        replace: 'if (lease.expiresAtMs < 0)',
      },
    ],
    settings: { leases: 0.7, clients: 5, thinkMs: 30 },
    checkers: ['leases'],
    schedulesMax: 200,
  },
  {
    name: 'a restart detaches keys from their lease',
    patches: [{ file: 'core/mvcc/restore', find: 'leases.attach(lease, key);', replace: ';' }],
    settings: { leases: 0.5, faults: ['kill', 'crashAll'], strokeMs: 1_000 },
    checkers: ALL_CHECKERS,
    schedulesMax: 20,
  },
  {
    name: 'a member update promotes a learner to voter (#21694)',
    patches: [
      {
        file: 'core/membership/membership',
        find: 'this.#put({ ...member, name, clientURLs: [...clientURLs] });',
        replace: 'this.#put({ ...member, name, clientURLs: [...clientURLs], isLearner: false });',
      },
    ],
    settings: { memberChangeMs: 500 },
    checkers: ['state', 'liveness', 'assert'],
    schedulesMax: 20,
  },
];
