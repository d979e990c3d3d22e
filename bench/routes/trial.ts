/** A trial measures one proxy with one number of hosts, once. */

export const PROXIES = ['nginx', 'haproxy', 'caddy', 'traefik'] as const;
export type RoutingProxyName = (typeof PROXIES)[number];

/** The own check and reload of these proxies are measured too. */
export type BaselineProxy = 'nginx' | 'haproxy';
export const hasBaseline = (proxy: RoutingProxyName): proxy is BaselineProxy =>
  proxy === 'nginx' || proxy === 'haproxy';

/** The sandbox's private tmpfs. */
export const TRIAL_DIRECTORY = '/run';

/** A trial adds this many routes, and then as many instances. */
export const CHANGES = 3;

export interface RoutingTrial {
  readonly proxy: RoutingProxyName;
  readonly hosts: number;
  /** Whether each host has a certificate, and is requested over HTTPS. */
  readonly https?: boolean;
  /** Limits each wait. */
  readonly timeoutMs: number;
  /** Receives the stderr of the proxy and the renderer. */
  readonly logFile?: string | undefined;
}

export interface ProxyMetrics {
  readonly perSecond?: number;
  /** The proxy's CPU time per request. */
  readonly cpuUs?: number;
  /** The proxy's CPU time for a new TLS connection with one request. */
  readonly handshakeUs?: number;
  readonly newRouteMs?: number;
  readonly newInstanceMs?: number;
  readonly checkMs?: number;
  readonly reloadMs?: number;
}

export interface TrialFailure {
  readonly kind: 'timeout' | 'error';
  readonly message: string;
}

export interface RoutingResult {
  /** Omits whatever a failure prevented or invalidated. */
  readonly metrics: ProxyMetrics;
  readonly failures: readonly TrialFailure[];
}
