/**
 * Discovers the initial members of a new cluster through SRV records or a discovery service, if configured. Used only
 * while the data directory is empty. After that, membership is read from the data directory.
 */

import { loadTls } from '../../../client/flags/connection.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { DiscoveryFlags } from '../../config/discovery-flags.ts';
import { computeMemberId } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import type { BootstrapFlags } from '../start/bootstrap.ts';
import { Dns } from './dns.ts';
import { lookUpSrvMembers } from './srv.ts';

/**
 * Returns `flags` with the members filled in, or `flags` itself if there is nothing to discover. Throws RosterError or
 * UsageError if the discovery fails.
 */
export async function discoverMembers<Flags extends BootstrapFlags & DiscoveryFlags>(
  flags: Flags,
  log: Logger,
  signal: AbortSignal,
): Promise<Flags> {
  if (flags['discovery-srv'] !== '') return discoverViaSrv(flags, log);
  if (flags['discovery-endpoints'].length > 0) return discoverViaRegistry(flags, log, signal);
  return flags;
}

async function discoverViaSrv<Flags extends BootstrapFlags & DiscoveryFlags>(
  flags: Flags,
  log: Logger,
): Promise<Flags> {
  const domain = flags['discovery-srv'];
  const { initialCluster, ownUrls } = await lookUpSrvMembers(
    new Dns(flags['discovery-dns-servers']),
    { domain, serviceName: flags['discovery-srv-name'] },
    { name: flags.name, advertised: flags['initial-advertise-peer-urls'] },
  );
  log.info({ domain, 'initial-cluster': initialCluster }, 'discovered members from SRV records');
  // The URLs from the SRV records take precedence, because all initial members see the same records.
  return { ...flags, 'initial-cluster': initialCluster, 'initial-advertise-peer-urls': ownUrls };
}

async function discoverViaRegistry<Flags extends BootstrapFlags & DiscoveryFlags>(
  flags: Flags,
  log: Logger,
  signal: AbortSignal,
): Promise<Flags> {
  const { name, 'discovery-token': token, 'discovery-endpoints': endpoints } = flags;
  if (flags['initial-cluster-state'] === 'existing') {
    const text =
      'the discovery service can only bootstrap new clusters; to join an existing cluster, use --initial-cluster';
    throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
  }
  // Loaded on demand, because startup rarely needs a gRPC client.
  const [{ Upstream }, { DiscoveryRegistry }] = await Promise.all([
    import('../../transport/upstream/upstream.ts'),
    import('./registry.ts'),
  ]);
  const peerUrls = flags['initial-advertise-peer-urls'];
  const founder = { id: computeMemberId(peerUrls, token), urls: peerUrls.map((url) => `${name}=${url}`).join(',') };
  const upstream = new Upstream({
    endpoints,
    tls: loadDiscoveryTls(flags),
    dialTimeoutMs: flags['discovery-dial-timeout'],
  });
  try {
    log.info({ endpoints, token }, 'registering with the discovery service');
    const registry = new DiscoveryRegistry({
      upstream,
      token,
      ...parseCredentials(flags),
      log,
      requestTimeoutMs: flags['discovery-request-timeout'],
    });
    const initialCluster = await registry.join(founder, signal);
    log.info({ 'initial-cluster': initialCluster }, 'discovered members through the discovery service');
    // As in etcd, the discovery token also becomes the cluster token.
    return { ...flags, 'initial-cluster': initialCluster, 'initial-cluster-token': token };
  } finally {
    upstream.close();
  }
}

function loadDiscoveryTls(flags: DiscoveryFlags) {
  const insecureSkipTlsVerify = flags['discovery-insecure-skip-tls-verify'];
  const files = { cacert: flags['discovery-cacert'], cert: flags['discovery-cert'], key: flags['discovery-key'] };
  return loadTls(
    { ...files, insecureSkipTlsVerify },
    {
      forceTls: insecureSkipTlsVerify || !flags['discovery-insecure-transport'],
      labels: { ca: '--discovery-cacert', cert: '--discovery-cert', key: '--discovery-key' },
    },
  );
}

/** As in etcdctl, the password may follow the name after a colon, unless it is given separately. */
function parseCredentials(flags: DiscoveryFlags): { user: string; password: string } {
  const { 'discovery-user': text, 'discovery-password': given } = flags;
  const colon = text.indexOf(':');
  if (given !== '' || colon === -1) return { user: text, password: given };
  return { user: text.slice(0, colon), password: text.slice(colon + 1) };
}
