/** Parses the name of an endpoint like etcd's clients do. */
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
 * Accepts `host`, `host:port`, `http://` and `https://` URLs, and for Unix sockets `unix:///absolute/path`, `unix:path` and
 * `unix://path` (`unix://localhost:2379` is a file of that name in the working directory), each also with `unixs`.
 * `tls` decides where the scheme does not.
 */
export function parseEndpoint(name: string, tls: boolean): Address {
  const socket = /^unix(s?):(?:\/\/)?((?!\/\/)\S+)$/.exec(name);
  // Certificates cannot name a socket file: servers on Unix sockets have one for localhost.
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

/** The options for node:net and node:tls. */
export function socketAddress({ host, target, path }: Address): { path: string } | { host: string; port: number } {
  if (path !== undefined) return { path };
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(target.slice(host.length + 1)) };
}
