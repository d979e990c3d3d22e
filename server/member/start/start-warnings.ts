/** Warnings about settings that are valid but rarely intended. Each warning suggests a fix. */
import type { Logger } from '../../config/log.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { checkRemoteFileSystem } from '../../storage/disk/file-system.ts';
import type { Storage } from './storage.ts';

const WILDCARD_URL_PATTERN = /^https?:\/\/(?:0\.0\.0\.0|\[::\])(?::|$)/;
const LOOPBACK_URL_PATTERN = /^https?:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\])(?::|$)/;

/** Warns if the data directory or the WAL is not on a local disk. */
export function checkDirectories(flags: ServeFlags): string[] {
  const directories = [flags['data-dir'], flags['wal-dir']].filter((path) => path !== '');
  return directories.flatMap((path) => checkRemoteFileSystem(path) ?? []);
}

/** Wildcard addresses are valid for listening, but other hosts cannot connect to them. */
export function checkWildcardUrls(flags: ServeFlags, isNew: boolean): string[] {
  // After the first startup, the peer URLs come from the data directory.
  const names = ['advertise-client-urls', ...(isNew ? (['initial-advertise-peer-urls'] as const) : [])] as const;
  return names.flatMap((name) =>
    flags[name]
      .filter((url) => WILDCARD_URL_PATTERN.test(url))
      .map(
        (url) =>
          `--${name} ${url}: other hosts cannot connect to this address; use a routable address, such as http://10.0.0.1:2379`,
      ),
  );
}

export function isRemotelyReachable(url: string): boolean {
  return /^https?:/.test(url) && !LOOPBACK_URL_PATTERN.test(url);
}

/** Applies when authentication is disabled. */
export function checkClientExposure(flags: ServeFlags): string[] {
  const requiresCert = flags['client-cert-auth'] || flags['trusted-ca-file'] !== '';
  const open = [...flags['listen-client-urls'], ...flags['listen-client-http-urls']].filter(
    (url) => isRemotelyReachable(url) && !(requiresCert && url.startsWith('https:')),
  );
  if (open.length === 0) return [];
  return [
    `anyone who can reach ${open.join(' or ')} can read and modify all keys; enable authentication (rosterctl auth enable) or require client certificates (--client-cert-auth). Set ALLOW_NONE_AUTHENTICATION=yes to silence this warning`,
  ];
}

/** As in etcd, an existing data directory takes precedence over these flags. */
export function warnIfPeerUrlsDiffer(
  { isNew, machine, identity }: Pick<Storage, 'isNew' | 'machine' | 'identity'>,
  flags: ServeFlags,
  log: Logger,
): void {
  const self = machine.membership.member(identity.memberId);
  const advertised = flags['initial-advertise-peer-urls'];
  if (isNew || self === undefined || [...self.peerURLs].sort().join() === advertised.join()) return;
  log.warn(
    {
      'member-id': identity.memberId.toString(16),
      'cluster-id': identity.clusterId.toString(16),
      'peer-urls': self.peerURLs,
      'initial-advertise-peer-urls': advertised,
    },
    'the data directory was created with different --initial-* flags, so the new values are ignored; use rosterctl member update to change the peer URLs. If all members have moved, first restart each with the new URLs in --initial-cluster',
  );
}
