/** Warns about tokens that are in use and about to expire. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { isActive } from '../../../core/auth/credential-rules.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import { type Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { formatNameList } from '../services/format.ts';
import { formatExpiry } from '../tokens/format.ts';
import type { Note } from './before-upgrade.ts';

const DAY_MS = 86_400_000;
const WARNING_MS_MAX = 14 * DAY_MS;
/** Long enough to cover a monthly job. */
const IN_USE_MS = 35 * DAY_MS;

export async function checkTokens(context: Context): Promise<Note[]> {
  try {
    return findExpiringTokens(await readVisibleTokens(context), Date.now());
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (hasCode(error, 'TokensUnsupported', 'AuthNotEnabled', 'UserEmpty')) return [];
    return [{ severity: 'note', text: `cannot check tokens: ${error.message}`, remedy: '' }];
  }
}

/** Only root can list tokens. Other users still learn about their own. */
async function readVisibleTokens({ client, call }: Context): Promise<Credential[]> {
  const calls = new CredentialCalls(client);
  try {
    return await calls.list(call);
  } catch (error) {
    if (!isDenial(error)) throw error;
  }
  const { credential } = await calls.identify(call);
  return credential === undefined ? [] : [{ ...credential, used_ms: Date.now() }];
}

export function findExpiringTokens(credentials: readonly Credential[], nowMs: number): Note[] {
  const names = credentials
    .filter((token) => token.kind === CredentialKind.values.API && isInUse(token, nowMs) && expiresSoon(token, nowMs))
    .sort((a, b) => a.expires_ms - b.expires_ms)
    .map((token) => `${token.name} (${formatExpiry(token, nowMs)})`);
  if (names.length === 0) return [];
  const remedy = 'Replace them with rosterctl token create, and revoke the old ones.';
  return [{ severity: 'warning', text: `tokens in use are about to expire: ${formatNameList(names)}`, remedy }];
}

const isInUse = (token: Credential, nowMs: number): boolean =>
  isActive(token, nowMs) && token.used_ms !== 0 && nowMs - token.used_ms < IN_USE_MS;

/** A short-lived token is reported only in the last third of its lifetime. */
const expiresSoon = ({ created_ms, expires_ms }: Credential, nowMs: number): boolean =>
  expires_ms !== 0 && expires_ms - nowMs < Math.min(WARNING_MS_MAX, (expires_ms - created_ms) / 3);
