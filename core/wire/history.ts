/**
 * The messages of Roster's own service `roster.History`: who made a change, when, and why. etcd's clients never see any
 * of it, because etcd's messages have no field for it.
 *
 * A client names itself and its reason in the metadata of a write, over gRPC and HTTP alike: AUTHOR_HEADER and
 * REASON_HEADER.
 */
import { EventType, ResponseHeader } from './messages.ts';
import {
  bool,
  counter,
  type Decoded,
  type EnumType,
  enumeration,
  key,
  message,
  repeated,
  revision,
  string,
  sub,
} from './schema.ts';

/**
 * Metadata of a write. The value is UTF-8 text, in which `%` and two hexadecimal digits stand for a byte, as
 * encodeURIComponent writes it: other text than ASCII does not pass every client, proxy and browser.
 */
export const AUTHOR_HEADER = 'x-roster-author';
export const REASON_HEADER = 'x-roster-reason';
/** The token of the user on whose behalf the caller writes. It names the author and grants no permissions. */
export const AUTHOR_TOKEN_HEADER = 'x-roster-author-token';
/** Limits in bytes of UTF-8. */
export const AUTHOR_BYTES_MAX = 128;
export const REASON_BYTES_MAX = 512;

export const AuthorKind = {
  name: 'roster.AuthorKind',
  values: {
    /** Nobody gave a name, or nothing is known of the change. */
    UNKNOWN: 0,
    /** A user that has logged in, or the common name of a verified certificate. */
    USER: 1,
    /** The name that the client gave itself. Nothing proves it. */
    CLAIMED: 2,
    /** The store itself, because the lease of the key has expired. */
    LEASE: 3,
  },
} as const satisfies EnumType;

export const Author = message('roster.Author', {
  /** Wall-clock time of the leader in milliseconds since 1970; 0 if nothing is known of the change. */
  time_ms: counter(1),
  name: string(2),
  kind: enumeration(3, AuthorKind),
  /** The reason given for the change; '' for none. */
  reason: string(4),
  /** An agent or renderer made the change, under whichever login. Not recorded before 0.3.0. */
  automated: bool(5),
});
export type Author = Decoded<typeof Author>;

/** The latest time that can be stored: in the year 2109. */
export const TIME_MS_MAX: number = 2 ** 42 - 1;

/** A change of one key. */
export const Change = message('roster.Change', {
  type: enumeration(1, EventType),
  key: key(2),
  revision: revision(3),
  /** Equal to `revision` when the change created the key; 0 for a deletion. */
  create_revision: revision(4),
  author: sub(5, () => Author),
});
export type Change = Decoded<typeof Change>;

/**
 * Lists the changes of a range of keys, newest first: those that a read at some revision can still see, and the last
 * change of every living key, however old it is.
 */
export const ChangesRequest = message('roster.ChangesRequest', {
  key: key(1),
  /** As in etcd's RangeRequest. */
  range_end: key(2),
  /** Limit on the changes in one response: CHANGES_DEFAULT if 0, and never more than CHANGES_MAX. */
  limit: revision(3),
  /** Only changes at this revision or later. */
  min_revision: revision(4),
  /** Continues where a response with `next` ended. */
  cursor: string(5),
});
export type ChangesRequest = Decoded<typeof ChangesRequest>;

export const CHANGES_DEFAULT = 100;
export const CHANGES_MAX = 1000;

export const ChangesResponse = message('roster.ChangesResponse', {
  header: sub(1, () => ResponseHeader),
  changes: repeated(sub(2, () => Change)),
  /** The cursor for older changes; '' if there are none. */
  next: string(3),
});
export type ChangesResponse = Decoded<typeof ChangesResponse>;

/** A key and the revision of one of its changes: `mod_revision` of a pair or an event; 0 for the newest change. */
export const KeyRevision = message('roster.KeyRevision', { key: key(1), revision: revision(2) });
export type KeyRevision = Decoded<typeof KeyRevision>;

/** Asks for the authors of pairs or events that the caller already has, at most CHANGES_MAX. */
export const AuthorsRequest = message('roster.AuthorsRequest', { changes: repeated(sub(1, () => KeyRevision)) });
export type AuthorsRequest = Decoded<typeof AuthorsRequest>;

/** One author for each requested change, in the same order. */
export const AuthorsResponse = message('roster.AuthorsResponse', {
  header: sub(1, () => ResponseHeader),
  authors: repeated(sub(2, () => Author)),
});
export type AuthorsResponse = Decoded<typeof AuthorsResponse>;

/** Asks for the revision that the store had at a time. */
export const RevisionAtRequest = message('roster.RevisionAtRequest', { time_ms: counter(1) });
export type RevisionAtRequest = Decoded<typeof RevisionAtRequest>;

export const RevisionAtResponse = message('roster.RevisionAtResponse', {
  header: sub(1, () => ResponseHeader),
  /** Can be read until the next compaction. 0 if the time is before `first_time_ms`, or in a gap without times. */
  revision: revision(2),
  /** When that revision was written. */
  time_ms: counter(3),
  /** The earliest time for which there is an answer; 0 if there is none. */
  first_time_ms: counter(4),
});
export type RevisionAtResponse = Decoded<typeof RevisionAtResponse>;
