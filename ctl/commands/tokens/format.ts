/** The JSON and table forms of tokens. */
import { computeTokenState, KIND_NAMES } from '../../../core/auth/credential-listing.ts';
import { type Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { printColumns } from '../../output/columns.ts';
import { formatLongTime } from '../../output/time.ts';
import { formatAge } from '../services/format.ts';

const { JOIN } = CredentialKind.values;
/** The store records a use about this often. */
const USE_RESOLUTION_SECONDS = 3600;

export const toTime = (ms: number): string | null => (ms === 0 ? null : new Date(ms).toISOString());

export function toTokenJson(token: Credential): object {
  return {
    name: token.name,
    kind: KIND_NAMES[token.kind],
    user: token.user,
    creator: token.creator || null,
    state: computeTokenState(token, Date.now()),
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
  const state = computeTokenState(token, nowMs);
  if (state !== 'active') return state;
  return token.expires_ms === 0 ? 'never' : `in ${formatAge((token.expires_ms - nowMs) / 1000)}`;
}

export function formatLastUse({ used_ms }: Credential, nowMs: number): string | undefined {
  if (used_ms === 0) return undefined;
  const seconds = (nowMs - used_ms) / 1000;
  return seconds < USE_RESOLUTION_SECONDS ? '<1h ago' : `${formatAge(seconds)} ago`;
}
