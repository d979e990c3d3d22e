/** Parses listen addresses given in command-line flags. */

export interface TcpAddress {
  readonly host: string;
  readonly port: number;
}

/** A TCP address, or the path of a unix socket. */
export type ListenAddress = TcpAddress | { readonly path: string };

const DEFAULT_HOST = '127.0.0.1';

/** Parses `port`, `:port`, `host:port` or `http://host:port`. Returns undefined for anything else. */
export function parseTcpAddress(text: string): TcpAddress | undefined {
  const [, host, port] = /^(?:(?:https?:\/\/)?(\[[^\]]+\]|[^:/]*):)?(\d+)$/.exec(text.replace(/(:\d+)\/$/, '$1')) ?? [];
  if (port === undefined || Number(port) > 65_535) return undefined;
  return { host: (host || DEFAULT_HOST).replace(/^\[(.*)\]$/, '$1'), port: Number(port) };
}

/** Like {@link parseTcpAddress}, and also accepts a socket path, which contains a slash and may start with `unix:`. */
export function parseListenAddress(text: string): ListenAddress | undefined {
  const tcp = parseTcpAddress(text);
  if (tcp !== undefined) return tcp;
  const path = text.replace(/^unix:(?:\/\/)?/, '');
  return text.includes('/') && !path.includes('://') ? { path } : undefined;
}
