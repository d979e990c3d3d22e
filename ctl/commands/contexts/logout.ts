/** `rosterctl logout`. */
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import { type SavedContext, updateContextFile, withContext } from '../../connection/context-file.ts';
import { loadContextTls, selectContext } from '../../connection/select-context.ts';
import { CommandError, type Context } from '../../context/context.ts';

export async function logOut(context: Context): Promise<void> {
  const { env } = context.io;
  // Logging out must work even while ETCDCTL_ENDPOINTS is set. Only the context's own endpoints are contacted.
  const saved = selectContext(env, { ...context.globals.contextRequest, hasEndpoints: false });
  if (saved === undefined) throw new CommandError('there is no current context; select one with --context');
  const { name, endpoints, ca, insecureSkipTlsVerify, token, cert } = saved;
  if (token === undefined && cert === undefined) {
    context.print(`Context "${name}" has no credential.`);
    return;
  }
  // The token leaves the disk first, because the cluster may be unreachable.
  await updateContextFile(env, (file) => withContext(file, { name, endpoints, ca, insecureSkipTlsVerify }));
  if (saved.ownsToken && token !== undefined) await revokeToken(context, saved, token);
  context.print(`Logged out of context "${name}".`);
  if (!saved.ownsToken) context.print(`The ${token === undefined ? 'certificate' : 'token'} itself was not revoked.`);
}

async function revokeToken(context: Context, saved: SavedContext, token: string): Promise<void> {
  try {
    const client = context.createClient({
      endpoints: saved.endpoints,
      tls: loadContextTls(saved),
      credentials: { token },
    });
    await new CredentialCalls(client).logOut(context.call).finally(() => client.close());
  } catch (error) {
    if (hasCode(error, 'TokenExpired', 'TokenRevoked', 'TokenUnknown')) return;
    if (!(error instanceof RosterError || error instanceof CommandError)) throw error;
    const failure = new CommandError(
      `removed the token from context "${saved.name}", but cannot revoke it: ${error.message}`,
    );
    failure.hint = `the token expires at ${saved.expires}, or when the password changes`;
    throw failure;
  }
}
