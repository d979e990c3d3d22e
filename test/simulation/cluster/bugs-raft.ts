/** Planted bugs in Raft itself, applied as patches to core/raft. */
import { type PlantedBug, STALLED_LEADER_SETTINGS } from './planted-bug.ts';

const LOG_CHECKERS = ['raft', 'assert', 'state', 'replay', 'start', 'error'];
/** Frequent leader changes. */
const LEADER_CHURN = {
  faults: ['isolateLeader', 'crashLeader', 'split', 'cutOneWay'],
  strokeMs: 400,
  lastingMs: 2_500,
  memberChangeMs: 0,
} as const;
/** Frequent membership changes. */
const MEMBERSHIP_CHURN = {
  memberChangeMs: 500,
  votersMin: 2,
  leases: 0,
  compactions: 0,
  applyEntriesMax: 1_000,
} as const;

export const RAFT_BUGS: readonly PlantedBug[] = [
  {
    name: 'the leader counts its own unsynced entries toward quorum (#14370)',
    patches: [
      {
        file: 'core/raft/leadership',
        find: 'this.#replication.broadcast(this.#term);\n        return undefined;',
        replace:
          'this.#tracker.self.recordAck(this.#log.lastIndex);\n this.#replication.broadcast(this.#term);\n return undefined;',
      },
    ],
    settings: { faults: ['crashAll'], strokeMs: 1_500, diskMs: 150, members: 3, memberChangeMs: 0, watchers: 0 },
    checkers: LOG_CHECKERS,
    schedulesMax: 100,
  },
  {
    name: 'entries from earlier terms are committed by counting replicas (paper figure 8)',
    patches: [
      {
        file: 'core/raft/leadership',
        find: 'if (index <= this.#log.committed || this.#log.term(index) !== this.#term)',
        replace: 'if (index <= this.#log.committed)',
      },
      // Without this limit, the term's first entry almost always arrives in the same message.
      { file: 'core/node/raft-config', find: 'appendBytesMax: APPEND_BYTES_MAX,', replace: 'appendBytesMax: 1,' },
    ],
    // The bug can surface only after the old entry reaches a majority and before the new term's first entry does. Slow
    // messages widen that window, and only leaders are partitioned so that a new leader can be elected.
    settings: {
      ...LEADER_CHURN,
      faults: ['isolateLeader'],
      members: 3,
      clients: 2,
      thinkMs: 100,
      strokeMs: 700,
      lastingMs: 900,
      faultMs: 30_000,
      delayMs: 140,
      jitterMs: 0,
      spike: 0,
      loss: 0,
      diskMs: 20,
      preVote: false,
      watchers: 0,
      keepers: 0,
    },
    checkers: LOG_CHECKERS,
    schedulesMax: 300,
  },
  {
    name: 'votes are granted to candidates with outdated logs (paper 5.4.1)',
    patches: [
      { file: 'core/raft/election', find: ' && this.#log.isUpToDate(message.index, message.log_term)', replace: '' },
    ],
    settings: LEADER_CHURN,
    checkers: LOG_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a member votes twice in one term',
    patches: [
      {
        file: 'core/raft/election',
        find: 'const canVote = this.#vote === message.from ||',
        replace: 'const canVote = message.term === this.#term ||',
      },
    ],
    settings: { ...LEADER_CHURN, members: 5, preVote: false, jitterMs: 40 },
    checkers: ['raft', 'assert'],
    schedulesMax: 100,
  },
  {
    name: 'a vote is sent before it is durable',
    patches: [
      {
        file: 'core/raft/outbox',
        find: 'case RaftMessageType.values.TIMEOUT_NOW:',
        replace: 'case RaftMessageType.values.TIMEOUT_NOW:\n        case RaftMessageType.values.VOTE_RESPONSE:',
      },
    ],
    checkers: ['raft'],
    schedulesMax: 5,
  },
  {
    name: 'a stale APPEND truncates the log (paper figure 2, AppendEntries 3)',
    patches: [
      {
        file: 'core/raft/log',
        find: 'if (conflict >= 0) {\n            this.#truncate(entries[conflict].index);\n            for (let i = conflict;',
        replace:
          'if (entries.length > 0 && entries[0].index > this.#committedIndex) {\n            this.#truncate(entries[0].index);\n            for (let i = 0;',
      },
    ],
    settings: { jitterMs: 40, spike: 0.05, duplication: 0.2, faults: ['crashLeader', 'isolateLeader'], strokeMs: 500 },
    checkers: LOG_CHECKERS,
    schedulesMax: 200,
  },
  {
    name: 'entries are appended without checking the previous entry (paper figure 2, AppendEntries 2)',
    patches: [
      {
        file: 'core/raft/log',
        find: 'if (this.term(prevIndex) !== prevTerm)\n            return undefined;',
        replace: 'if (this.term(prevIndex) === undefined)\n            return undefined;',
      },
    ],
    settings: LEADER_CHURN,
    checkers: LOG_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a heartbeat commits entries that the follower may not have',
    patches: [
      {
        file: 'core/raft/replication',
        find: 'message.commit = Math.max(peer.ackedCommit, Math.min(peer.match, this.#log.committed));',
        replace: 'message.commit = this.#log.committed;',
      },
      {
        file: 'core/raft/follower',
        find: 'this.#log.commitTo(message.commit);',
        replace: 'this.#log.commitTo(Math.min(message.commit, this.#log.lastIndex));',
      },
    ],
    settings: LEADER_CHURN,
    checkers: LOG_CHECKERS,
    schedulesMax: 100,
  },
  {
    name: 'a ReadIndex round is reused (#20418)',
    patches: [
      {
        file: 'core/raft/read-only',
        find: 'this.#pendingReads.push({ context, index, round: ++this.#round });',
        replace: 'this.#pendingReads.push({ context, index, round: (this.#round = 1) });',
      },
      {
        file: 'core/raft/leadership',
        find: 'this.#reads.add(context, this.#log.committed);',
        replace: 'this.#reads.add(context, this.#log.committed); this.#confirmReads();',
      },
    ],
    settings: STALLED_LEADER_SETTINGS,
    checkers: ['replay', 'linearizability'],
    schedulesMax: 50,
  },
  {
    name: "ReadIndex is served before the term's first commit (PR 12762)",
    patches: [
      {
        file: 'core/raft/leadership',
        find: 'if (this.hasCommittedInTerm)\n            this.#beginRead(context);',
        replace: 'if (this.#term > 0)\n            this.#beginRead(context);',
      },
    ],
    settings: { ...LEADER_CHURN, diskMs: 100, thinkMs: 10 },
    checkers: ['replay', 'linearizability'],
    schedulesMax: 200,
  },
  {
    name: "a membership change is accepted before the term's first commit (Ongaro 2015)",
    patches: [
      {
        file: 'core/raft/leadership',
        find: 'this.#pendingConfIndex = this.#termStartIndex;',
        replace: 'this.#pendingConfIndex = 0;',
      },
      // Apply a change as soon as it is appended, as in the Raft dissertation. This is safe only with the rule that the
      // previous patch removes.
      {
        file: 'core/raft/leadership',
        find: 'this.#appendConfChange(data);',
        replace: 'this.#appendConfChange(data);\n        this.#tracker.useLatestConf(conf, this.#log.lastIndex);',
      },
    ],
    settings: {
      ...MEMBERSHIP_CHURN,
      faults: ['split'],
      strokeMs: 300,
      lastingMs: 900,
      faultMs: 30_000,
      memberChangeMs: 10,
      turnover: false,
      members: 4,
      loss: 0.2,
      preVote: false,
      clients: 0,
      watchers: 0,
      keepers: 0,
    },
    checkers: [...LOG_CHECKERS, 'liveness', 'linearizability'],
    schedulesMax: 1_000,
  },
  {
    name: 'concurrent membership changes are allowed',
    patches: [
      {
        file: 'core/raft/leadership',
        find: 'return this.#log.applied >= this.#pendingConfIndex &&',
        replace: 'return ',
      },
      {
        file: 'core/raft/leadership',
        find: 'if (this.#log.applied < this.#pendingConfIndex)\n            return preconditionError',
        replace: 'if (this.#term < 0)\n            return preconditionError',
      },
    ],
    settings: { ...MEMBERSHIP_CHURN, memberChangeMs: 150, diskMs: 100 },
    checkers: [...LOG_CHECKERS, 'liveness', 'linearizability'],
    schedulesMax: 300,
  },
  {
    name: 'learners count toward the commit quorum',
    patches: [
      {
        file: 'core/raft/tracker',
        find: 'reached = Math.min(reached, computeQuorumValue(values));',
        replace: `for (const id of this.#conf.learners) {
                const learner = this.peer(id);
                const low = values.indexOf(Math.min(...values));
                if (learner !== undefined && value(learner) > values[low]) values[low] = value(learner);
            }
            reached = Math.min(reached, computeQuorumValue(values));`,
      },
    ],
    // Learners must survive long enough on the leader's side of a partition.
    settings: {
      ...MEMBERSHIP_CHURN,
      faults: ['split'],
      strokeMs: 1_500,
      lastingMs: 4_000,
      memberChangeMs: 1_500,
      members: 3,
      votersMin: 3,
      watchers: 0,
      keepers: 0,
    },
    checkers: [...LOG_CHECKERS, 'linearizability', 'liveness'],
    schedulesMax: 300,
  },
  {
    name: 'a removed member still counts toward quorum (raft#300)',
    patches: [
      {
        file: 'core/raft/conf-change',
        find: 'voters.delete(node);',
        replace: 'if (type !== ConfChangeType.values.REMOVE) voters.delete(node);',
      },
    ],
    settings: MEMBERSHIP_CHURN,
    checkers: ['liveness', 'state', 'assert'],
    schedulesMax: 50,
  },
  {
    name: "a snapshot's configuration is not applied (raft@e515a67)",
    patches: [{ file: 'core/raft/follower', find: 'this.#tracker.switchToConf(conf, index);', replace: '' }],
    settings: MEMBERSHIP_CHURN,
    checkers: ['liveness', 'assert', 'state', 'start'],
    schedulesMax: 50,
  },
  {
    name: 'a follower with a higher term never notifies the leader (#8501)',
    patches: [
      {
        file: 'core/raft/election',
        find: 'if (isFromLeader(message.type) && (this.#config.checkQuorum || this.#config.preVote))',
        replace: 'if (isFromLeader(message.type) && message.term < 0)',
      },
    ],
    settings: {
      preVote: false,
      memberChangeMs: 0,
      faults: ['isolateLeader', 'split', 'cutOneWay', 'pause'],
      strokeMs: 600,
      staysDead: 1,
    },
    checkers: ['liveness'],
    schedulesMax: 200,
  },
  {
    name: 'vote requests with a stale term get no response (#9586)',
    patches: [
      {
        file: 'core/raft/election',
        find: 'else if (message.type === T.PRE_VOTE || message.type === T.VOTE) {',
        replace: 'else if (message.term < 0) {',
      },
    ],
    // One member has the newer log, another has the higher term, and the third is down.
    settings: {
      preVote: true,
      members: 3,
      memberChangeMs: 0,
      faults: ['transfer', 'isolateLeader', 'split'],
      strokeMs: 400,
      lastingMs: 2_500,
      loss: 0.2,
      watchers: 0,
      keepers: 0,
      faultMs: 12_000,
      staysDead: 1,
    },
    checkers: ['liveness'],
    schedulesMax: 300,
  },
  {
    name: 'acknowledgments do not free in-flight slots (raft#54)',
    patches: [{ file: 'core/raft/replication', find: 'peer.inflights.freeUpTo(message.index);', replace: ';' }],
    settings: { faultMs: 25_000, faults: [], loss: 0, thinkMs: 10, clients: 5, jitterMs: 0, spike: 0 },
    checkers: ['liveness'],
    schedulesMax: 50,
  },
];
