/** A trial measures one proxy with one number of hosts, once. */

export const PROXIES = ['nginx', 'haproxy', 'caddy', 'traefik'] as const;
export type RoutingProxyName = (typeof PROXIES)[number];

/** The goals apply to these proxies, whose own check and reload are measured too. */
export type GoalProxy = 'nginx' | 'haproxy';
export const hasGoals = (proxy: RoutingProxyName): proxy is GoalProxy => proxy === 'nginx' || proxy === 'haproxy';

/** The sandbox's private tmpfs. */
export const TRIAL_DIRECTORY = '/run';

export interface RoutingTrial {
  readonly proxy: RoutingProxyName;
  readonly hosts: number;
  /** Limits each wait. */
  readonly timeoutMs: number;
  /** Receives the stderr of the proxy and the renderer. */
  readonly logFile?: string | undefined;
}

export interface ProxyMetrics {
  readonly perSecond?: number;
  /** The proxy's CPU time per request. */
  readonly cpuUs?: number;
  readonly newRouteMs?: number;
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
