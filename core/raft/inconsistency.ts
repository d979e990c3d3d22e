/**
 * Detects messages that are inconsistent with this member's on-disk state. Raft rules them out as long as every member
 * retains what it has written, but an operator can cause them by using an old copy of a data directory, restoring only
 * one member, or splitting one cluster into two. The member must then stop, because continuing could lose acknowledged
 * writes.
 */
import type { RaftLog } from './log.ts';
import { type Message, RaftMessageType } from './messages.ts';

export interface Inconsistency {
  /**
   * `logWentBack`: entries that this member acknowledged are missing from its log. `unknownToLeader`: this member has
   * committed entries that the leader lacks. `twoLeaders`: this member and another are both leaders in the same term.
   */
  readonly kind: 'logWentBack' | 'unknownToLeader' | 'twoLeaders';
  readonly leader: bigint;
  /** The last affected entry, and the last index of this member's log. */
  readonly index: number;
  readonly lastIndex: number;
}

const T = RaftMessageType.values;

/**
 * Checks a message from this member's current term. `refills` is true if the member knows that it has lost its log
 * (refill.ts).
 */
export function findInconsistency(
  message: Message,
  log: Pick<RaftLog, 'committed' | 'lastIndex' | 'term'>,
  { leads: isLeader, refills: isRefilling }: { readonly leads: boolean; readonly refills: boolean },
): Inconsistency | undefined {
  const { type, from: leader, commit } = message;
  const { lastIndex } = log;
  if (type !== T.APPEND && type !== T.HEARTBEAT && type !== T.SNAPSHOT) return undefined;
  if (isLeader) return { kind: 'twoLeaders', leader, index: lastIndex, lastIndex };
  if (type === T.HEARTBEAT) {
    // A leader never sends a commit index beyond what this member has acknowledged.
    return isRefilling || commit <= lastIndex ? undefined : { kind: 'logWentBack', leader, index: commit, lastIndex };
  }
  const index = type === T.APPEND ? findCommittedConflict(message, log) : undefined;
  return index === undefined ? undefined : { kind: 'unknownToLeader', leader, index, lastIndex };
}

/** Returns the first locally committed index at which the leader's entry differs or is missing. */
function findCommittedConflict(
  { index, log_term, entries, reject, reject_hint }: Message,
  log: Pick<RaftLog, 'committed' | 'term'>,
): number | undefined {
  if (reject) return reject_hint;
  const differs = (at: number, term: number): boolean => at <= log.committed && (log.term(at) ?? term) !== term;
  if (differs(index, log_term)) return index;
  if (index >= log.committed) return undefined;
  return entries.find((entry) => differs(entry.index, entry.term))?.index;
}
