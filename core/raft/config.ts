/**
 * The input of a new Raft node: its settings and the state restored from disk, with the check that this state is
 * possible.
 */
import { GrpcStatus, otherError, type RosterError } from '../errors.ts';
import type { Entry, HardState } from '../wire/stored.ts';
import type { ConfState } from './messages.ts';

/** "No node": no vote given, no leader known. Never a node's id. */
export const NO_NODE = 0n;

/** A random source, seeded by the creator of the node. */
export interface RaftPrng {
  /** An integer in 0..bound-1. */
  int(bound: number): number;
}

export interface RaftConfig {
  id: bigint;
  /**
   * The initial voters of a new cluster, the same on each of them; `Restored.confState` takes precedence. Empty on a
   * node that joins an existing cluster: it starts from the leader's snapshot.
   */
  voters: readonly bigint[];
  /**
   * Ticks without a message from a leader before an election. Each wait is 1 to 2 times this, at random (paper 5.2).
   */
  electionTicks: number;
  /** Ticks between a leader's heartbeats. */
  heartbeatTicks: number;
  /**
   * Ask a majority before starting a new term, so that a node that cannot win does not disturb the cluster
   * (dissertation 9.6).
   */
  preVote: boolean;
  /**
   * A leader steps down when it has not heard from a majority for an election timeout, and voters ignore candidates
   * while they hear from a leader (6.2, 4.2.3).
   */
  checkQuorum: boolean;
  prng: RaftPrng;
  /** Limit on the bytes of this leader's uncommitted entries. Proposals past it are rejected. */
  uncommittedBytesMax: number;
  /** Limits on the committed entries in one Ready, in entries and bytes (at least one entry). */
  committedEntriesPerReadyMax: number;
  committedBytesPerReadyMax: number;
  /** Limit on the bytes of entries in one APPEND message (at least one entry). */
  appendBytesMax: number;
  /** Limit on the unacknowledged APPEND messages to one follower. */
  inflightAppendsMax: number;
  /** Limit on the bytes of entries in those messages. */
  inflightBytesMax: number;
  /** Limit on the ReadIndex requests that wait for a majority. */
  readsPendingMax: number;
}

/** The state restored from disk. A new node has no hard state, no entries, firstIndex 1, and 0 for the rest. */
export interface Restored {
  /**
   * With `refilling`, the log replaces a damaged one, and the node must not vote until the refill is complete
   * (refill.ts).
   */
  hardState: HardState | undefined;
  /** The log from `firstIndex` on, without gaps. */
  entries: readonly Entry[];
  firstIndex: number;
  /** Term of the entry before `firstIndex`; 0 if there is none. */
  prevTerm: number;
  /** The last entry applied to the state machine. */
  appliedIndex: number;
  /** The configuration after `appliedIndex`, if it has ever changed or come with a snapshot. */
  confState?: ConfState | undefined;
}

function lost(text: string): RosterError {
  return otherError(GrpcStatus.DATA_LOSS, text);
}

/** A sole voter cannot refill its log: no other member has the lost entries. */
export function notRefillable(): RosterError {
  return lost('the log is lost, and there is no other voting member to fetch it from: acknowledged writes are missing');
}

/**
 * Returns a DATA_LOSS error when committed entries, which may have been acknowledged, are missing from the disk. No
 * crash leaves the disk like that. Such a node must not vote: it could help to elect a leader without those entries.
 */
export function checkRestored(restored: Restored): RosterError | undefined {
  const { entries, firstIndex, appliedIndex } = restored;
  const lastIndex = firstIndex - 1 + entries.length;
  const commit = restored.hardState?.commit ?? 0;
  if (commit > lastIndex)
    return lost(
      `the log on disk ends at entry ${lastIndex}, but entries up to ${commit} were committed: acknowledged writes are missing`,
    );
  if (appliedIndex > lastIndex)
    return lost(
      `the log on disk ends at entry ${lastIndex}, but the stored state includes entry ${appliedIndex}: ` +
        'the log and the state do not match',
    );
  if (appliedIndex < firstIndex - 1)
    return lost(
      `the stored state ends at entry ${appliedIndex}, but the log on disk begins at entry ${firstIndex}: ` +
        'the entries in between are missing',
    );
  let term = restored.prevTerm;
  for (const [offset, entry] of entries.entries()) {
    if (entry.index !== firstIndex + offset || entry.term < term)
      return lost(
        `the log on disk has entry ${entry.index} (term ${entry.term}), ` +
          `expected entry ${firstIndex + offset} (term ${term} or later)`,
      );
    term = entry.term;
  }
  return undefined;
}
