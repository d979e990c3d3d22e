/** What the user decides about a proxy, with flags or in its resource file. */

export const PROXY_NAMES = ['nginx', 'haproxy', 'caddy'] as const;
export type ProxyName = (typeof PROXY_NAMES)[number];

export const ACCESS_LOG_FORMATS = ['default', 'json'] as const;
export type AccessLogFormat = (typeof ACCESS_LOG_FORMATS)[number];

export interface ProxySettings {
  readonly name: ProxyName;
  readonly httpPort: number;
  readonly httpsPort: number;
  readonly hasAccessLog: boolean;
  readonly accessLogFormat: AccessLogFormat;
  /** How long connections may keep using the configuration from before a reload. */
  readonly oldWorkerTimeoutMs: number;
  /** The addresses and ranges whose forwarded headers are believed. */
  readonly trustedProxies: readonly string[];
  /** The addresses and ranges whose connections start with a PROXY header. Excludes `trustedProxies`. */
  readonly proxyProtocolPeers: readonly string[];
  readonly redirectsToHttps: boolean;
  /** Verifies the instances of `https` routes: an absolute path, {@link UNVERIFIED_CA}, or empty if undecided. */
  readonly upstreamCa: string;
  /** Limit on a route's `timeout`. */
  readonly maxTimeoutMs: number;
}

export const DEFAULT_PROXY_SETTINGS: Omit<ProxySettings, 'name'> = {
  httpPort: 80,
  httpsPort: 443,
  hasAccessLog: true,
  accessLogFormat: 'default',
  oldWorkerTimeoutMs: 24 * 3_600_000,
  trustedProxies: [],
  proxyProtocolPeers: [],
  redirectsToHttps: false,
  upstreamCa: '',
  maxTimeoutMs: 24 * 3_600_000,
};

export const logsJson = ({ hasAccessLog, accessLogFormat }: ProxySettings): boolean =>
  hasAccessLog && accessLogFormat === 'json';

export const UNVERIFIED_CA = 'none';
/** Each proxy would quote other characters differently. */
export const UPSTREAM_CA = new RegExp(`^(?:${UNVERIFIED_CA}|/[\\w./@+=,~ -]+|)$`);
export const UPSTREAM_CA_SYNTAX = `must be "${UNVERIFIED_CA}", or an absolute path with only letters, digits, spaces and _./@+=,~-`;

export const OLD_WORKER_TIMEOUT_MS_MIN = 1_000;

export interface ProxyOptions extends ProxySettings {
  /** HAProxy's runtime socket, as the resource names it. */
  readonly socket?: string | undefined;
  /** Set if the renderer runs the proxy itself. */
  readonly standalone?: Standalone | undefined;
}

export interface SaveStatus {
  /** Why the configuration cannot be saved in the state directory. */
  readonly problem: string | undefined;
  /** Called when `problem` changes. */
  onChange: (() => void) | undefined;
}

export interface Standalone {
  /** Holds the rendered file, the PID file and the sockets. It is in memory if possible. */
  readonly runDir: string;
  /** Holds the files that grow with the traffic, so that they cannot fill `runDir`. */
  readonly tempDir: string;
  /** Undefined in a preview. */
  readonly saveStatus?: SaveStatus | undefined;
  /** Where Caddy keeps its certificates. Undefined selects Caddy's default. */
  readonly dataDir?: string | undefined;
  /** Set without `--confdir`. It supplies include files, but a template in it belongs to another renderer. */
  readonly defaultConfDir?: string | undefined;
}
