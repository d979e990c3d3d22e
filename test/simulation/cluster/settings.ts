/**
 * Settings derived from a seed: the faults and their intensity, the number of members and clients, and their
 * configuration. As in swarm testing, each fault is disabled in about half of the runs, because faults can mask each
 * other.
 */
import { Prng } from '../../../core/util/prng.ts';

/** The faults that the nemesis can inject. */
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
  /** Mean time between faults, and maximum duration of a partition or pause. */
  strokeMs: number;
  lastingMs: number;
  faults: readonly Fault[];
  /** Mean time between membership changes, or 0 to disable them. */
  memberChangeMs: number;
  /** Mean time between changes to tokens and host credentials, or 0 to disable them. */
  credentialMs: number;
  /** Whether members stay offline while the operator replaces every peer they know about (turnover.ts). */
  turnover: boolean;
  /** The operator removes a voter only if the voter count exceeds this. */
  votersMin: number;
  /** Per-message probabilities. */
  loss: number;
  duplication: number;
  spike: number;
  /** Base message delay, random jitter that reorders messages, and a rare latency spike. */
  delayMs: number;
  jitterMs: number;
  spikeMs: number;
  /** Maximum latency of a disk operation and of a backend commit. */
  diskMs: number;
  commitMs: number;
  sectorBytes: number;
  segmentBytes: number;
  /** Clocks run at between 1 - drift and 1 + drift times the rate of true time. */
  drift: number;
  preVote: boolean;
  /** Maximum client think time between operations. */
  thinkMs: number;
  clientTimeoutMs: number;
  keys: number;
  /** Probabilities of operations that are enabled in only some runs. */
  leases: number;
  compactions: number;
  /** Interval at which remaining lease TTLs are checkpointed to the log. */
  checkpointMs: number;
  /** The probability that a watcher reads slowly. */
  slowReader: number;
  applyEntriesMax: number;
  /** Number of log entries retained for slow followers. Followers that are further behind get a snapshot. */
  keepEntries: number;
  /** Approximate snapshot chunk size. */
  chunkBytes: number;
  /** Number of members that remain down after the fault phase. The rest must still make progress. */
  staysDead: number;
}

/** Maximum relative drift of a member's clock. */
export const DRIFT_MAX = 0.05;

export function deriveSettings(seed: number): Settings {
  const prng = new Prng(seed);
  const pickZeroOrUpTo = (max: number) => (prng.int(2) === 0 ? 0 : prng.float() * max);
  const pickBetween = (low: number, high: number) => low + prng.float() * (high - low);
  const members = prng.int(3) === 0 ? 5 : 3;
  const settings = {
    seed,
    members,
    clients: 2 + prng.int(4),
    keepers: prng.int(3),
    watchers: prng.int(4),
    faultMs: pickBetween(10_000, 25_000),
    strokeMs: pickBetween(300, 3_000),
    lastingMs: pickBetween(500, 6_000),
    faults: FAULTS.filter(() => prng.int(2) === 0),
    memberChangeMs: prng.int(2) === 0 ? 0 : pickBetween(500, 4_000),
    credentialMs: seed % 3 === 0 ? 100 : 0,
    turnover: false,
    votersMin: 1 + prng.int(3),
    loss: pickZeroOrUpTo(0.2),
    duplication: pickZeroOrUpTo(0.2),
    spike: pickZeroOrUpTo(0.05),
    delayMs: pickBetween(0.2, 5),
    jitterMs: pickZeroOrUpTo(40),
    spikeMs: 3_000,
    diskMs: prng.int(3) === 0 ? pickBetween(10, 150) : pickBetween(0.2, 5),
    commitMs: prng.int(2) === 0 ? pickBetween(200, 3_000) : 20,
    sectorBytes: prng.int(2) === 0 ? 512 : 4096,
    segmentBytes: [2048, 4096, 16_384][prng.int(3)]!,
    drift: pickZeroOrUpTo(DRIFT_MAX),
    preVote: prng.int(5) > 0,
    thinkMs: pickBetween(10, 200),
    clientTimeoutMs: pickBetween(500, 4_000),
    keys: 1 + prng.int(6),
    leases: pickZeroOrUpTo(0.25),
    compactions: pickZeroOrUpTo(0.03),
    checkpointMs: pickBetween(500, 5_000),
    slowReader: pickZeroOrUpTo(0.2),
    applyEntriesMax: prng.int(2) === 0 ? 1 + prng.int(4) : 1_000,
    keepEntries: [0, 3, 30, 5_000][prng.int(4)]!,
    chunkBytes: prng.int(2) === 0 ? 300 : 10_000,
    staysDead: prng.int(1 + (members - 1) / 2),
  };
  return prng.int(4) > 0 ? settings : { ...settings, turnover: true, memberChangeMs: pickBetween(150, 600) };
}
