/**
 * Parses listener and member URLs: a TCP address (`http://host:port`, `https://`) or a Unix socket
 * (`unix:///run/x.sock`, or `unixs://` with TLS). A socket path without a leading slash is relative to the working
 * directory.
 */

interface TcpAddress {
  readonly host: string;
  readonly port: number;
}

export interface UnixAddress {
  readonly path: string;
}

type SocketAddress = TcpAddress | UnixAddress;

export function isUnixUrl(url: string): boolean {
  return /^unixs?:/.test(url);
}

export function isSecureUrl(url: string): boolean {
  return /^(?:https|unixs):/.test(url);
}

export function parseSocketAddress(url: string): SocketAddress {
  if (isUnixUrl(url)) return { path: url.slice(url.indexOf('://') + 3) };
  const { protocol, hostname, port } = new URL(url);
  return {
    // Go listens on the IPv4 address of `localhost`, and some clients only try 127.0.0.1.
    host: hostname === 'localhost' ? '127.0.0.1' : hostname.replace(/^\[|\]$/g, ''),
    // URL omits the default port of a scheme.
    port: port !== '' ? Number(port) : protocol === 'https:' ? 443 : 80,
  };
}

/**
 * Returns the URL and socket path for requesting `path` from the member at `url`. A Unix socket has no hostname, so the
 * URL uses localhost.
 */
export function resolveRequestTarget(url: string, path: string): { readonly url: URL; readonly socketPath?: string } {
  if (!isUnixUrl(url)) return { url: new URL(path, url) };
  const scheme = isSecureUrl(url) ? 'https' : 'http';
  return { url: new URL(path, `${scheme}://localhost`), socketPath: (parseSocketAddress(url) as UnixAddress).path };
}
