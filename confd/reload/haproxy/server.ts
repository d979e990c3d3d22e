/** Resolves an HAProxy server's options and translates them into `add server` arguments. */
import { isIP, isIPv4, isIPv6 } from 'node:net';

/** The effective options, after applying `default-server` and overrides. Flags have an empty value. */
type ServerOptions = ReadonlyMap<string, string>;

export interface HaproxyServer {
  readonly host: string;
  readonly port: string;
  readonly weight: string;
  /** Excludes the weight. */
  readonly options: ServerOptions;
}

const FLAGS = new Set([
  'agent-check',
  'backup',
  'check',
  'check-send-proxy',
  'check-ssl',
  'send-proxy',
  'send-proxy-v2',
  'no-ssl-reuse',
  'no-sslv3',
  'no-tls-tickets',
  'no-tlsv10',
  'no-tlsv11',
  'ssl',
]);
/** Flags that `no-FLAG` turns off. */
const NEGATABLE_FLAGS = new Set(['agent-check', 'backup', 'check', 'ssl']);
const VALUE_OPTIONS = new Set([
  'addr',
  'check-sni',
  'downinter',
  'error-limit',
  'fall',
  'fastinter',
  'inter',
  'observe',
  'on-error',
  'port',
  'rise',
  'agent-addr',
  'agent-inter',
  'agent-port',
  'agent-send',
  'maxconn',
  'maxqueue',
  'pool-max-conn',
  'pool-purge-delay',
  'weight',
  'ca-file',
  'ciphers',
  'ciphersuites',
  'crt',
  'sni',
  'ssl-max-ver',
  'ssl-min-ver',
  'verify',
  'verifyhost',
]);
/**
 * Value options that `add server` rejects or handles differently, at least in HAProxy 2.6. For example, an added server
 * would not multiplex HTTP/2, and would slow-start even though it does not after a reload.
 */
const FILE_ONLY_OPTIONS = new Set(['alpn', 'check-alpn', 'check-proto', 'cookie', 'minconn', 'proto', 'slowstart']);
/** Value options that have no effect on a server with an IP address. */
const DNS_OPTIONS = new Set(['init-addr', 'resolve-opts', 'resolve-prefer', 'resolvers']);

/**
 * Defaults for a server declared in the file. In HAProxy 2.6, `add server` uses 0 instead, which disables connection
 * reuse.
 */
const FILE_DEFAULTS: ServerOptions = new Map([
  ['error-limit', '10'],
  ['on-error', 'fail-check'],
  ['pool-max-conn', '-1'],
  ['pool-purge-delay', '5s'],
]);

/**
 * `words` holds the options from all applicable `default-server` lines, followed by the server's own. Returns undefined
 * if the server uses unsupported syntax.
 */
export function parseServer(address: string, words: readonly string[]): HaproxyServer | undefined {
  const [, ipv6 = '', ipv4 = '', port] = /^(?:\[(.+)\]|(.+)):([1-9]\d{0,4})$/.exec(address) ?? [];
  const options = parseOptions(words);
  if (port === undefined || !(isIPv6(ipv6) || isIPv4(ipv4)) || options === undefined) return undefined;
  const weight = options.get('weight') ?? '1';
  options.delete('weight');
  return /^\d+$/.test(weight) ? { host: ipv6 || ipv4, port, weight, options } : undefined;
}

function parseOptions(words: readonly string[]): Map<string, string> | undefined {
  const options = new Map<string, string>();
  for (let i = 0; i < words.length; i++) {
    const name = words[i]!;
    // Whether `no-ssl` also discards the ciphers depends on the options before it.
    if (name === 'no-ssl' && options.has('ciphers')) return undefined;
    if (FLAGS.has(name)) options.set(name, '');
    else if (name.startsWith('no-') && NEGATABLE_FLAGS.has(name.slice(3))) options.delete(name.slice(3));
    else if (i + 1 === words.length) return undefined;
    else if (VALUE_OPTIONS.has(name) || FILE_ONLY_OPTIONS.has(name)) options.set(name, words[++i]!);
    else if (DNS_OPTIONS.has(name)) i++;
    else return undefined;
  }
  // HAProxy resolves hostnames only when it loads the file.
  const hasHostName = ['addr', 'agent-addr'].some((name) => options.has(name) && isIP(options.get(name)!) === 0);
  return hasHostName ? undefined : options;
}

export function haveSameOptions({ options: a }: HaproxyServer, { options: b }: HaproxyServer): boolean {
  return a.size === b.size && [...a].every(([name, value]) => b.get(name) === value);
}

export function haveSameAddress(a: HaproxyServer, b: HaproxyServer): boolean {
  return a.host === b.host && a.port === b.port;
}

export function canBeAdded({ options }: HaproxyServer): boolean {
  return [...options.keys()].every((name) => !FILE_ONLY_OPTIONS.has(name));
}

/** Spells out every setting that HAProxy infers for a server declared in the file but not for one added at runtime. */
export function formatServer({ host, port, weight, options }: HaproxyServer): string {
  const all = new Map([...FILE_DEFAULTS, ...options, ['weight', weight]]);
  if (options.has('check') && !options.has('port') && !options.has('addr')) {
    if (options.has('ssl')) all.set('check-ssl', '');
    if (options.has('send-proxy') || options.has('send-proxy-v2')) all.set('check-send-proxy', '');
  }
  if (options.has('maxconn')) all.set('minconn', options.get('maxconn')!);
  const address = `${isIPv6(host) ? `[${host}]` : host}:${port}`;
  return [address, ...[...all].flat().filter((word) => word !== '')].join(' ');
}
