/** The `-w fields` format: `"Name" : value` lines, starting with the response header. */

import type { Author } from '../../client/index.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import type { KeyValue, ResponseHeader } from '../../core/wire/messages.ts';
import type { Decoded } from '../../core/wire/schema.ts';
import { goQuote } from '../input/go-text.ts';

type Header = Decoded<typeof ResponseHeader>;
type Pair = Decoded<typeof KeyValue>;

/** Formats a `"Name" : value` line. */
export const formatFieldLine = (name: string, value: unknown): string => `"${name}" : ${value}`;
/** Like {@link formatFieldLine}, but quotes the value. */
export const formatQuotedField = (name: string, value: string | Uint8Array): string =>
  formatFieldLine(name, goQuote(value));
export const formatKeyField = (name: string, key: ByteString): string => formatQuotedField(name, fromByteString(key));

export function formatHeaderFields(header: Header | undefined): string[] {
  const { cluster_id, member_id, revision, raft_term } = header ?? {
    cluster_id: 0n,
    member_id: 0n,
    revision: 0,
    raft_term: 0,
  };
  return [
    formatFieldLine('ClusterID', cluster_id),
    formatFieldLine('MemberID', member_id),
    formatFieldLine('Revision', revision),
    formatFieldLine('RaftTerm', raft_term),
  ];
}

export function formatKeyValueFields(pair: Pair, prefix = ''): string[] {
  return [
    formatKeyField(`${prefix}Key`, pair.key),
    formatFieldLine(`${prefix}CreateRevision`, pair.create_revision),
    formatFieldLine(`${prefix}ModRevision`, pair.mod_revision),
    formatFieldLine(`${prefix}Version`, pair.version),
    formatQuotedField(`${prefix}Value`, pair.value),
    formatFieldLine(`${prefix}Lease`, pair.lease),
  ];
}

/**
 * Formats the Roster-specific fields, which follow etcd's. Returns no lines if the author is unknown, as with any
 * server other than Roster.
 */
export function formatAuthorFields(author: Author | undefined): string[] {
  if (author?.time === undefined) return [];
  const { time, name, kind, reason } = author;
  return [
    formatQuotedField('ModTime', time.toISOString()),
    ...(name === undefined ? [] : [formatQuotedField('ModAuthor', name)]),
    formatQuotedField('ModAuthorKind', kind),
    ...(reason === undefined ? [] : [formatQuotedField('ModReason', reason)]),
  ];
}
