/**
 * Checks that a member connects from an address that its certificate names: etcd's check of the SAN field between
 * members, which --peer-skip-client-san-verification turns off. Uses the system's resolver, with a limit on lookups and
 * their duration.
 */
import { lookup, reverse } from 'node:dns/promises';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { addressBytes, plainAddress } from './ip-address.ts';

/** Names of a certificate that are looked up; further ones are ignored. */
export const NAMES_LOOKED_UP_MAX = 32;
export const LOOKUP_TIMEOUT_MS = 5000;

export interface Resolver {
  /** The addresses of a name; rejects when there are none. */
  addressesOf(name: string): Promise<readonly string[]>;
  /** The names of an address; rejects when there are none. */
  namesOf(address: string): Promise<readonly string[]>;
}

/** Includes the hosts file, as Go's resolver does. */
const system: Resolver = {
  addressesOf: async (name) => (await lookup(name, { all: true })).map(({ address }) => address),
  namesOf: (address) => reverse(address),
};

/** The reason to reject the connection; undefined if the certificate names its address, or names no address at all. */
export async function addressRejection(
  remoteAddress: string,
  certificate: PeerCertificate,
  resolver: Resolver = system,
): Promise<string | undefined> {
  const names = [...(certificate.subjectaltname ?? '').matchAll(/(DNS|IP Address):([^,\s"]+)/g)];
  const hosts = names.filter(([, kind]) => kind === 'DNS').map(([, , host]) => host!);
  if (names.length === 0) return undefined;
  const remote = plainAddress(remoteAddress);
  if (checkServerIdentity(remote, certificate) === undefined) return undefined;
  const reason =
    `the certificate is valid for ${names.map(([, , name]) => name).join(', ')}, ` +
    `but the connection is from ${remote}`;
  const checks = hosts.slice(0, NAMES_LOOKED_UP_MAX).map((host) => isAt(host, remote, resolver).catch(() => false));
  return (await firstTrue(checks)) ? undefined : reason;
}

async function isAt(host: string, remote: string, resolver: Resolver): Promise<boolean> {
  if (host.startsWith('*.')) {
    const suffix = host.slice(1).toLowerCase();
    return (await resolver.namesOf(remote)).some((name) => isOneLabelBefore(name.toLowerCase(), suffix));
  }
  const wanted = addressBytes(remote);
  return (await resolver.addressesOf(host)).some((address) => addressBytes(plainAddress(address)).equals(wanted));
}

function isOneLabelBefore(name: string, suffix: string): boolean {
  const label = name.replace(/\.$/, '').slice(0, -suffix.length);
  return name.replace(/\.$/, '').endsWith(suffix) && label !== '' && !label.includes('.');
}

/** Lookups may take minutes; those that exceed the timeout count as false. */
function firstTrue(checks: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => settle(false), LOOKUP_TIMEOUT_MS);
    const settle = (yes: boolean): void => {
      clearTimeout(timer);
      resolve(yes);
    };
    for (const check of checks) {
      void check.then((yes) => {
        if (yes) settle(true);
      });
    }
    void Promise.all(checks).then(() => settle(false));
  });
}
