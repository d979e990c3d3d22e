/** Assembles a member's HTTP apps from their features. Register new features here. */
import type { Hono } from 'hono';
import { getPath } from 'hono/utils/url';
import type { Method } from '../../../lib/grpc/call/service.ts';
import { mountGateway } from '../../api/gateway/gateway.ts';
import { normalizeGatewayPath } from '../../api/gateway/legacy-prefix.ts';
import {
  type AccessControl,
  accessControl,
  rejectCommonNames,
  rejectRebinding,
} from '../../api/http/access-control.ts';
import { createApp, type Feature } from '../../api/http/app.ts';
import { listKnownHosts } from '../../api/http/browser-origin.ts';
import { createKvApp } from '../../api/kv/app.ts';
import { createCredentialGate } from '../../api/kv/credential-gate.ts';
import { readKeyPath } from '../../api/kv/target.ts';
import { mountDebug } from '../../api/monitoring/debug.ts';
import type { HealthCounts } from '../../api/monitoring/health-counts.ts';
import type { Metrics } from '../../api/monitoring/metrics.ts';
import { mountProbes } from '../../api/monitoring/probes.ts';
import type { RpcContext } from '../../api/rpc/context.ts';
import { createConfigApp } from '../../api/spring/app.ts';
import { CONFIG_PATHS } from '../../api/spring/openapi.ts';
import { mountV2, type V2Options } from '../../api/v2/mount.ts';
import { buildVersions } from '../../config/version.ts';
import type { ClusterState } from '../../console/cluster.ts';
import { mountConsole } from '../../console/console.ts';
import { CONSOLE_PATHS } from '../../console/openapi.ts';

export interface MonitoringOptions {
  context: RpcContext;
  methods: readonly Method[];
  access: AccessControl;
  metrics: Metrics;
  health: HealthCounts;
  isServingClients: () => boolean;
  /** Called when a request fails unexpectedly, which is a bug. */
  onBug: (error: Error) => void;
}

export interface ClientAppOptions extends MonitoringOptions {
  /** See --enable-pprof. */
  pprof: boolean;
  gateway: boolean;
  /** See --config-strict-labels. */
  readonly hasStrictLabels?: boolean;
  /** See --enable-v2. If undefined, the v2 API is not served. */
  v2: V2Options['stats'] | undefined;
  maxRequestBytes: number;
  console: {
    /** See --console. */
    mode: 'on' | 'read-only' | 'off';
    cluster: ClusterState;
    /** The client URLs, whose hostnames are accepted in the Host header. */
    urls: readonly string[];
  };
}

/** Creates the app served on --listen-client-urls. */
export function createClientApp(options: ClientAppOptions): Hono {
  const { context, methods, maxRequestBytes, v2 } = options;
  const { machine } = context;
  const morePaths = { ...CONFIG_PATHS, ...(options.console.mode === 'off' ? {} : CONSOLE_PATHS) };
  const knownHosts = listKnownHosts(options.console.urls, options.access.hostWhitelist);
  const features: Feature[] = [
    // Must come first, because the CORS headers must not apply to cookie-authenticated routes.
    createConsoleFeature(options, knownHosts),
    (app) => app.use(accessControl(options.access)),
    (app) => app.use(rejectRebinding(options.access, knownHosts, () => machine.auth.enabled)),
    // The console has its own gate. Every other feature must come after this one.
    createGateFeature(options),
    createMonitoringFeature(options),
    (app) =>
      app.get('/version', (c) => c.json(buildVersions(machine.membership.clusterVersion, machine.agreedVersion))),
    (app) => mountDebug(app, context, options.pprof),
    (app) =>
      app.use(
        '/v3/*',
        rejectCommonNames(() => machine.auth.enabled),
      ),
    (app) => app.route('/', createConfigApp(options)),
    (app) => app.route('/', createKvApp({ ...options, extraPaths: morePaths })),
  ];
  if (options.gateway) features.push((app) => mountGateway(app, methods, maxRequestBytes, context.stopping));
  if (v2 !== undefined) features.push((app) => mountV2(app, { context, methods, stats: v2 }));
  return createApp({
    features,
    paths: [readKeyPath, (request) => normalizeGatewayPath(getPath(request))],
    onBug: options.onBug,
  });
}

function createConsoleFeature(
  { console, access, ...options }: ClientAppOptions,
  allowedHosts: ReadonlySet<string>,
): Feature {
  const { mode, cluster } = console;
  if (mode === 'off') return () => {};
  return (app) =>
    mountConsole(app, {
      ...options,
      mode,
      cluster,
      allowedHosts,
      onHostRejected: access.onHostRejected ?? (() => {}),
    });
}

/** Creates the app served on --listen-metrics-urls, which has only probes and metrics. */
export function createMonitoringApp(options: MonitoringOptions): Hono {
  // As in etcd, --host-whitelist does not apply to these URLs.
  const access: Feature = (app) => app.use(accessControl({ ...options.access, hostWhitelist: ['*'] }));
  return createApp({
    features: [access, createGateFeature(options), createMonitoringFeature(options)],
    onBug: options.onBug,
  });
}

function createGateFeature({ context, methods }: MonitoringOptions): Feature {
  return (app) => app.use(createCredentialGate(context, methods));
}

function createMonitoringFeature({ context, metrics, health, isServingClients }: MonitoringOptions): Feature {
  return (app) => {
    mountProbes(app, { ...context, isServingClients }, health);
    app.get('/metrics', async (c) => c.text(await metrics.text(), 200, { 'Content-Type': metrics.type }));
  };
}
