/** Reads the blocks of a PEM file (RFC 7468). A truncated block or invalid base64 is an error; no block is skipped. */

/**
 * Returns the decoded contents of all blocks with `label`, in order. Throws a plain Error that identifies the invalid
 * block.
 */
export function parsePemBlocks(text: string, label: string): Buffer[] {
  const begin = `-----BEGIN ${label}-----`;
  const end = `-----END ${label}-----`;
  const blocks: Buffer[] = [];
  for (let at = text.indexOf(begin); at >= 0;) {
    const bodyAt = at + begin.length;
    const endAt = text.indexOf(end, bodyAt);
    const nextAt = text.indexOf(begin, bodyAt);
    const body = text.slice(bodyAt, endAt).replace(/\s+/g, '');
    const isTruncated = endAt < 0 || (nextAt >= 0 && nextAt < endAt);
    if (isTruncated || !/^[A-Za-z0-9+/]+={0,2}$/.test(body)) {
      throw new Error(`PEM block ${blocks.length + 1} (${label}) is incomplete or malformed`);
    }
    blocks.push(Buffer.from(body, 'base64'));
    at = nextAt;
  }
  return blocks;
}
