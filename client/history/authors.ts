/** Looks up the authors of changes that the caller already has. Only Roster stores record authors. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { AuthorKind, type AuthorRecord, CHANGES_MAX } from '../../core/wire/history.ts';
import type { CallTarget } from '../kv/api.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { type Author, UNKNOWN_AUTHOR } from '../options/authorship.ts';

const { USER, CLAIMED, LEASE } = AuthorKind.values;
const AUTHOR_KINDS: ReadonlyMap<number, Author['kind']> = new Map([
  [USER, 'user'],
  [CLAIMED, 'claimed'],
  [LEASE, 'lease'],
]);

export function toAuthor(wire: AuthorRecord | undefined): Author {
  if (wire === undefined || wire.time_ms === 0) return UNKNOWN_AUTHOR;
  const { time_ms, name, kind, reason, token } = wire;
  return {
    time: new Date(time_ms),
    name: name === '' ? undefined : name,
    kind: AUTHOR_KINDS.get(kind) ?? 'unknown',
    reason: reason === '' ? undefined : reason,
    ...(token && { token }),
  };
}

/** Returns one author per key-value pair or event, in input order. */
export async function fetchAuthors(
  client: KeyCalls,
  pairs: readonly { readonly key: ByteString; readonly mod_revision: number }[],
  options?: CallTarget,
): Promise<Author[]> {
  const authors: Author[] = [];
  try {
    for (let at = 0; at < pairs.length; at += CHANGES_MAX) {
      const changes = pairs.slice(at, at + CHANGES_MAX).map(({ key, mod_revision: revision }) => ({ key, revision }));
      for (const author of (await client.authors({ changes }, options)).authors) authors.push(toAuthor(author));
    }
  } catch (error) {
    if (!isHistoryUnsupported(error)) throw error;
  }
  return pairs.map((_, index) => authors[index] ?? UNKNOWN_AUTHOR);
}

/** Whether `error` indicates that the store is etcd, which records no authors. */
export function isHistoryUnsupported(error: unknown): boolean {
  return error instanceof RosterError && error.status === GrpcStatus.UNIMPLEMENTED;
}
