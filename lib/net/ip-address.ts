/** Converts IP addresses to bytes, and IPv4-mapped IPv6 addresses to IPv4. */
import { isIP } from 'node:net';

/** Returns 4 or 16 bytes. `text` must be a valid IP address without a zone. */
export function toAddressBytes(text: string): Buffer {
  if (isIP(text) === 4) return Buffer.from(text.split('.').map(Number));
  // The URL parser normalizes the address, so no dotted quad remains.
  const plain = new URL(`http://[${text}]`).hostname.slice(1, -1);
  const [head = '', tail] = plain.split('::');
  const groups = (part: string): string[] => (part === '' ? [] : part.split(':'));
  const [before, after] = [groups(head), groups(tail ?? '')];
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => '0');
  const all = tail === undefined ? before : [...before, ...zeros, ...after];
  return Buffer.from(all.flatMap((group) => [Number.parseInt(group, 16) >> 8, Number.parseInt(group, 16) & 0xff]));
}

/** An IPv4 client on an IPv6 socket has a mapped address: `::ffff:10.0.0.1` becomes `10.0.0.1`. */
export function unmapAddress(text: string): string {
  return /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(text)?.[1] ?? text;
}
