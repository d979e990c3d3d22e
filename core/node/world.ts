/**
 * The environment and settings of a node: disk, network, time, randomness, limits. The server provides real ones, the
 * simulator and the tests their own.
 */
import type { RosterError } from '../errors.ts';
import type { Machine } from '../machine/machine.ts';
import type { RaftPrng } from '../raft/config.ts';
import type { Contradiction } from '../raft/contradiction.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { Entry, HardState } from '../wire/stored.ts';
import type { PeerMessage } from './peer-message.ts';

/** The write-ahead log as used by the node (core/log/wal.ts). */
export interface NodeWal {
  /**
   * One durable write: the entries, which replace everything in the log from entries[0].index on, then the hard state.
   * Calls complete in order, and `done` is never called before `append` has returned. An error is final.
   */
  append(entries: readonly Entry[], hardState: HardState | undefined, done: (error?: Error) => void): void;
  /**
   * Drops the whole log and continues after entry `index` of `term`, which an installed snapshot includes. Completes in
   * order with `append`.
   */
  reset(index: number, term: number, hardState: HardState, done: (error?: Error) => void): void;
  /** Whether the disk has no room for more log. Releasing entries makes some. */
  readonly lacksSpace: boolean;
  /** Entries up to and including `index` are no longer needed. */
  release(index: number): void;
  /** Waits for pending writes. */
  close(done: (error?: Error) => void): void;
}

/** The content of the write-ahead log at start. */
export interface RecoveredLog {
  /** `undefined` for a new log. */
  hardState: HardState | undefined;
  /** Index and term of the entry before the first one; 0 and 0 at the beginning of the log. */
  prevIndex: number;
  prevTerm: number;
  entries: readonly Entry[];
}

/**
 * When messages are sent. `now`: at once, because a caller is waiting. `soon`: at the end of this turn, together with
 * others. `linger`: with the next message to the same member, or a moment later, because nothing depends on them.
 */
export type Pace = 'now' | 'soon' | 'linger';

export interface Transport {
  /** Sends messages to other members, by default `soon`. Any of them may be lost, delayed, duplicated or reordered. */
  send(messages: readonly PeerMessage[], pace?: Pace): void;
}

/** `complete`: everything has arrived. `dropped`: the snapshot is no longer needed. */
export type SnapshotPhase = 'begun' | 'complete' | 'failed' | 'dropped';

/** Called with the steps of the node, for metrics. Must have no other effect. */
export interface NodeObserver {
  /** Committed entries up to `lastIndex` are about to be applied. */
  applying(lastIndex: number): void;
  /** The entries are applied. */
  applied(): void;
  /** All callers waiting for them have been called back. */
  answered(): void;
  /** A transfer of a snapshot to or from `peer` has started or ended. */
  snapshot?(way: 'send' | 'receive', peer: bigint, phase: SnapshotPhase): void;
}

export interface World {
  wal: NodeWal;
  machine: Machine;
  transport: Transport;
  /** Runs `run` once, soon, after everything that arrived in this turn of the event loop has been handled. */
  schedule(run: () => void): void;
  /** Runs `run` once, after waiting requests have been handled, and not before `delayMs` have passed. */
  scheduleIdle(run: () => void, delayMs?: number): void;
  /** Used for the checksums of snapshot chunks. */
  crc32: Crc32;
  /** Wall-clock milliseconds: the times of changes, and what makes the request ids of different runs differ. */
  clock: { nowMs(): number };
  prng: RaftPrng;
  /**
   * A fatal error: the process that owns this node must stop it. Called at most once. With a `contradiction`, disk and
   * cluster do not match, and another start would fail in the same way.
   */
  onFatal(error: RosterError, contradiction?: Contradiction): void;
  /** This node has applied its own removal from the cluster, and must be stopped. */
  onRemoved?(): void;
  observer?: NodeObserver;
  /** The known leader has changed; 0n for none. `term` is the current one. */
  onLeader?(leader: bigint, term: number): void;
}

