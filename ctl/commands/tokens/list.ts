/** `token list`. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isActive } from '../../../core/auth/credential-rules.ts';
import type { Context } from '../../context/context.ts';
import { formatQuantity, isJson } from '../services/format.ts';
import { isToken, printTokenTable, toTokenJson } from './format.ts';

export async function listTokens(context: Context, includesInactive: boolean): Promise<void> {
  const asJson = isJson(context);
  const all = (await new CredentialCalls(context.client).list(context.call)).filter(isToken);
  const shown = all
    .filter((token) => includesInactive || isActive(token, Date.now()))
    .sort((a, b) => a.name.localeCompare(b.name, 'en') || a.created_ms - b.created_ms);
  if (asJson) return context.print(JSON.stringify(shown.map(toTokenJson)));
  if (shown.length > 0) printTokenTable(context, shown);
  else context.print('No active tokens. Create one with rosterctl token create.');
  const hidden = all.length - shown.length;
  if (hidden > 0) context.warn(`Add --all to include ${formatQuantity(hidden, 'expired or revoked token')}.`);
}
