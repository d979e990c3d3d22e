/** Connects through an HTTP proxy configured in the environment, as the official gRPC clients do. */
import { request } from 'node:http';
import { BlockList, isIP, isIPv4, type Socket } from 'node:net';

export interface Proxy {
  readonly host: string;
  readonly port: number;
  /** Value of the Proxy-Authorization header. */
  readonly authorization: string | undefined;
}

/** The destination that the proxy connects to. An IPv6 address has no brackets. */
interface Target {
  readonly host: string;
  readonly port: number;
}

/**
 * Finds the proxy for `host` in `grpc_proxy`, `https_proxy` or `http_proxy`. Returns undefined if none is set, or if
 * `no_grpc_proxy` or `no_proxy` lists the host.
 */
export function findProxy(host: string, env: NodeJS.ProcessEnv = process.env): Proxy | undefined {
  const text = env.grpc_proxy || env.https_proxy || env.http_proxy;
  if (!text || !URL.canParse(text) || matchesNoProxyList(host, env.no_grpc_proxy || env.no_proxy || ''))
    return undefined;
  const { protocol, hostname, port, username, password } = new URL(text);
  if (protocol !== 'http:') return undefined;
  const login = [username, password].filter((part) => part !== '').map(decodeURIComponent);
  return {
    host: hostname.replace(/^\[|\]$/g, ''),
    port: port === '' ? 80 : Number(port),
    authorization: login.length === 0 ? undefined : `Basic ${Buffer.from(login.join(':')).toString('base64')}`,
  };
}

/** Entries are hostnames, hostname suffixes, IP addresses, IPv4 networks such as 10.0.0.0/8, or `*`. */
function matchesNoProxyList(host: string, list: string): boolean {
  const entries = list.split(',').map((entry) => entry.trim());
  return entries.some((entry) => {
    if (entry === '*') return true;
    const [network = '', bits] = entry.split('/');
    if (bits !== undefined) return isIPv4(network) && isIPv4(host) && isInSubnet(host, network, Number(bits));
    return entry !== '' && (isIP(host) === 0 ? host.endsWith(entry) : host === entry);
  });
}

function isInSubnet(address: string, network: string, bits: number): boolean {
  if (!Number.isInteger(bits) || bits < 0 || bits > 32) return false;
  const list = new BlockList();
  list.addSubnet(network, bits);
  return list.check(address);
}

/** Resolves with a socket that the proxy has connected to `target`. */
export function connectThroughProxy(proxy: Proxy, { host, port }: Target, signal: AbortSignal): Promise<Socket> {
  const path = `${host.includes(':') ? `[${host}]` : host}:${port}`;
  const { authorization } = proxy;
  const headers = { host: path, ...(authorization !== undefined && { 'proxy-authorization': authorization }) };
  return new Promise((resolve, reject) => {
    const connectRequest = request({
      host: proxy.host,
      port: proxy.port,
      method: 'CONNECT',
      path,
      headers,
      agent: false,
      signal,
    });
    const fail = (reason: string, cause?: unknown) =>
      reject(new Error(`cannot connect through proxy ${proxy.host}:${proxy.port}: ${reason}`, { cause }));
    connectRequest.once('error', (error) => fail(error.message, error));
    // A proxy that supports CONNECT never sends a regular response.
    connectRequest.once('response', (response) => {
      response.destroy();
      fail(`status ${response.statusCode}`);
    });
    connectRequest.once('connect', (response, socket, head) => {
      if (response.statusCode === 200) {
        // Put back any bytes that the server has already sent.
        socket.unshift(head);
        resolve(socket as Socket);
      } else {
        socket.destroy();
        fail(`status ${response.statusCode}`);
      }
    });
    connectRequest.end();
  });
}
