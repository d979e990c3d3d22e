import { objectOf } from '../../model/json.ts';

/** The user that a JWT names, without verifying it. Undefined for any other token. */
export function readJwtUser(token: string): string | undefined {
  const [, claims = '', signature] = token.split('.');
  if (signature === undefined) return undefined;
  const { username } = objectOf(Buffer.from(claims, 'base64url').toString('utf8'));
  return typeof username === 'string' ? username : undefined;
}
