/**
 * Messages for the Roster-specific `roster.History` service, which reports the author, time and reason of each change.
 * etcd clients never see this data, because etcd's messages have no fields for it.
 *
 * Over both gRPC and HTTP, a client passes its name and reason in the AUTHOR_HEADER and REASON_HEADER metadata of a
 * write.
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
  oneof,
  repeated,
  revision,
  string,
  sub,
} from './schema.ts';

/**
 * Write metadata headers. Values are percent-encoded UTF-8, as produced by encodeURIComponent, because not every
 * client, proxy and browser passes non-ASCII text through.
 */
export const AUTHOR_HEADER = 'x-roster-author';
export const REASON_HEADER = 'x-roster-reason';
/** The token of the user on whose behalf the caller writes. It identifies the author but grants no permissions. */
export const AUTHOR_TOKEN_HEADER = 'x-roster-author-token';
/** Maximum lengths in UTF-8 bytes. */
export const AUTHOR_BYTES_MAX = 128;
export const REASON_BYTES_MAX = 512;

export const AuthorKind = {
  name: 'roster.AuthorKind',
  values: {
    /** No name was given, or nothing is known about the change. */
    UNKNOWN: 0,
    /** An authenticated user, or the common name of a verified certificate. */
    USER: 1,
    /** A self-reported, unverified client name. */
    CLAIMED: 2,
    /** The store itself, because the key's lease expired. */
    LEASE: 3,
  },
} as const satisfies EnumType;

export const AuthorRecord = message('roster.Author', {
  /** The leader's wall-clock time in milliseconds since the Unix epoch; 0 if nothing is known about the change. */
  time_ms: counter(1),
  name: string(2),
  kind: enumeration(3, AuthorKind),
  /** The reason given for the change; '' for none. */
  reason: string(4),
  /** Whether an agent or renderer made the change, regardless of which user it authenticated as. */
  automated: bool(5),
  /** The name of the token that the user authenticated with, if any. */
  token: oneof('credential', string(6)),
});
export type AuthorRecord = Decoded<typeof AuthorRecord>;

/** The latest timestamp that can be stored, which falls in the year 2109. */
export const TIME_MS_MAX: number = 2 ** 42 - 1;

/** A change to one key. */
export const ChangeRecord = message('roster.Change', {
  type: enumeration(1, EventType),
  key: key(2),
  revision: revision(3),
  /** Equal to `revision` when the change created the key; 0 for a deletion. */
  create_revision: revision(4),
  author: sub(5, () => AuthorRecord),
});
export type ChangeRecord = Decoded<typeof ChangeRecord>;

/**
 * Lists the changes to a key range, newest first. Includes every change that is still readable at some revision, plus
 * the last change to each live key, regardless of age.
 */
export const ChangesRequest = message('roster.ChangesRequest', {
  key: key(1),
  /** As in etcd's RangeRequest. */
  range_end: key(2),
  /** Maximum number of changes per response. Defaults to CHANGES_LIMIT_DEFAULT if 0, and is capped at CHANGES_MAX. */
  limit: revision(3),
  /** Only changes at this revision or later. */
  min_revision: revision(4),
  /** The `next` value from a previous response, to fetch the following page. */
  cursor: string(5),
});
export type ChangesRequest = Decoded<typeof ChangesRequest>;

export const CHANGES_LIMIT_DEFAULT = 100;
export const CHANGES_MAX = 1000;

export const ChangesResponse = message('roster.ChangesResponse', {
  header: sub(1, () => ResponseHeader),
  changes: repeated(sub(2, () => ChangeRecord)),
  /** The cursor for older changes; '' if there are none. */
  next: string(3),
});
export type ChangesResponse = Decoded<typeof ChangesResponse>;

/**
 * A key and the revision of one of its changes: the `mod_revision` of a key-value pair or event, or 0 for the latest
 * change.
 */
export const KeyRevision = message('roster.KeyRevision', { key: key(1), revision: revision(2) });
export type KeyRevision = Decoded<typeof KeyRevision>;

/** Requests the authors of up to CHANGES_MAX key-value pairs or events that the caller already has. */
export const AuthorsRequest = message('roster.AuthorsRequest', { changes: repeated(sub(1, () => KeyRevision)) });
export type AuthorsRequest = Decoded<typeof AuthorsRequest>;

/** One author for each requested change, in the same order. */
export const AuthorsResponse = message('roster.AuthorsResponse', {
  header: sub(1, () => ResponseHeader),
  authors: repeated(sub(2, () => AuthorRecord)),
});
export type AuthorsResponse = Decoded<typeof AuthorsResponse>;

/** Requests the store's revision at a given time. */
export const RevisionAtRequest = message('roster.RevisionAtRequest', { time_ms: counter(1) });
export type RevisionAtRequest = Decoded<typeof RevisionAtRequest>;

export const RevisionAtResponse = message('roster.RevisionAtResponse', {
  header: sub(1, () => ResponseHeader),
  /**
   * Readable until the next compaction. 0 if the time is before `first_time_ms` or falls in a gap with no timestamps.
   */
  revision: revision(2),
  /** When that revision was written. */
  time_ms: counter(3),
  /** The earliest time that can be resolved to a revision; 0 if there is none. */
  first_time_ms: counter(4),
});
export type RevisionAtResponse = Decoded<typeof RevisionAtResponse>;
