/**
 * Planted bugs in the Raft driver (disk write ordering, snapshots, forwarded requests, reads), applied as patches to
 * core/node and core/log.
 */
import { type PlantedBug, STALLED_LEADER_SETTINGS } from './planted-bug.ts';

const ALL_CHECKERS = ['raft', 'assert', 'state', 'replay', 'start', 'linearizability', 'liveness', 'watch', 'error'];
/** Members fall behind and crash while catching up. */
const SNAPSHOT_SETTINGS = {
  keepEntries: 0,
  faults: ['crashInInstall', 'cutPair', 'split', 'powerLoss', 'kill'],
  strokeMs: 600,
  lastingMs: 3_000,
  thinkMs: 20,
  chunkBytes: 300,
} as const;
/** Messages are delayed and duplicated, and leadership changes often. */
const FORWARDING_SETTINGS = {
  faults: ['isolateLeader', 'crashLeader', 'transfer', 'split'],
  strokeMs: 700,
  lastingMs: 2_000,
  loss: 0.15,
  duplication: 0.2,
  jitterMs: 40,
  spike: 0.05,
  thinkMs: 20,
} as const;

export const DRIVER_BUGS: readonly PlantedBug[] = [
  {
    name: 'forwarded batches are not deduplicated',
    patches: [
      {
        file: 'core/node/forward-inbox',
        find: 'const outcome = sender.known.get(forward.batch);',
        replace: 'const outcome = undefined;',
      },
    ],
    settings: FORWARDING_SETTINGS,
    checkers: ['state', 'replay'],
    schedulesMax: 10,
  },
  {
    name: 'a forwarded batch is resent to a different leader',
    patches: [
      {
        file: 'core/node/forwards',
        find: 'if (batch.accepted || batch.term !== term ||',
        replace: 'batch.term = term; if (batch.accepted ||',
      },
    ],
    settings: FORWARDING_SETTINGS,
    checkers: ['state', 'replay'],
    schedulesMax: 50,
  },
  {
    name: 'a forwarded batch is abandoned before its term has ended',
    patches: [{ file: 'core/node/forwards', find: 'if (batch.term < term)', replace: 'if (batch.term <= term)' }],
    settings: FORWARDING_SETTINGS,
    checkers: ['state', 'replay', 'assert'],
    schedulesMax: 20,
  },
  {
    name: 'requests with an unknown outcome are retried after a snapshot',
    patches: [
      {
        file: 'core/node/forwards',
        find: "this.#proposals.reject(this.#removeBatch(batch), rosterError('Timeout'));",
        replace: 'this.#proposals.requeue(this.#removeBatch(batch));',
      },
    ],
    settings: { ...FORWARDING_SETTINGS, keepEntries: 0, faults: ['cutPair', 'split', 'pause'], lastingMs: 4_000 },
    checkers: ['state', 'replay'],
    schedulesMax: 100,
  },
  {
    name: 'a deposed leader renews a lease (#12528)',
    patches: [
      {
        file: 'core/node/lease-operations',
        find: 'this.#deps.linearizableRead((error) => {',
        replace: '((run) => run())((error) => {',
      },
    ],
    settings: {
      ...STALLED_LEADER_SETTINGS,
      strokeMs: 7_000,
      keepers: 8,
      leases: 0,
      members: 3,
      clients: 1,
      watchers: 0,
      faultMs: 25_000,
    },
    checkers: ['leases'],
    schedulesMax: 100,
  },
  {
    name: 'reads wait for the read index but not for its entries to be applied',
    patches: [
      {
        file: 'core/node/reads',
        find: 'this.#confirmedRounds[readyCount].index <= appliedIndex',
        replace: 'appliedIndex >= 0',
      },
    ],
    settings: { jitterMs: 40, thinkMs: 10 },
    checkers: ['replay', 'linearizability'],
    schedulesMax: 20,
  },
  {
    name: 'the log is trimmed before the state is durable (reliability rule 6)',
    patches: [
      {
        file: 'core/node/backend-commits',
        find: 'const index = this.#deps.machine.appliedIndex;\n        this.#deps.machine.commit(',
        replace:
          'const index = this.#deps.machine.appliedIndex;\n        this.#durableIndex = index; this.#trim();\n        this.#deps.machine.commit(',
      },
    ],
    settings: {
      keepEntries: 0,
      commitMs: 2_000,
      faults: ['kill', 'powerLoss', 'crashInTurn'],
      strokeMs: 500,
      segmentBytes: 2048,
    },
    checkers: ['start'],
    schedulesMax: 20,
  },
  {
    name: 'the log is reset before the snapshot is installed',
    patches: [
      {
        file: 'core/node/log-writer',
        find: 'this.#deps.machine.install(content, point, (error) => {',
        replace:
          'this.#deps.wal.reset(point.index, point.term, { ...(ready.hardState ?? this.#hardState), commit: point.index }, () => {});\n            this.#deps.machine.install(content, point, (error) => {',
      },
    ],
    settings: SNAPSHOT_SETTINGS,
    checkers: ['start'],
    schedulesMax: 50,
  },
  {
    name: "installing a snapshot erases the member's vote",
    patches: [
      {
        file: 'core/node/log-writer',
        find: 'this.#hardState = { ...hardState, commit: point.index };',
        replace: 'this.#hardState = { ...hardState, vote: 0n, commit: point.index };',
      },
    ],
    settings: SNAPSHOT_SETTINGS,
    checkers: ['raft'],
    schedulesMax: 20,
  },
  {
    name: 'startup does not reset a log that lags behind the snapshot (#13766)',
    patches: [
      {
        file: 'core/log/after-snapshot',
        find: 'else if (resetTo === undefined)',
        replace: 'else if (resetTo !== null)',
      },
    ],
    settings: { ...SNAPSHOT_SETTINGS, faults: ['crashInInstall'] },
    checkers: ['start', 'assert', 'raft'],
    schedulesMax: 100,
  },
  {
    name: 'a duplicate snapshot chunk is accepted',
    patches: [
      {
        file: 'core/node/snapshot-receiver',
        find: 'if (chunk.from !== incoming.from)\n            return;',
        replace: '',
      },
      {
        file: 'core/node/snapshot-receiver',
        find: 'crc32(chunk.rows, incoming.crc) !== chunk.crc',
        replace: 'chunk.crc < 0',
      },
    ],
    settings: { ...SNAPSHOT_SETTINGS, duplication: 0.3, loss: 0.1, jitterMs: 40 },
    checkers: ALL_CHECKERS,
    schedulesMax: 100,
  },
  {
    name: 'request IDs are reused after a restart',
    patches: [{ file: 'core/node/id-generator', find: 'BigInt(Math.floor(nowMs)) << COUNT_BITS', replace: '1n' }],
    settings: { faults: ['kill', 'crashAll'], strokeMs: 1_000 },
    checkers: ['state', 'replay', 'assert'],
    schedulesMax: 10,
  },
  {
    name: 'a new leader expires leases before applying earlier entries',
    patches: [
      {
        file: 'core/lease/lessor',
        find: 'now + lease.initialTtlSeconds * 1000 + extraMs',
        replace: 'now + lease.initialTtlSeconds * 400',
      },
    ],
    settings: { leases: 0.5, faults: ['crashLeader', 'transfer', 'isolateLeader'], strokeMs: 1_500 },
    checkers: ['leases'],
    schedulesMax: 50,
  },
];
