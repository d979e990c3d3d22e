/** Derives the author of a change from its log entry. */
import { type CredentialStore, formatCredentialName } from '../auth/credentials.ts';
import { AuthorKind, type AuthorRecord } from '../wire/history.ts';
import type { InternalRequest } from '../wire/stored.ts';

const { UNKNOWN, USER, CLAIMED, LEASE } = AuthorKind.values;

export function resolveAuthor(
  { time_ms = 0, requester, signature }: InternalRequest,
  credentials: CredentialStore,
): AuthorRecord {
  const reason = signature?.reason ?? '';
  const automated = signature?.automated ?? false;
  if (requester !== undefined && requester.user !== '' && !signature?.verified) {
    const author = { time_ms, name: requester.user, kind: USER, reason, automated };
    const credential = requester.credential === undefined ? undefined : credentials.get(requester.credential);
    return credential === undefined ? author : { ...author, token: formatCredentialName(credential) };
  }
  // The only key changes that members initiate themselves are lease expirations.
  if (requester?.internal === true) return { time_ms, name: '', kind: LEASE, reason, automated };
  const name = signature?.name ?? '';
  const kind = name === '' ? UNKNOWN : signature?.verified ? USER : CLAIMED;
  const author = { time_ms, name, kind, reason, automated };
  return signature?.token === undefined ? author : { ...author, token: signature.token };
}
