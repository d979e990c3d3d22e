/**
 * Certificate revocation lists (RFC 5280 section 5). As in etcd, the file is trusted and its signature is not checked.
 * An outdated list is still enforced, because revoked certificates would otherwise be accepted.
 */
import { type Element, parseElement, parseElements, parseTime, Tag } from './der.ts';
import { parsePemBlocks } from './pem.ts';

export interface Revocations {
  /** Returns true if the DER-encoded certificate is on one of its issuer's lists. */
  has(certificate: Buffer): boolean;
  /** When the next list is due, in milliseconds since the Unix epoch. Infinity if no list specifies a date. */
  readonly nextUpdateMs: number;
}

/** Tag of the optional leading version field. */
const VERSION_TAG = 0xa0;

/**
 * `bytes` holds a single DER list or any number of PEM lists. Throws a plain Error that does not include the file name.
 */
export function parseRevocations(bytes: Buffer): Revocations {
  const text = bytes.toString('latin1');
  const lists = text.includes('-----BEGIN ') ? parsePemBlocks(text, 'X509 CRL') : [bytes];
  if (lists.length === 0) throw new Error('no X509 CRL block found');
  const revoked = new Set<string>();
  let nextUpdateMs = Number.POSITIVE_INFINITY;
  for (const list of lists) nextUpdateMs = Math.min(nextUpdateMs, addRevocationList(list, revoked));
  return { nextUpdateMs, has: (certificate) => revoked.has(parseCertificateId(certificate)) };
}

/** TBSCertList: version?, signature, issuer, thisUpdate, nextUpdate?, revokedCertificates?, extensions?. */
function addRevocationList(list: Buffer, revoked: Set<string>): number {
  const [version, ...rest] = parseElements(parseElement(parseElement(list).body).body);
  const fields = version?.tag === Tag.INTEGER ? rest : [version, ...rest];
  const [, issuer, thisUpdate, ...optional] = fields;
  if (issuer?.tag !== Tag.SEQUENCE || thisUpdate === undefined || !isTime(thisUpdate)) {
    throw new Error('not a valid certificate revocation list');
  }
  const name = normalizeName(issuer);
  const next = optional[0] !== undefined && isTime(optional[0]) ? optional.shift() : undefined;
  if (optional[0]?.tag === Tag.SEQUENCE) {
    for (const entry of parseElements(optional[0].body))
      revoked.add(formatCertificateId(name, parseElement(entry.body)));
  }
  return next === undefined ? Number.POSITIVE_INFINITY : parseTime(next);
}

/** TBSCertificate: [0] version?, serialNumber, signature, issuer, ... */
function parseCertificateId(certificate: Buffer): string {
  const fields = parseElements(parseElement(parseElement(certificate).body).body);
  const [serial, , issuer] = fields[0]?.tag === VERSION_TAG ? fields.slice(1) : fields;
  if (serial === undefined || issuer === undefined) throw new Error('not a valid certificate');
  return formatCertificateId(normalizeName(issuer), serial);
}

function formatCertificateId(issuer: string, serial: Element): string {
  return `${serial.body.toString('hex')} ${issuer}`;
}

/**
 * Serial numbers are only unique per issuer. The certificate and the list may encode the issuer name differently, so
 * names are compared as text, ignoring case and repeated spaces (RFC 5280 section 7.1).
 */
function normalizeName(name: Element): string {
  const parts: string[] = [];
  for (const set of parseElements(name.body)) {
    for (const pair of parseElements(set.body)) {
      const [type, value] = parseElements(pair.body);
      if (type === undefined || value === undefined) throw new Error('the issuer name has an attribute with no value');
      const text =
        value.tag === Tag.BMP_STRING ? Buffer.from(value.body).swap16().toString('utf16le') : value.body.toString();
      parts.push(`${type.body.toString('hex')}=${text.trim().replace(/\s+/g, ' ').toLowerCase()}`);
    }
  }
  return JSON.stringify(parts);
}

function isTime({ tag }: Element): boolean {
  return tag === Tag.UTC_TIME || tag === Tag.GENERALIZED_TIME;
}
