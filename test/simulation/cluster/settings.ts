/**
 * The settings that follow from a seed: the faults and their strength, the number of members and clients, and their
 * configuration. As in swarm testing, every fault is absent from about half of the runs, because faults hide each
 * other.
 */
import { Prng } from '../../../core/util/prng.ts';

/** The faults that the nemesis can cause. */
export const FAULTS = [
  'split',
  'cutPair',
  'cutOneWay',
  'isolateLeader',
  'powerLoss',
  'kill',
  'crashInTurn',
  'crashInInstall',
  'crashLeader',
  'crashAll',
  'pause',
  'pauseLeader',
  'stallLeader',
  'syncError',
  'commitError',
  'diskFull',
  'diskStall',
  'bitRot',
  'stop',
  'transfer',
] as const;
export type Fault = (typeof FAULTS)[number];

export interface Settings {
  seed: number;
  members: number;
  clients: number;
  /** Clients that only hold a lease. */
  keepers: number;
  watchers: number;
  faultMs: number;
  /** The mean time between two faults, and the longest duration of a cut or pause. */
  strokeMs: number;
  lastingMs: number;
  faults: readonly Fault[];
  /** The mean time between two membership changes, or 0 for none. */
  memberChangeMs: number;
  /** Whether members stay away while the operator replaces all others that they know (turnover.ts). */
  turnover: boolean;
  /** The operator removes a voter only if there are more than this. */
  votersMin: number;
  /** Probabilities per message. */
  loss: number;
  duplication: number;
  spike: number;
  /** The minimum delay of a message, a random addition that reorders messages, and a rare large one. */
  delayMs: number;
  jitterMs: number;
  spikeMs: number;
  /** The longest duration of a disk operation and of a commit of the backend. */
  diskMs: number;
  commitMs: number;
  sectorBytes: number;
  segmentBytes: number;
  /** Clocks run between 1 - drift and 1 + drift times as fast as true time. */
  drift: number;
  preVote: boolean;
  /** The longest pause of a client between two operations. */
  thinkMs: number;
  clientTimeoutMs: number;
  keys: number;
  /** Probabilities of operations that only some runs have. */
  leases: number;
  compactions: number;
  /** The interval at which the remaining time of leases is written to the log. */
  checkpointMs: number;
  /** The probability that a watcher reads slowly. */
  slowReader: number;
  applyEntriesMax: number;
  /** The number of log entries kept for slow followers. Others get a snapshot. */
  keepEntries: number;
  /** The approximate size of the chunks of a snapshot. */
  chunkBytes: number;
  /** The number of members that stay dead after the faults, while the others must make progress. */
  staysDead: number;
}

/** The largest deviation of a member's clock from true time. */
export const DRIFT_MAX = 0.05;

export function settingsOf(seed: number): Settings {
  const prng = new Prng(seed);
  const sometimes = (most: number) => (prng.int(2) === 0 ? 0 : prng.float() * most);
  const between = (low: number, high: number) => low + prng.float() * (high - low);
  const members = prng.int(3) === 0 ? 5 : 3;
  const settings = {
    seed,
    members,
    clients: 2 + prng.int(4),
    keepers: prng.int(3),
    watchers: prng.int(4),
    faultMs: between(10_000, 25_000),
    strokeMs: between(300, 3_000),
    lastingMs: between(500, 6_000),
    faults: FAULTS.filter(() => prng.int(2) === 0),
    memberChangeMs: prng.int(2) === 0 ? 0 : between(500, 4_000),
    turnover: false,
    votersMin: 1 + prng.int(3),
    loss: sometimes(0.2),
    duplication: sometimes(0.2),
    spike: sometimes(0.05),
    delayMs: between(0.2, 5),
    jitterMs: sometimes(40),
    spikeMs: 3_000,
    diskMs: prng.int(3) === 0 ? between(10, 150) : between(0.2, 5),
    commitMs: prng.int(2) === 0 ? between(200, 3_000) : 20,
    sectorBytes: prng.int(2) === 0 ? 512 : 4096,
    segmentBytes: [2048, 4096, 16_384][prng.int(3)]!,
    drift: sometimes(DRIFT_MAX),
    preVote: prng.int(5) > 0,
    thinkMs: between(10, 200),
    clientTimeoutMs: between(500, 4_000),
    keys: 1 + prng.int(6),
    leases: sometimes(0.25),
    compactions: sometimes(0.03),
    checkpointMs: between(500, 5_000),
    slowReader: sometimes(0.2),
    applyEntriesMax: prng.int(2) === 0 ? 1 + prng.int(4) : 1_000,
    keepEntries: [0, 3, 30, 5_000][prng.int(4)]!,
    chunkBytes: prng.int(2) === 0 ? 300 : 10_000,
    staysDead: prng.int(1 + (members - 1) / 2),
  };
  return prng.int(4) > 0 ? settings : { ...settings, turnover: true, memberChangeMs: between(150, 600) };
}
