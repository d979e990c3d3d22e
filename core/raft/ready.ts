/** The work that a Raft node hands to its driver. Data only; the contract is in raft.ts. */
import type { HardState, LogEntry } from '../wire/stored.ts';
import type { Message, SnapshotMetadata } from './messages.ts';

/** The response to a ReadIndex request. The read can be served once the state machine has applied entry `index`. */
export interface ReadState {
  context: bigint;
  index: number;
}

export interface Ready {
  /**
   * The sequence number of this Ready's write, or 0 if there is nothing to write. Increases by one with each write.
   * Once this write and all earlier ones are durable, the driver calls `persisted(sequence)`.
   */
  sequence: number;
  /**
   * A snapshot to install before `entries` and `hardState`. The driver already has its content, which replaces the
   * state machine's state; the on-disk log then continues after the snapshot. Once all of this is durable and
   * installed, the driver calls `persisted(sequence)`.
   */
  snapshot: SnapshotMetadata | undefined;
  /**
   * Entries to append to the on-disk log, before `hardState`. They replace any stored entries from entries[0].index
   * onward.
   */
  entries: readonly LogEntry[];
  /** The hard state to write after `entries`, if it changed. */
  hardState: HardState | undefined;
  /**
   * Messages to send immediately. Messages that depend on state that is not yet durable appear in a later Ready, after
   * `persisted`.
   */
  messages: readonly Message[];
  /**
   * Committed, locally durable entries to apply in order. The driver confirms them with `applied`, or with
   * `applyConfChange` for CONF_CHANGE entries.
   */
  committedEntries: readonly LogEntry[];
  /** Responses to ReadIndex requests, in request order. */
  readStates: readonly ReadState[];
}
