/** The scheme is case-insensitive (RFC 9110, section 11.1). */
const BEARER_SCHEME = /^bearer +/i;

/** Returns the token of an Authorization header, or undefined if it has another scheme or none. */
export function parseBearer(header: string | undefined): string | undefined {
  const scheme = BEARER_SCHEME.exec(header ?? '');
  return scheme?.input.slice(scheme[0].length);
}
