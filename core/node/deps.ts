/**
 * A node's dependencies and settings: disk, network, time, randomness and limits. The server supplies real
 * implementations; the simulator and tests supply their own.
 */
import type { RosterError } from '../errors.ts';
import type { Machine } from '../machine/machine.ts';
import type { RaftPrng } from '../raft/config.ts';
import type { Inconsistency } from '../raft/inconsistency.ts';
import type { Crc32 } from '../util/crc32.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import type { PeerMessage } from './peer-message.ts';

/** The write-ahead log as used by the node (core/log/wal.ts). */
export interface NodeWal {
  /**
   * Performs one durable write: first the entries, which replace the log from entries[0].index onward, then the hard
   * state. Calls complete in order, and `done` is never called synchronously. Errors are fatal.
   */
  append(entries: readonly LogEntry[], hardState: HardState | undefined, done: (error?: Error) => void): void;
  /**
   * Drops the whole log and continues after entry `index` of `term`, the last entry covered by an installed snapshot.
   * Completes in order with `append`.
   */
  reset(index: number, term: number, hardState: HardState, done: (error?: Error) => void): void;
  /** Whether the disk is too full for the log to grow. Releasing entries frees space. */
  readonly isOutOfSpace: boolean;
  /** Marks entries up to and including `index` as no longer needed. */
  release(index: number): void;
  /** Waits for pending writes. */
  close(done: (error?: Error) => void): void;
}

/** The contents of the write-ahead log at startup. */
export interface RecoveredLog {
  /** `undefined` for a new log. */
  hardState: HardState | undefined;
  /** Index and term of the entry preceding the first one; both 0 at the beginning of the log. */
  prevIndex: number;
  prevTerm: number;
  entries: readonly LogEntry[];
}

/**
 * When to send messages. `now`: immediately, because a caller is waiting. `soon`: batched at the end of this turn.
 * `linger`: with the next message to the same member, or after a short delay, because nothing depends on them.
 */
export type SendUrgency = 'now' | 'soon' | 'linger';

export interface Transport {
  /**
   * Sends messages to other members. The urgency defaults to `soon`. Messages may be lost, delayed, duplicated or
   * reordered.
   */
  send(messages: readonly PeerMessage[], urgency?: SendUrgency): void;
}

/** `complete`: everything has arrived. `dropped`: the snapshot is no longer needed. */
export type SnapshotPhase = 'begun' | 'complete' | 'failed' | 'dropped';

/** Metrics hooks, called as the node processes entries. They must have no other side effects. */
export interface NodeObserver {
  /** Called before committed entries up to `lastIndex` are applied. */
  applying(lastIndex: number): void;
  /** Called after the entries are applied. */
  applied(): void;
  /** Called after all callers waiting on those entries have been notified. */
  responded(): void;
  /** Called when a snapshot transfer to or from `peer` starts or ends. */
  snapshot?(direction: 'send' | 'receive', peer: bigint, phase: SnapshotPhase): void;
}

export interface NodeDeps {
  wal: NodeWal;
  machine: Machine;
  transport: Transport;
  /** Calls `run` once, after all input from this turn of the event loop has been handled. */
  schedule(run: () => void): void;
  /** Calls `run` once, after pending requests have been handled and at least `delayMs` has elapsed. */
  scheduleIdle(run: () => void, delayMs?: number): void;
  /** Computes snapshot chunk checksums. */
  crc32: Crc32;
  /** Wall-clock time in milliseconds. Used to timestamp changes and to keep request IDs unique across runs. */
  clock: { nowMs(): number };
  prng: RaftPrng;
  /**
   * Reports a fatal error; the owning process must stop the node. Called at most once. If `contradiction` is set, the
   * disk is inconsistent with the cluster and a restart would fail the same way.
   */
  onFatal(error: RosterError, contradiction?: Inconsistency): void;
  /** Called when this node has applied its own removal from the cluster. The node must then be stopped. */
  onRemoved?(): void;
  observer?: NodeObserver;
  /** Called when the known leader changes. `leader` is 0n if there is none, and `term` is the current term. */
  onLeader?(leader: bigint, term: number): void;
}

export interface NodeLimits {
  /** Maximum encoded size of a request (etcd: --max-request-bytes). */
  requestBytesMax: number;
  /** Maximum count and total size of pending requests. */
  proposalsPendingMax: number;
  proposalBytesPendingMax: number;
  /**
   * Maximum total size of the requests in one proposed batch, and thus in one write. A batch always holds at least one
   * request.
   */
  batchBytesMax: number;
  /** Maximum number of pending reads. */
  readsPendingMax: number;
  /**
   * Maximum size of the in-memory log. Only reached when the backend cannot keep up, at which point new requests are
   * rejected.
   */
  logBytesMax: number;
  /** Maximum count and total size of the entries applied per event loop turn. At least one entry is always applied. */
  applyEntriesMax: number;
  applyBytesMax: number;
  /** The number of uncommitted writes that triggers a backend commit without waiting for the next tick. */
  commitWritesMax: number;
  /** Like `commitWritesMax`, but in bytes of log, which stays in memory until the commit. */
  commitBytesMax: number;
  /**
   * Maximum number of ticks between backend commits. The log already makes every change durable, so this only bounds
   * how much a restart must replay. Each commit competes with the log for disk I/O.
   */
  commitTicks: number;
  /**
   * Thresholds of uncommitted writes and log bytes at which the next tick commits. A commit of this size delays
   * requests by about a millisecond, whereas 10,000 writes delay them by tens of milliseconds.
   */
  tickCommitWrites: number;
  tickCommitBytes: number;
  /** Count and total size of the log entries retained behind the durable state for slightly lagging followers. */
  catchupEntries: number;
  catchupBytesMax: number;
  /** Maximum log size retained for a follower that is catching up and needs more than `catchupBytesMax`. */
  followerBytesMax: number;
  /** Maximum total size of the rows in a snapshot chunk. A chunk always holds at least one row. */
  snapshotChunkBytes: number;
  /**
   * Rate and concurrency limits for revoking expired leases. 100,000 leases that expire together are revoked within 20
   * s, leaving most of a member's write throughput for other requests.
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
  /** Milliseconds between `tick` calls (etcd: --heartbeat-interval). */
  tickMs: number;
  /** Milliseconds without a leader before an election (etcd: --election-timeout). */
  electionMs: number;
  /** Milliseconds before a pending request fails with a timeout, leaving its outcome unknown. */
  requestTimeoutMs: number;
  preVote: boolean;
  checkQuorum: boolean;
  limits: NodeLimits;
}

/**
 * Uses etcd's defaults: a 100 ms heartbeat, a 1 s election timeout, and a request timeout of 5 s plus two election
 * timeouts.
 */
export function createNodeConfig(id: bigint, overrides: Partial<NodeConfig> = {}): NodeConfig {
  const electionMs = overrides.electionMs ?? 1000;
  return {
    id,
    tickMs: 100,
    electionMs,
    requestTimeoutMs: 5000 + 2 * electionMs,
    preVote: true,
    checkQuorum: true,
    limits: NODE_LIMITS,
    ...overrides,
  };
}
