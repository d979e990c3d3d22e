import { parseObjectOrEmpty } from '../../model/json.ts';

/** Reads the username from a JWT without verifying it. Returns undefined for any other kind of token. */
export function readJwtUser(token: string): string | undefined {
  const [, claims = '', signature] = token.split('.');
  if (signature === undefined) return undefined;
  const { username } = parseObjectOrEmpty(Buffer.from(claims, 'base64url').toString('utf8'));
  return typeof username === 'string' ? username : undefined;
}
