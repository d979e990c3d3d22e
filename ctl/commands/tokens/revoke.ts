/** `token revoke`. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { looksLikeToken } from '../../../lib/host/token-secret.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { formatNameList, isJson } from '../services/format.ts';
import { isToken, printTokenTable, toTokenJson } from './format.ts';

export async function revokeToken(context: Context, name: string): Promise<void> {
  const asJson = isJson(context);
  // The name would be written to the audit log.
  if (looksLikeToken(name)) throw new CommandError("expected the token's name, not its secret", Exit.BAD_ARGUMENTS);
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
