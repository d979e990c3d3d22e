/** Describes log corruption as a value: its position, its reason, and a message for the operator. */
import { GrpcStatus, RosterError } from '../errors.ts';

/**
 * - `damaged-record`: a record is unreadable, although later ones or other files prove that it was durable
 * - `damaged-header`: the header of a segment in use is unreadable
 * - `missing-segment`: a segment between two others is missing, or all of them are
 * - `wrong-size`: a segment does not have its original size
 * - `unreadable`: the disk returned a read error
 * - `foreign`: the log or one of its files belongs to another cluster or member
 * - `newer-version`: written by a newer Roster; the log is fine
 * - `inconsistent`: records with correct checksums contradict each other
 * - `commit-beyond-log`: according to the hard state, entries were committed that the log does not have
 * - `behind-database`: entries were applied to the database that the log does not have
 * - `gap-after-database`: the log begins after the end of the database
 */
export type DamageReason =
  | 'damaged-record'
  | 'damaged-header'
  | 'missing-segment'
  | 'wrong-size'
  | 'unreadable'
  | 'foreign'
  | 'newer-version'
  | 'inconsistent'
  | 'commit-beyond-log'
  | 'behind-database'
  | 'gap-after-database';

/**
 * The log cannot be used as is. Nothing on disk has been changed, and nothing must be, because the log can contain
 * acknowledged entries.
 */
export interface LogDamage {
  readonly kind: 'damaged';
  readonly reason: DamageReason;
  /** The segment's file name, or empty if the whole log is affected. */
  readonly file: string;
  /** Offset in that file. */
  readonly offset: number;
  /** A sentence without a trailing period. */
  readonly message: string;
}

/**
 * Whether the member can continue with a new log and fetch the contents from the other members. This is allowed only if
 * the contents are lost rather than merely unavailable (a different version, the wrong directory, or a possibly
 * transient read error). Raft's canRefill determines whether there are enough other members.
 */
export function isRefillable({ reason }: LogDamage): boolean {
  return reason !== 'foreign' && reason !== 'newer-version' && reason !== 'unreadable';
}

export function createLogDamage(reason: DamageReason, file: string, offset: number, message: string): LogDamage {
  return { kind: 'damaged', reason, file, offset, message };
}

/** Converts the damage to a fatal error. */
export function toDamageError(damage: LogDamage): RosterError {
  return new RosterError('Corrupt', GrpcStatus.DATA_LOSS, `write-ahead log: ${damage.message}`);
}
