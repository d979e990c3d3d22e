/** What the user decides about a proxy, with flags or in its resource file. */

export const PROXY_NAMES = ['nginx', 'haproxy', 'caddy'] as const;
export type ProxyName = (typeof PROXY_NAMES)[number];

export interface ProxySettings {
  readonly name: ProxyName;
  readonly httpPort: number;
  readonly httpsPort: number;
  readonly hasAccessLog: boolean;
  /** How long connections may keep using the configuration from before a reload. */
  readonly oldWorkerTimeoutMs: number;
}

export const DEFAULT_PROXY_SETTINGS: Omit<ProxySettings, 'name'> = {
  httpPort: 80,
  httpsPort: 443,
  hasAccessLog: true,
  oldWorkerTimeoutMs: 24 * 3_600_000,
};

export const OLD_WORKER_TIMEOUT_MS_MIN = 1_000;

export interface ProxyOptions extends ProxySettings {
  /** HAProxy's runtime socket, as the resource names it. */
  readonly socket?: string | undefined;
  /** Set if the renderer runs the proxy itself. */
  readonly standalone?: Standalone | undefined;
}

export interface Standalone {
  /** Holds the PID file, sockets and temporary files. */
  readonly runDir: string;
  /** Holds the rendered file. */
  readonly destDir: string;
  /** Where Caddy keeps its certificates. Undefined selects Caddy's default. */
  readonly dataDir?: string | undefined;
  /** Whether `--confdir` is set, which may contain include files and a template. */
  readonly hasConfDir?: boolean;
}
