/**
 * Checks that a member connects from an address listed in its certificate. This is etcd's peer SAN check, which
 * --peer-skip-client-san-verification disables. Uses the system resolver and limits the number and duration of lookups.
 */
import { lookup, reverse } from 'node:dns/promises';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { toAddressBytes, unmapAddress } from '../../../lib/net/ip-address.ts';

/** Maximum number of certificate hostnames to resolve. Additional names are ignored. */
export const HOST_LOOKUPS_MAX = 32;
export const LOOKUP_TIMEOUT_MS = 5000;

interface Resolver {
  /** Forward lookup. Rejects if the name has no addresses. */
  lookupHost(name: string): Promise<readonly string[]>;
  /** Reverse lookup. Rejects if the address has no names. */
  lookupAddress(address: string): Promise<readonly string[]>;
}

/** Includes the hosts file, as Go's resolver does. */
const systemResolver: Resolver = {
  lookupHost: async (name) => (await lookup(name, { all: true })).map(({ address }) => address),
  lookupAddress: (address) => reverse(address),
};

/**
 * Returns the reason to reject the connection, or undefined if the certificate lists the remote address or no hosts at
 * all.
 */
export async function checkPeerAddress(
  remoteAddress: string,
  certificate: PeerCertificate,
  resolver: Resolver = systemResolver,
): Promise<string | undefined> {
  const names = [...(certificate.subjectaltname ?? '').matchAll(/(DNS|IP Address):([^,\s"]+)/g)];
  const hosts = names.filter(([, kind]) => kind === 'DNS').map(([, , host]) => host!);
  if (names.length === 0) return undefined;
  const remote = unmapAddress(remoteAddress);
  if (checkServerIdentity(remote, certificate) === undefined) return undefined;
  const reason =
    `the certificate is valid for ${names.map(([, , name]) => name).join(', ')}, ` +
    `but the connection is from ${remote}`;
  const checks = hosts
    .slice(0, HOST_LOOKUPS_MAX)
    .map((host) => matchesRemote(host, remote, resolver).catch(() => false));
  return (await waitForAnyMatch(checks)) ? undefined : reason;
}

async function matchesRemote(host: string, remote: string, resolver: Resolver): Promise<boolean> {
  if (host.startsWith('*.')) {
    const suffix = host.slice(1).toLowerCase();
    return (await resolver.lookupAddress(remote)).some((name) => matchesWildcardSuffix(name.toLowerCase(), suffix));
  }
  const remoteBytes = toAddressBytes(remote);
  return (await resolver.lookupHost(host)).some((address) => toAddressBytes(unmapAddress(address)).equals(remoteBytes));
}

function matchesWildcardSuffix(name: string, suffix: string): boolean {
  const label = name.replace(/\.$/, '').slice(0, -suffix.length);
  return name.replace(/\.$/, '').endsWith(suffix) && label !== '' && !label.includes('.');
}

/** Lookups can take minutes, so any lookup that exceeds the timeout counts as false. */
function waitForAnyMatch(checks: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => settle(false), LOOKUP_TIMEOUT_MS);
    const settle = (matched: boolean): void => {
      clearTimeout(timer);
      resolve(matched);
    };
    for (const check of checks) {
      void check.then((matched) => {
        if (matched) settle(true);
      });
    }
    void Promise.all(checks).then(() => settle(false));
  });
}
