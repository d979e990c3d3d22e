/** Parses the subset of ASN.1 DER (X.690) needed for revocation lists. Throws a plain Error on invalid input. */

export const Tag = {
  INTEGER: 0x02,
  BMP_STRING: 0x1e,
  UTC_TIME: 0x17,
  GENERALIZED_TIME: 0x18,
  SEQUENCE: 0x30,
} as const;

export interface Element {
  readonly tag: number;
  /** `body` is the content alone, and `whole` also includes the tag and length. */
  readonly body: Buffer;
  readonly whole: Buffer;
}

const LENGTH_BYTES_MAX = 4;

/** Reads the consecutive elements in `bytes`. */
export function parseElements(bytes: Buffer): Element[] {
  const found: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const element = parseElement(bytes, at);
    found.push(element);
    at += element.whole.length;
  }
  return found;
}

/** Reads the element at offset `start`. */
export function parseElement(bytes: Buffer, start = 0): Element {
  const tag = bytes[start];
  const first = bytes[start + 1];
  if (tag === undefined || first === undefined) throw new Error('truncated DER element');
  let at = start + 2;
  let length = first;
  if (first >= 0x80) {
    const count = first & 0x7f;
    if (count === 0 || count > LENGTH_BYTES_MAX || at + count > bytes.length) throw new Error('invalid DER length');
    length = bytes.readUIntBE(at, count);
    at += count;
  }
  if (at + length > bytes.length) throw new Error('truncated DER element');
  return { tag, body: bytes.subarray(at, at + length), whole: bytes.subarray(start, at + length) };
}

/** Parses a UTCTime or GeneralizedTime into milliseconds since the Unix epoch. */
export function parseTime({ tag, body }: Element): number {
  const text = body.toString('latin1');
  const digits = tag === Tag.UTC_TIME ? `${Number(text.slice(0, 2)) < 50 ? '20' : '19'}${text}` : text;
  const match = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(digits);
  if (match === null) throw new Error('invalid DER time');
  const [, year, month, day, hour, minute, second] = match.map(Number);
  return Date.UTC(year!, month! - 1, day!, hour!, minute!, second!);
}
