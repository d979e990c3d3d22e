/** `rosterctl logout`. */
import { updateContextFile, withContext } from '../../connection/context-file.ts';
import { selectContext } from '../../connection/select-context.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { describeTokenEnd, revokeLoginToken } from './login-token.ts';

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
  const reason = await revokeLoginToken(context, saved);
  if (reason !== undefined) {
    const failure = new CommandError(`removed the token from context "${name}", but cannot revoke it: ${reason}`);
    failure.hint = describeTokenEnd(saved);
    throw failure;
  }
  context.print(`Logged out of context "${name}".`);
  if (!saved.ownsToken) context.print(`The ${token === undefined ? 'certificate' : 'token'} itself was not revoked.`);
}
