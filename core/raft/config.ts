/**
 * The inputs to a new Raft node: its settings and the state restored from disk, plus a consistency check for that
 * state.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import type { HardState, LogEntry } from '../wire/stored.ts';
import type { ConfState } from './messages.ts';

/** Sentinel for no vote cast or no known leader. Never a valid node ID. */
export const NO_NODE = 0n;

/** A source of randomness, seeded by the node's creator. */
export interface RaftPrng {
  /** An integer in 0..bound-1. */
  int(bound: number): number;
}

export interface RaftConfig {
  id: bigint;
  /**
   * The initial voters of a new cluster, which must be identical on every node. `RestoredState.confState` takes
   * precedence. Empty on a node that joins an existing cluster, which starts from the leader's snapshot.
   */
  voters: readonly bigint[];
  /**
   * Ticks without a message from a leader before starting an election. Each timeout is randomized between 1 and 2 times
   * this value (paper 5.2).
   */
  electionTicks: number;
  /** Ticks between a leader's heartbeats. */
  heartbeatTicks: number;
  /**
   * Poll a majority before starting a new term, so that a node that cannot win does not disrupt the cluster
   * (dissertation 9.6).
   */
  preVote: boolean;
  /**
   * A leader steps down when it has not heard from a majority for an election timeout, and voters ignore candidates
   * while they hear from a leader (6.2, 4.2.3).
   */
  checkQuorum: boolean;
  prng: RaftPrng;
  /** Maximum total size of the leader's uncommitted entries. Proposals beyond it are rejected. */
  uncommittedBytesMax: number;
  /** Maximum count and total size of the committed entries in one Ready. At least one entry is always allowed. */
  committedEntriesPerReadyMax: number;
  committedBytesPerReadyMax: number;
  /** Maximum total size of the entries in one APPEND message. At least one entry is always allowed. */
  appendBytesMax: number;
  /** Maximum number of unacknowledged APPEND messages per follower. */
  inflightAppendsMax: number;
  /** Maximum total size of the entries in a follower's unacknowledged APPEND messages. */
  inflightBytesMax: number;
  /** Maximum number of ReadIndex requests awaiting quorum confirmation. */
  readsPendingMax: number;
}

/**
 * The state restored from disk. A new node has no hard state, no entries, a firstIndex of 1, and 0 for the other
 * fields.
 */
export interface RestoredState {
  /**
   * If `refilling` is set, the log replaces a corrupt one, and the node must not vote until the refill is complete
   * (refill.ts).
   */
  hardState: HardState | undefined;
  /** The log from `firstIndex` onward, without gaps. */
  entries: readonly LogEntry[];
  firstIndex: number;
  /** Term of the entry before `firstIndex`; 0 if there is none. */
  prevTerm: number;
  /** The last entry applied to the state machine. */
  appliedIndex: number;
  /** The configuration as of `appliedIndex`, if it has ever changed or was installed from a snapshot. */
  confState?: ConfState | undefined;
}

function dataLossError(text: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, text);
}

/** A sole voter cannot refill its log: no other member has the lost entries. */
export function cannotRefillError(): RosterError {
  return dataLossError(
    'the log is lost, and there is no other voting member to fetch it from: acknowledged writes are missing',
  );
}

/**
 * Returns a DATA_LOSS error if committed, and possibly acknowledged, entries are missing from disk. A crash alone
 * cannot cause this. Such a node must not vote, because it could help elect a leader that lacks those entries.
 */
export function checkRestored(restored: RestoredState): RosterError | undefined {
  const { entries, firstIndex, appliedIndex } = restored;
  const lastIndex = firstIndex - 1 + entries.length;
  const commit = restored.hardState?.commit ?? 0;
  if (commit > lastIndex)
    return dataLossError(
      `the log on disk ends at entry ${lastIndex}, but entries up to ${commit} were committed: acknowledged writes are missing`,
    );
  if (appliedIndex > lastIndex)
    return dataLossError(
      `the log on disk ends at entry ${lastIndex}, but the stored state includes entry ${appliedIndex}: ` +
        'the log and the state do not match',
    );
  if (appliedIndex < firstIndex - 1)
    return dataLossError(
      `the stored state ends at entry ${appliedIndex}, but the log on disk begins at entry ${firstIndex}: ` +
        'the entries in between are missing',
    );
  let term = restored.prevTerm;
  for (const [offset, entry] of entries.entries()) {
    if (entry.index !== firstIndex + offset || entry.term < term)
      return dataLossError(
        `the log on disk has entry ${entry.index} (term ${entry.term}), ` +
          `expected entry ${firstIndex + offset} (term ${term} or later)`,
      );
    term = entry.term;
  }
  return undefined;
}
