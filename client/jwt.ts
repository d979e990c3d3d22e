/** The user that a JWT names, without verifying it. Undefined for any other token. */
export function readJwtUser(token: string): string | undefined {
  const [, claims = '', signature] = token.split('.');
  if (signature === undefined) return undefined;
  try {
    const { username } = JSON.parse(Buffer.from(claims, 'base64url').toString('utf8')) as { username?: unknown };
    return typeof username === 'string' ? username : undefined;
  } catch {
    return undefined;
  }
}
