/** `token list`. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isToken } from '../../../core/auth/credential-listing.ts';
import { isActive } from '../../../core/auth/credential-rules.ts';
import { type Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import type { Context } from '../../context/context.ts';
import { findOutdatedTokens, OUTDATED_TOKENS, OUTDATED_TOKENS_REMEDY } from '../../queries/join-tokens.ts';
import { formatQuantity, isJson } from '../services/format.ts';
import { printTokenTable, toTokenJson } from './format.ts';

export async function listTokens(context: Context, includesInactive: boolean): Promise<void> {
  const asJson = isJson(context);
  const calls = new CredentialCalls(context.client);
  const all = (await calls.list(context.call)).filter(isToken);
  const outdated = await findOutdatedTokens(calls, all, context.call);
  const shown = all
    .filter((token) => includesInactive || isActive(token, Date.now()))
    .sort((a, b) => a.name.localeCompare(b.name, 'en') || a.created_ms - b.created_ms);
  const toJson = (token: Credential): object => ({
    ...toTokenJson(token),
    ...(token.kind === CredentialKind.values.JOIN && { predatesCa: outdated.includes(token) }),
  });
  if (asJson) return context.print(JSON.stringify(shown.map(toJson)));
  if (shown.length > 0) printTokenTable(context, shown);
  else context.print('No active tokens. Create one with rosterctl token create.');
  const names = outdated.map(({ name }) => name).join(', ');
  if (names !== '') context.warn(`Warning: ${OUTDATED_TOKENS}: ${names}. ${OUTDATED_TOKENS_REMEDY}`);
  const hidden = all.length - shown.length;
  if (hidden > 0) context.warn(`Add --all to include ${formatQuantity(hidden, 'expired or revoked token')}.`);
}
