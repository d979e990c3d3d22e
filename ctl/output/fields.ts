/** The `-w fields` format: `"Name" : value` lines, starting with the response header. */

import type { Author } from '../../client/index.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import type { KeyValue, ResponseHeader } from '../../core/wire/messages.ts';
import type { Decoded } from '../../core/wire/schema.ts';
import { goQuote } from '../input/go-text.ts';

type Header = Decoded<typeof ResponseHeader>;
type Pair = Decoded<typeof KeyValue>;

/** Formats a `"Name" : value` line. */
export const fieldLine = (name: string, value: unknown): string => `"${name}" : ${value}`;
/** Like {@link formatField}, but quotes the value. */
export const quotedLine = (name: string, value: string | Uint8Array): string => fieldLine(name, goQuote(value));
export const keyLine = (name: string, key: ByteString): string => quotedLine(name, fromByteString(key));

export function headerLines(header: Header | undefined): string[] {
  const { cluster_id, member_id, revision, raft_term } = header ?? {
    cluster_id: 0n,
    member_id: 0n,
    revision: 0,
    raft_term: 0,
  };
  return [
    fieldLine('ClusterID', cluster_id),
    fieldLine('MemberID', member_id),
    fieldLine('Revision', revision),
    fieldLine('RaftTerm', raft_term),
  ];
}

export function pairLines(pair: Pair, prefix = ''): string[] {
  return [
    keyLine(`${prefix}Key`, pair.key),
    fieldLine(`${prefix}CreateRevision`, pair.create_revision),
    fieldLine(`${prefix}ModRevision`, pair.mod_revision),
    fieldLine(`${prefix}Version`, pair.version),
    quotedLine(`${prefix}Value`, pair.value),
    fieldLine(`${prefix}Lease`, pair.lease),
  ];
}

/**
 * Formats the Roster-specific fields, which follow etcd's. Returns no lines if the author is unknown, as with any
 * server other than Roster.
 */
export function authorLines(author: Author | undefined): string[] {
  if (author?.time === undefined) return [];
  const { time, name, kind, reason } = author;
  return [
    quotedLine('ModTime', time.toISOString()),
    ...(name === undefined ? [] : [quotedLine('ModAuthor', name)]),
    quotedLine('ModAuthorKind', kind),
    ...(reason === undefined ? [] : [quotedLine('ModReason', reason)]),
  ];
}
