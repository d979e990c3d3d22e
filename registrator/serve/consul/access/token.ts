/** Request tokens. A token is either a store user's `NAME:PASSWORD` or a token issued by the store. */
import { createHash } from 'node:crypto';
import type { Context } from 'hono';
import { describeTokenFault, isSecret, SECRET_PREFIX } from '../../../../client/credentials/token-secret.ts';
import { readJwtUser } from '../../../../client/transport/jwt.ts';
import type { Credentials } from '../../../../client/transport/login.ts';
import { RequestError } from '../../../request-error.ts';

/** Reads the token from any of the headers or parameters that Consul clients use. */
export function extractToken({ req }: Context): string | undefined {
  const consulToken = req.header('x-consul-token');
  const authorization = req.header('authorization') ?? '';
  const [, scheme, encoded = ''] = /^(Bearer|Basic) +(\S+)$/i.exec(authorization) ?? [];
  const authToken = scheme?.toLowerCase() === 'basic' ? Buffer.from(encoded, 'base64').toString('utf8') : encoded;
  // A malformed Authorization header must not be treated as an anonymous request.
  return consulToken || authToken || req.query('token') || authorization || undefined;
}

/** @throws RequestError if the token is malformed */
export function parseCredentials(token: string): Credentials {
  const colon = token.indexOf(':');
  if (colon >= 0) return { user: token.slice(0, colon), password: token.slice(colon + 1) };
  // HTTP/2 drops an invalid header, and the store would then identify the request by the agent's certificate.
  if (!/^[!-~]+$/.test(token)) throw new RequestError(403, 'ACL not found: the token contains invalid characters');
  if (token.startsWith(SECRET_PREFIX) && !isSecret(token)) {
    throw new RequestError(403, `ACL not found: the token ${describeTokenFault(token)}`);
  }
  return { token };
}

/** Whether `token` is an API token, alone or as a password. */
export const isApiToken = (token: string): boolean => isSecret(token.slice(token.indexOf(':') + 1));

/** Returns a stable identity for the holder of an accepted token, without revealing the token. */
export function deriveIdentity(token: string): string {
  const user = parseCredentials(token).user ?? readJwtUser(token);
  return user === undefined ? `token:${createHash('sha256').update(token).digest('hex')}` : `user:${user}`;
}
