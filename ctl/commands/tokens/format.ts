/** The JSON and table forms of tokens. */
import { isExpired } from '../../../core/auth/credential-rules.ts';
import { type Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { printColumns } from '../../output/columns.ts';
import { formatLongTime } from '../../output/time.ts';
import { formatAge } from '../services/format.ts';

const { API, LOGIN, JOIN, HOST } = CredentialKind.values;
const KIND_NAMES: Readonly<Record<number, string>> = { [API]: 'api', [LOGIN]: 'login', [JOIN]: 'join', [HOST]: 'host' };
/** The store records a use about this often. */
const USE_RESOLUTION_SECONDS = 3600;

/** Host credentials are listed by `token hosts`, and revoked as nodes. */
export const isToken = ({ kind }: Credential): boolean => kind !== HOST;

export const toTime = (ms: number): string | null => (ms === 0 ? null : new Date(ms).toISOString());

export function toTokenJson(token: Credential): object {
  return {
    name: token.name,
    kind: KIND_NAMES[token.kind],
    user: token.user,
    creator: token.creator || null,
    state: token.revoked_ms !== 0 ? 'revoked' : isExpired(token, Date.now()) ? 'expired' : 'active',
    created: toTime(token.created_ms),
    expires: toTime(token.expires_ms),
    lastUsed: toTime(token.used_ms),
    revoked: toTime(token.revoked_ms),
    ...(token.kind === JOIN && { maxHosts: token.hosts_max }),
  };
}

export function printTokenTable(context: Context, tokens: readonly Credential[]): void {
  const nowMs = Date.now();
  printColumns(
    context,
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'KIND', cell: ({ kind }) => KIND_NAMES[kind] },
      { title: 'USER', cell: ({ user }) => user },
      { title: 'CREATOR', cell: ({ creator }) => creator || undefined, isOptional: true },
      { title: 'EXPIRES', cell: (token) => formatExpiry(token, nowMs) },
      { title: 'LAST USED', cell: (token) => formatLastUse(token, nowMs) },
    ],
    tokens,
  );
}

export const describeExpiry = ({ expires_ms }: Credential): string =>
  expires_ms === 0 ? 'It does not expire.' : `It expires at ${formatLongTime(new Date(expires_ms))}.`;

export function formatExpiry(token: Credential, nowMs: number): string {
  if (token.revoked_ms !== 0) return 'revoked';
  if (isExpired(token, nowMs)) return 'expired';
  return token.expires_ms === 0 ? 'never' : `in ${formatAge((token.expires_ms - nowMs) / 1000)}`;
}

export function formatLastUse({ used_ms }: Credential, nowMs: number): string | undefined {
  if (used_ms === 0) return undefined;
  const seconds = (nowMs - used_ms) / 1000;
  return seconds < USE_RESOLUTION_SECONDS ? '<1h ago' : `${formatAge(seconds)} ago`;
}
