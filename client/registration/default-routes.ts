/** Reads the host's default routes to find the interfaces that reach other networks. */
import { readFileOrEmpty } from '../../lib/files/read-file.ts';

export interface DefaultRoute {
  readonly interface: string;
  readonly family: 4 | 6;
  readonly metric: number;
}

/** Kernel route flags (linux/route.h). */
const RTF_UP = 0x1;
const RTF_REJECT = 0x200;

/**
 * Returns the default routes in order of preference, IPv4 before IPv6. Returns an empty list if the Linux `/proc` files
 * are missing.
 */
export function readDefaultRoutes(read: (path: string) => string = readFileOrEmpty): DefaultRoute[] {
  return [...parseIPv4(read('/proc/net/route')), ...parseIPv6(read('/proc/net/ipv6_route'))].sort(
    (a, b) => a.family - b.family || a.metric - b.metric,
  );
}

const splitRows = (text: string): string[][] => text.split('\n').map((line) => line.trim().split(/\s+/));
const isUsable = (flags: number): boolean => (flags & RTF_UP) !== 0 && (flags & RTF_REJECT) === 0;

/** Columns: interface, destination, gateway, flags, references, uses, metric, mask, and more. */
function parseIPv4(text: string): DefaultRoute[] {
  return splitRows(text)
    .filter(([, destination, , flags, , , , mask]) => {
      return destination === '00000000' && mask === '00000000' && isUsable(Number.parseInt(flags!, 16));
    })
    .map((row) => ({ interface: row[0]!, family: 4, metric: Number(row[6]) }));
}

/**
 * Columns: destination, destination prefix length, source, source prefix length, next hop, metric, references, uses,
 * flags, interface.
 */
function parseIPv6(text: string): DefaultRoute[] {
  return splitRows(text)
    .filter(([destination, length, , , , , , , flags]) => {
      return /^0+$/.test(destination!) && length === '00' && isUsable(Number.parseInt(flags!, 16));
    })
    .map((row) => ({ interface: row[9]!, family: 6, metric: Number.parseInt(row[5]!, 16) }));
}
