/** `token revoke`. */

import { looksLikeToken } from '../../../client/credentials/token-secret.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { isToken } from '../../../core/auth/credential-listing.ts';
import { hasCode } from '../../../core/errors.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { formatNameList, isJson, quote } from '../services/format.ts';
import { printTokenTable, toTokenJson } from './format.ts';

export async function revokeToken(context: Context, name: string): Promise<void> {
  const asJson = isJson(context);
  rejectSecret(name);
  const { revoked, created } = await new CredentialCalls(context.client).revokeToken(name, context.call);
  if (asJson) return context.print(JSON.stringify({ ...toTokenJson(revoked), issued: created.map(toTokenJson) }));
  context.print(`Token ${revoked.name} revoked`);
  const tokens = created.filter(isToken);
  if (tokens.length > 0) {
    context.print('\nIt created these tokens, which still work. If it was stolen, revoke them too:');
    printTokenTable(context, tokens);
  }
  const hosts = created.filter((credential) => !isToken(credential)).map((host) => host.name);
  if (hosts.length > 0) printText(context, `The hosts that it enrolled still have access: ${formatNameList(hosts)}`);
}

export async function revokeHostCredential(context: Context, name: string, pool: string): Promise<void> {
  const asJson = isJson(context);
  for (const each of [name, pool]) rejectSecret(each);
  if (pool === '') throw new CommandError('--pool cannot be empty', Exit.BAD_ARGUMENTS);
  try {
    await new CredentialCalls(context.client).revokeHostCredential(name, pool, context.call);
  } catch (cause) {
    if (!hasCode(cause, 'TokenNotFound')) throw cause;
    const error = new CommandError(`pool ${quote(pool)} has no host ${quote(name)}`);
    error.hint = 'rosterctl token hosts lists them';
    throw error;
  }
  if (asJson) return context.print(JSON.stringify({ name, user: pool }));
  printText(context, `Host credential ${name} of pool ${pool} revoked`);
  context.print('Any instances that it registered will expire, and may be held.');
  context.print('With a valid join token, it can enroll again.');
}

/** A name would be written to the audit log. */
function rejectSecret(name: string): void {
  if (looksLikeToken(name)) throw new CommandError("expected the token's name, not its secret", Exit.BAD_ARGUMENTS);
}
