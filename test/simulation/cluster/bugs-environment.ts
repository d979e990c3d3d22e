/**
 * Planted disk, network, clock and client bugs, at the boundary between members and their environment (see bugs.ts).
 */
import type { PlantedBug } from './planted-bug.ts';

/** The checkers that detect lost or overwritten entries. */
const DATA_LOSS_CHECKERS = ['raft', 'replay', 'start', 'assert', 'state'];

export const ENVIRONMENT_BUGS: readonly PlantedBug[] = [
  {
    name: 'responses are sent before the write is durable (#14370)',
    bug: 'hastyLog',
    checkers: ['raft'],
    schedulesMax: 5,
  },
  {
    name: 'responses are sent before the write is durable, with the durability check disabled',
    bug: 'hastyLogUnwatched',
    checkers: DATA_LOSS_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'the disk loses acknowledged writes on power loss',
    bug: 'lyingDisk',
    checkers: DATA_LOSS_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'a vote is lost on restart',
    bug: 'votelessLog',
    settings: { faults: ['kill', 'crashAll', 'crashInTurn'], strokeMs: 300, preVote: false, members: 5, jitterMs: 40 },
    checkers: ['raft'],
    schedulesMax: 100,
  },
  {
    name: 'a candidate overstates its log length (paper 5.4.1)',
    bug: 'boastfulCandidate',
    checkers: ['raft', 'assert', 'state'],
    schedulesMax: 50,
  },
  {
    name: 'the leader commits entries that it has only sent (paper 5.3)',
    bug: 'hastyCommit',
    checkers: DATA_LOSS_CHECKERS,
    schedulesMax: 50,
  },
  {
    name: 'one vote is counted under two member IDs',
    bug: 'twoNames',
    // With three members, two votes would be a majority anyway.
    settings: {
      members: 5,
      memberChangeMs: 0,
      preVote: false,
      faults: ['split', 'isolateLeader', 'crashAll'],
      strokeMs: 400,
      jitterMs: 40,
    },
    checkers: ['raft', 'assert', 'state'],
    schedulesMax: 50,
  },
  { name: 'the state machine skips an entry', bug: 'skippingMachine', checkers: ['state'], schedulesMax: 10 },
  {
    name: 'a backend commit omits some rows (#14685)',
    bug: 'commitLosesKeys',
    checkers: ['state', 'start', 'assert'],
    schedulesMax: 20,
  },
  {
    name: 'reads skip the quorum check',
    bug: 'localReads',
    checkers: ['replay', 'linearizability'],
    schedulesMax: 20,
  },
  { name: 'a client proposes a request twice', bug: 'proposedTwice', checkers: ['replay'], schedulesMax: 5 },
  { name: 'a clock runs at double speed', bug: 'fastClock', checkers: ['leases'], schedulesMax: 20 },
  { name: 'a watch drops a response', bug: 'lossyWatch', checkers: ['watch'], schedulesMax: 10 },
  { name: 'a watch resumes one revision too late (#19179)', bug: 'resumedLate', checkers: ['watch'], schedulesMax: 10 },
];