export interface NodeLimits {
  /** Limit on the encoded size of one request (etcd: --max-request-bytes). */
  requestBytesMax: number;
  /** Limits on pending requests, in number and bytes. */
  proposalsPendingMax: number;
  proposalBytesPendingMax: number;
  /** Limit on the bytes of requests proposed in one batch, and so in one write (at least one request). */
  batchBytesMax: number;
  /** Limit on waiting reads. */
  readsPendingMax: number;
  /**
   * Limit on the bytes of log in memory. It is reached only when the backend cannot keep up; new requests are then
   * rejected.
   */
  logBytesMax: number;
  /** Limits on the entries applied in one turn of the event loop, in number and bytes (at least one entry). */
  applyEntriesMax: number;
  applyBytesMax: number;
  /** The number of uncommitted writes after which the backend commits without waiting for the next tick. */
  commitWritesMax: number;
  /** The same in bytes of log, which stays in memory until then. */
  commitBytesMax: number;
  /**
   * Limit on the ticks between two commits of the backend. The log has already made every change durable, so this only
   * limits what a restart must replay; each commit competes with the log for the disk.
   */
  commitTicks: number;
  /**
   * With this many uncommitted writes or bytes of log, the next tick commits. A commit of this size delays requests by
   * about a millisecond, one of 10,000 writes by tens.
   */
  tickCommitWrites: number;
  tickCommitBytes: number;
  /** Log entries and bytes kept behind the durable state for followers that are slightly behind. */
  catchupEntries: number;
  catchupBytesMax: number;
  /** Bytes of log kept for a follower that is catching up and needs more than that. */
  followerBytesMax: number;
  /** Limit on the bytes of rows in one chunk of a snapshot (at least one row). */
  snapshotChunkBytes: number;
  /**
   * Limits on the revocations of expired leases, per second and pending at the same time. 100,000 leases that end
   * together are gone in 20 s, and most of what a member can write is left for other requests.
   */
  revokesPerSecondMax: number;
  revokesInFlightMax: number;
}

const MIB = 1024 * 1024;

export const NODE_LIMITS: Readonly<NodeLimits> = {
  requestBytesMax: 1.5 * MIB,
  proposalsPendingMax: 20_000,
  proposalBytesPendingMax: 256 * MIB,
  batchBytesMax: 8 * MIB,
  readsPendingMax: 100_000,
  logBytesMax: 1024 * MIB,
  applyEntriesMax: 1000,
  applyBytesMax: 4 * MIB,
  commitWritesMax: 10_000,
  commitBytesMax: 32 * MIB,
  commitTicks: 1,
  tickCommitWrites: 500,
  tickCommitBytes: MIB,
  catchupEntries: 5000,
  catchupBytesMax: 64 * MIB,
  followerBytesMax: 256 * MIB,
  snapshotChunkBytes: 64 * 1024,
  revokesPerSecondMax: 5000,
  revokesInFlightMax: 64,
};

export interface NodeConfig {
  id: bigint;
  /** Milliseconds between two calls of `tick` (etcd: --heartbeat-interval). */
  tickMs: number;
  /** Milliseconds without a leader before an election (etcd: --election-timeout). */
  electionMs: number;
  /** Milliseconds after which a request without a result fails with "timed out"; its outcome is unknown. */
  requestTimeoutMs: number;
  preVote: boolean;
  checkQuorum: boolean;
  limits: NodeLimits;
}

/** etcd's defaults: heartbeat 100 ms, election 1 s, requests 5 s + 2 elections. */
export function nodeConfig(id: bigint, changes: Partial<NodeConfig> = {}): NodeConfig {
  const electionMs = changes.electionMs ?? 1000;
  return {
    id,
    tickMs: 100,
    electionMs,
    requestTimeoutMs: 5000 + 2 * electionMs,
    preVote: true,
    checkQuorum: true,
    limits: NODE_LIMITS,
    ...changes,
  };
}
