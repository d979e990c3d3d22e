/** A member's client-facing API: the HTTP apps built on its RPCs, and the listeners that serve both. */
import type { CredentialStore } from '../../../core/auth/credentials.ts';
import type { AccessControl } from '../../api/http/access-control.ts';
import { ClientListeners } from '../../api/listeners/client-listeners.ts';
import { HealthCounts } from '../../api/monitoring/health-counts.ts';
import { createMetrics } from '../../api/monitoring/metrics.ts';
import type { Logger } from '../../config/log.ts';
import { dropsHistoryForSpace, parseRetention } from '../../config/retention.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { ClusterState } from '../../console/cluster.ts';
import type { LeaderChanges } from '../../member/measurements/leader-changes.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import type { Peers } from '../../member/peer/peers.ts';
import type { CertificateValidity } from '../../member/problems/certificates.ts';
import type { Problem } from '../../member/problems/problem.ts';
import { checkProductionSettings } from '../../member/start/production-settings.ts';
import type { Storage } from '../../member/start/storage.ts';
import { RevokedNames } from '../../transport/tls/revoked-names.ts';
import type { Tls } from '../../transport/tls/tls.ts';
import { createClientApp, createMonitoringApp } from './http-apps.ts';
import type { Rpcs } from './rpcs.ts';

export interface ClientApiDeps {
  readonly flags: ServeFlags;
  /** For https:// URLs. */
  readonly tls: Tls | undefined;
  readonly log: Logger;
  readonly space: Storage['space'];
  readonly rpcs: Rpcs;
  readonly peers: Peers;
  readonly leaderChanges: LeaderChanges;
  readonly measurements: Measurements;
  readonly problems: () => readonly Problem[];
  readonly trustsOnlyPeers: () => boolean;
  readonly certificates: () => readonly CertificateValidity[];
}

export function createClientApi(deps: ClientApiDeps): ClientListeners {
  const { flags, tls, log, space, rpcs, peers, leaderChanges, measurements } = deps;
  const { context, methods, traffic } = rpcs;
  const { machine } = context;
  if (tls !== undefined) enforceRevocations(tls, machine.auth.credentials);
  const listeners = new ClientListeners({ flags, tls, methods, log });
  const health = new HealthCounts();
  const metrics = createMetrics(context, {
    calls: rpcs.counts,
    clients: rpcs.clients,
    peers,
    leaderChanges,
    health,
    clientBytes: () => listeners.bytes,
    grpcBytes: () => listeners.grpcBytes,
    measurements,
    problems: deps.problems,
    productionSettings: () => checkProductionSettings(flags, deps.trustsOnlyPeers()),
    dropsHistoryForSpace: dropsHistoryForSpace(flags),
    retention: parseRetention(flags['auto-compaction-mode'], flags['auto-compaction-retention']),
    certificates: deps.certificates,
    diskFreeBytes: () => space.availableBytes,
    extensive: flags.metrics === 'extensive',
    featureGates: flags['feature-gates'],
  });
  const cluster = new ClusterState({
    context,
    traffic,
    isReachable: (id) => peers.isReachable(id),
    ask: (peerUrls, timeoutMs) => peers.status(peerUrls, timeoutMs),
  });
  const onBug = (error: Error) => log.error({ error }, 'request failed with an unexpected error');
  const access: AccessControl = {
    cors: flags.cors,
    hostWhitelist: flags['host-whitelist'],
    onHostRejected: (host) =>
      log.warn({ host }, 'rejected an HTTP request to prevent DNS rebinding (--host-whitelist)'),
    onCrossSiteRequest: (origin) =>
      log.warn({ origin }, 'rejected a cross-origin request; allow the origin with --cors'),
  };
  const monitoring = { context, methods, access, metrics, health, isServingClients: () => listeners.isOpen, onBug };
  const client = createClientApp({
    ...monitoring,
    pprof: flags['enable-pprof'],
    gateway: flags['enable-grpc-gateway'],
    hasStrictLabels: flags['config-strict-labels'],
    v2: flags['enable-v2'] ? { traffic: peers, leaders: leaderChanges } : undefined,
    maxRequestBytes: flags['max-request-bytes'],
    console: {
      mode: flags.console,
      cluster,
      urls: [...flags['advertise-client-urls'], ...flags['listen-client-urls'], ...flags['listen-client-http-urls']],
    },
  });
  listeners.serve({ client, monitoring: createMonitoringApp(monitoring) });
  return listeners;
}

function enforceRevocations(tls: Tls, credentials: CredentialStore): void {
  const revoked = new RevokedNames((name) => credentials.findRevokedCertificate(name)?.issued_before);
  tls.revokedNames = revoked;
  credentials.onCertificatesChange = () => revoked.recheck();
}
