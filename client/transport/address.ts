/** Parses endpoint strings the same way etcd clients do. */
import { GrpcStatus, otherError } from '../../core/errors.ts';

const DEFAULT_PORT = 2379;

export interface Address {
  /** An IPv6 address includes its brackets. */
  host: string;
  /** `host:port` or `unix:path` for gRPC. */
  target: string;
  /** Whether to connect over TLS. */
  secure: boolean;
  /** The path of a Unix socket; absent for TCP. */
  path?: string;
}

/**
 * Accepts `host`, `host:port`, and `http://` or `https://` URLs. For Unix sockets, accepts `unix:///absolute/path`,
 * `unix:path` and `unix://path` (`unix://localhost:2379` is a file with that name in the working directory), as well as
 * their `unixs` variants. `tls` applies when the scheme does not determine whether to use TLS.
 */
export function parseEndpoint(name: string, tls: boolean): Address {
  const socket = /^unix(s?):(?:\/\/)?((?!\/\/)\S+)$/.exec(name);
  // A certificate cannot name a socket file, so servers on Unix sockets use a certificate for localhost.
  if (socket !== null) {
    const path = socket[2]!;
    return { host: 'localhost', target: `unix:${path}`, secure: tls || socket[1] === 's', path };
  }
  const match = /^(?:(https?):\/\/)?(\[[0-9A-Fa-f:.%]+\]|[^\s:/[\]@]+)(?::(\d{1,5}))?\/?$/.exec(name);
  const port = Number(match?.[3] ?? DEFAULT_PORT);
  if (match === null || port > 65_535) {
    throw otherError(
      GrpcStatus.INVALID_ARGUMENT,
      `invalid endpoint "${name}": expected host:port or an http://, https:// or unix:// URL`,
    );
  }
  const host = match[2]!;
  return { host, target: `${host}:${port}`, secure: match[1] === undefined ? tls : match[1] === 'https' };
}

/** Returns the connect options for node:net and node:tls. */
export function toSocketAddress({ host, target, path }: Address): { path: string } | { host: string; port: number } {
  if (path !== undefined) return { path };
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(target.slice(host.length + 1)) };
}
