/** Derives the settings of a new member from the few facts that its operator knows. */
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { UsageError } from '../../../core/util/usage-error.ts';

export interface Plan {
  readonly name: string;
  /** IP address or host name of every member, by name. */
  readonly members: ReadonlyMap<string, string>;
  readonly dataDir: string;
  readonly clientPort: number;
  readonly peerPort: number;
}

/** Parses `a=10.0.0.1`. Throws a UsageError. */
export function parseMembers(words: readonly string[]): Map<string, string> {
  const members = new Map<string, string>();
  for (const word of words) {
    const [, name, address] = /^([^=]+)=([^=/]+)$/.exec(word) ?? [];
    if (name === undefined || !isHost(address!))
      throw new UsageError(`invalid member ${JSON.stringify(word)}: expected NAME=ADDRESS, such as a=10.0.0.1`);
    if (members.has(name)) throw new UsageError(`two members are named ${name}`);
    members.set(name, address!);
  }
  return members;
}

/** Whether `address` is an IP address or a host name, without a port. */
export function isHost(address: string): boolean {
  return isIP(address) !== 0 || /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i.test(address);
}

/** Returns the flags of `roster serve` with their values, in the order in which the file shows them. */
export function settingsOf({ name, members, dataDir, clientPort, peerPort }: Plan): Record<string, string> {
  const address = members.get(name)!;
  const peerUrl = (host: string) => url(host, peerPort);
  return {
    name,
    'data-dir': dataDir,
    'listen-client-urls': listenHosts(address, true)
      .map((host) => url(host, clientPort))
      .join(','),
    'advertise-client-urls': url(address, clientPort),
    'listen-peer-urls': listenHosts(address, false).map(peerUrl).join(','),
    'initial-advertise-peer-urls': peerUrl(address),
    'initial-cluster': [...members].map(([member, host]) => `${member}=${peerUrl(host)}`).join(','),
    'auto-compaction-retention': '24h',
  };
}

/**
 * The member listens on its address, and for clients on this machine also on 127.0.0.1. A host name, or an address that
 * a router translates, belongs to no interface: then it listens on all.
 */
function listenHosts(address: string, forClients: boolean): string[] {
  if (isLoopback(address)) return [address];
  const own = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  if (!own.some((one) => one.address === address)) return ['0.0.0.0'];
  return forClients ? [address, '127.0.0.1'] : [address];
}

function isLoopback(address: string): boolean {
  return address === 'localhost' || address === '::1' || (isIP(address) === 4 && address.startsWith('127.'));
}

function url(host: string, port: number): string {
  return `http://${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
}
