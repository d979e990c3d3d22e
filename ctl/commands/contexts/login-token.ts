import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import type { SavedContext } from '../../connection/context-file.ts';
import { loadContextTls } from '../../connection/select-context.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** Revokes the token that a context obtained with a password, if any. Returns the reason if it remains valid. */
export async function revokeLoginToken(context: Context, saved: SavedContext): Promise<string | undefined> {
  const { endpoints, token, ownsToken } = saved;
  if (!ownsToken || token === undefined) return undefined;
  try {
    const client = context.createClient({ endpoints, tls: loadContextTls(saved), credentials: { token } });
    await new CredentialCalls(client).logOut(context.call).finally(() => client.close());
    return undefined;
  } catch (error) {
    if (!(error instanceof RosterError || error instanceof CommandError)) throw error;
    return hasCode(error, 'TokenExpired', 'TokenRevoked', 'TokenUnknown') ? undefined : error.message;
  }
}

export const describeTokenEnd = ({ expires }: SavedContext): string =>
  `the token expires at ${expires}, or when the password changes`;
