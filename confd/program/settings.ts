/**
 * Reads the settings of `roster confd`. Flags win over `CONFD_*` variables, which win over confd.toml, the variables
 * of etcdctl and the defaults.
 */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { decodeText } from '../../core/util/decode-text.ts';
import { LOG_FORMATS, LOG_LEVELS, type LogFormat, type LogLevel } from '../../core/util/log-options.ts';
import { similarNames } from '../../core/util/similar-names.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import { messageOf } from '../../lib/host/log.ts';
import { type ListenAddress, parseListenAddress } from '../../lib/http/address.ts';
import { normalPath } from '../keys/scope.ts';
import { parseDurationMs, parseWait } from '../resources/duration.ts';
import { foreignPurpose, type Kind, OPTIONS, type Option } from './settings-table.ts';

/** The command line, the environment or the configuration file is invalid. */
export class SettingsError extends Error {
  override name = 'SettingsError';
}

/** Kinds of backends by their names in confd. */
const BACKENDS = { etcdv3: 'etcd', etcd: 'etcd', redis: 'redis', file: 'file', env: 'env' } as const;
export type BackendKind = (typeof BACKENDS)[keyof typeof BACKENDS];

const FOREIGN_BACKENDS = new Set('consul zookeeper vault dynamodb ssm rancher secretsmanager acm imds'.split(' '));
const DEFAULT_STORE = '127.0.0.1:2379';
const DEFAULT_REDIS = '127.0.0.1:6379';

export interface Settings {
  onetime: boolean;
  watch: boolean;
  noop: boolean;
  syncOnly: boolean;
  keepStageFile: boolean;
  intervalMs: number;
  wait: { minMs: number; maxMs: number };
  confDir: string;
  prefix: string;
  prefixMode: 'replace' | 'join';
  /** Sources of the keys. If several have the same key, the last one wins. */
  backends: readonly BackendKind[];
  /** Addresses of the etcd store. */
  endpoints: readonly string[];
  redisNodes: readonly string[];
  /** Scheme for nodes without one. */
  scheme: 'http' | 'https' | undefined;
  /** SRV records with the nodes, instead of the configured ones. */
  srvRecord: string | undefined;
  files: readonly string[];
  filter: string;
  separator: string;
  username: string | undefined;
  password: string | undefined;
  passwordFile: string | undefined;
  authToken: string | undefined;
  clientCert: string | undefined;
  clientKey: string | undefined;
  clientCa: string | undefined;
  clientInsecure: boolean;
  secretKeyFile: string | undefined;
  checkConfig: boolean;
  stdout: boolean;
  /** Keys that must exist, or have a key below them, before --onetime renders. */
  require: readonly string[];
  /** Time limit for these keys to appear, and for the store to answer. */
  timeoutMs: number;
  listen: string | undefined;
  /** Names by which `listen` may be called, besides those that this host knows of itself. */
  allowedHosts: readonly string[];
  /** What is published in the store about each template. */
  publish: 'none' | 'state' | 'output';
  /** Name of this host in the published keys. */
  nodeName: string;
  logLevel: LogLevel;
  logFormat: LogFormat;
  /** Settings that have no effect, one sentence each. */
  warnings: readonly string[];
}

/** Alternative names of flags. `metrics-addr` is from a fork of confd. */
const SAME: Readonly<Record<string, string>> = { endpoints: 'node', 'metrics-addr': 'listen' };

/** Returns the name under which the value of a flag is stored. */
function keptAs(flag: string): string {
  return SAME[flag] ?? flag;
}

function listOf(kind: Kind, text: string): string[] {
  return kind === 'paths' ? [text] : text.split(',');
}

type Raw = boolean | string | readonly string[];
/** A value and its origin, for error messages. */
interface Given {
  value: Raw;
  from: string;
}

function switchValue(text: string, from: string): boolean {
  if (['1', 't', 'true'].includes(text.toLowerCase())) return true;
  if (['0', 'f', 'false'].includes(text.toLowerCase())) return false;
  throw new SettingsError(`${from}: ${JSON.stringify(text)} is neither true nor false`);
}

/**
 * Parses flags like Go's flag package: `-flag`, `--flag`, `-flag=x`, `-flag x`. A backend may also stand alone, as in
 * confd's maintained fork: `confd etcd --watch`.
 */
function parseFlags(argv: readonly string[]): Map<string, Given> {
  const given = new Map<string, Given>();
  for (let i = 0; i < argv.length; i++) {
    const isBackend = Object.hasOwn(BACKENDS, argv[i]!) || FOREIGN_BACKENDS.has(argv[i]!);
    if (isBackend && !given.has('backend')) {
      given.set('backend', { value: [argv[i]!], from: 'the backend' });
      continue;
    }
    const found = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(argv[i]!);
    if (found === null) throw new SettingsError(`unexpected argument ${JSON.stringify(argv[i])}`);
    const [, flag = '', inline] = found;
    const from = `--${flag}`;
    const known = OPTIONS.find((candidate) => candidate.flag === flag);
    if (known === undefined) {
      const [meant] = similarNames(
        flag,
        OPTIONS.map((option) => option.flag),
      );
      throw new SettingsError(`unknown flag ${from}${meant === undefined ? '' : `: did you mean --${meant}?`}`);
    }
    if (known.kind === 'switch') {
      given.set(flag, { value: inline === undefined || switchValue(inline, from), from });
      continue;
    }
    const isAlone = inline === undefined && known.alone !== undefined && (argv[i + 1] ?? '-').startsWith('-');
    const value = isAlone ? known.alone : (inline ?? argv[++i]);
    if (value === undefined) throw new SettingsError(`${from} needs a value: ${known.takes}`);
    const kept = keptAs(flag);
    const earlier = given.get(kept)?.value;
    if (known.kind === 'text') given.set(kept, { value, from });
    else given.set(kept, { value: [...((earlier as string[] | undefined) ?? []), ...listOf(known.kind, value)], from });
  }
  return given;
}

function fromEnvironment(environment: NodeJS.ProcessEnv): Map<string, Given> {
  const given = new Map<string, Given>();
  for (const { flag, kind } of OPTIONS) {
    const from = `CONFD_${flag.toUpperCase().replaceAll('-', '_')}`;
    // confd's own name for this variable has no underscore between CA and KEYS.
    const text = environment[from] ?? (flag === 'client-ca-keys' ? environment.CONFD_CLIENT_CAKEYS : undefined);
    if (text === undefined || text === '') continue;
    if (kind === 'switch') given.set(flag, { value: switchValue(text, from), from });
    else given.set(keptAs(flag), { value: kind === 'text' ? text : listOf(kind, text), from });
  }
  return given;
}

function fileValue(known: Option, item: unknown, from: string): Raw {
  if (known.kind === 'switch' && typeof item === 'boolean') return item;
  if (known.kind === 'text' && (typeof item === 'string' || typeof item === 'number')) return String(item);
  const list = known.kind === 'texts' || known.kind === 'paths';
  if (list && typeof item === 'string') return listOf(known.kind, item);
  if (list && Array.isArray(item) && item.every((part) => typeof part === 'string')) return item;
  const wanted = known.kind === 'switch' ? 'true or false' : list ? 'a list of strings' : 'a string';
  throw new SettingsError(`${from}: expected ${wanted}`);
}

async function fromFile(path: string, mustExist: boolean): Promise<Map<string, Given>> {
  const given = new Map<string, Given>();
  let table: Record<string, unknown>;
  try {
    table = parseToml(decodeText(await readFile(path)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT' && !mustExist) return given;
    throw new SettingsError(`${path}: ${messageOf(error)}`);
  }
  for (const [name, item] of Object.entries(table)) {
    const lower = name.toLowerCase();
    const known = OPTIONS.find(({ key }) => key === lower);
    const from = `${path}: ${name}`;
    if (known === undefined) throw new SettingsError(`${from}: unknown setting`);
    given.set(keptAs(known.flag), { value: fileValue(known, item, from), from });
  }
  return given;
}

/**
 * Reads the variables of etcdctl for the connection to the store. Values that belong together, such as user and
 * password, come from one place: they are left out if `isGiven` is true for one of their flags.
 */
function fromEtcdctl(environment: NodeJS.ProcessEnv, isGiven: (flag: string) => boolean): Map<string, Given> {
  const given = new Map<string, Given>();
  const add = (flag: string, name: string, value = environment[name]) => {
    if (value) given.set(flag, { value, from: name });
  };
  if (!isGiven('client-ca-keys')) add('client-ca-keys', 'ETCDCTL_CACERT');
  if (!isGiven('client-cert') && !isGiven('client-key')) {
    add('client-cert', 'ETCDCTL_CERT');
    add('client-key', 'ETCDCTL_KEY');
  }
  const { ETCDCTL_USER: user, ETCDCTL_PASSWORD: password } = environment;
  if (!user || ['username', 'password', 'auth-token'].some(isGiven)) return given;
  if (!isGiven('password-file')) add('password-file', 'ETCDCTL_PASSWORD_FILE');
  if (!password && !user.includes(':') && (isGiven('password-file') || given.has('password-file'))) {
    add('username', 'ETCDCTL_USER');
    return given;
  }
  const colon = password ? user.length : user.indexOf(':');
  if (colon < 0) {
    throw new SettingsError(`ETCDCTL_USER: the password is missing: write ${user}:PASSWORD or set ETCDCTL_PASSWORD`);
  }
  add('username', 'ETCDCTL_USER', user.slice(0, colon));
  add('password', 'ETCDCTL_PASSWORD', password || user.slice(colon + 1));
  return given;
}

function backendKind(name: string, from: string): BackendKind {
  if (Object.hasOwn(BACKENDS, name)) return BACKENDS[name as keyof typeof BACKENDS];
  const known = Object.keys(BACKENDS).join(', ');
  const problem = FOREIGN_BACKENDS.has(name) ? 'is not supported' : 'is not a backend';
  throw new SettingsError(`${from}: ${JSON.stringify(name)} ${problem}; use one of ${known}`);
}

/** @throws SettingsError */
export function parseListenFlag(text: string): ListenAddress {
  const address = parseListenAddress(text);
  if (address !== undefined) return address;
  throw new SettingsError(`--listen: ${text} is not an address; use host:port or the path of a socket`);
}

/** Returns all settings, or undefined if help was requested. Rejects with {@link SettingsError}. */
export async function readSettings(
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<Settings | undefined> {
  if (argv.some((word) => /^--?(help|h)$/.test(word))) return undefined;
  const layers = [parseFlags(argv), fromEnvironment(environment)];
  const find = (flag: string): Given | undefined => layers.find((layer) => layer.has(flag))?.get(flag);
  const text = (flag: string): string | undefined => find(flag)?.value as string | undefined;
  const explicit = text('config-file');
  const file = explicit ?? join(text('confdir') ?? '/etc/confd', 'confd.toml');
  layers.push(await fromFile(file, explicit !== undefined));

  const on = (flag: string): boolean => (find(flag)?.value as boolean | undefined) ?? false;
  const checked = <T>(flag: string, fallback: T, read: (value: string) => T | undefined, wanted: string): T => {
    const given = find(flag);
    if (given === undefined) return fallback;
    const value = read(given.value as string);
    if (value !== undefined) return value;
    throw new SettingsError(`${given.from}: ${JSON.stringify(given.value)} is not ${wanted}`);
  };
  const oneOf =
    <T extends string>(...names: readonly T[]) =>
    (value: string): T | undefined =>
      names.find((name) => name === value);

  const list = (flag: string): string[] =>
    ((find(flag)?.value as readonly string[] | undefined) ?? [])
      .map((item) => item.trim())
      .filter((item) => item !== '');

  const names = list('backend');
  const backends: readonly BackendKind[] =
    names.length === 0 ? ['etcd'] : names.map((name) => backendKind(name, find('backend')!.from));
  const has = (kind: BackendKind) => backends.includes(kind);
  if (new Set(backends).size < backends.length)
    throw new SettingsError(`${find('backend')!.from}: the same backend is given twice`);
  const files = list('file');
  if (has('file') && files.length === 0)
    throw new SettingsError('--backend file needs --file with a file or folder of values');

  const once = on('onetime') || on('stdout');
  const warnings: string[] = [];
  for (const { flag } of OPTIONS) {
    const purpose = foreignPurpose(flag);
    const given = purpose === undefined ? undefined : find(flag);
    if (given !== undefined) warnings.push(`${given.from} has no effect: it is for ${purpose}`);
  }
  if (files.length > 0 && !has('file')) warnings.push(`${find('file')!.from} has no effect without --backend file`);
  const publish = checked<Settings['publish']>(
    'publish',
    'none',
    oneOf('none', 'state', 'output'),
    'none, state or output',
  );
  if (publish !== 'none' && !has('etcd'))
    warnings.push(`${find('publish')!.from} has no effect without --backend etcdv3`);
  if (publish !== 'none' && once) warnings.push(`${find('publish')!.from} has no effect with --onetime`);

  const nodes = list('node');
  const shared = environment.ETCDCTL_ENDPOINTS || environment.ETCDCTL_PEERS;
  if (nodes.length === 0 && has('etcd') && shared) nodes.push(...shared.split(',').map((node) => node.trim()));
  // Certificates and credentials would also apply to Redis.
  if (has('etcd') && !has('redis')) layers.push(fromEtcdctl(environment, (flag) => find(flag) !== undefined));
  // If the etcd store is used too, nodes of Redis are recognized by their scheme.
  const isRedis = (node: string) => has('redis') && (!has('etcd') || /^rediss?:/.test(node));
  const redisNodes = nodes.filter(isRedis);
  const endpoints = nodes.filter((node) => !isRedis(node));
  const domain = text('srv-domain');
  const service = names.find((name) => name !== 'file' && name !== 'env') ?? 'etcd';
  const positive = (value: string) => parseDurationMs(value) || undefined;
  return {
    onetime: once,
    watch: on('watch'),
    noop: on('noop'),
    syncOnly: on('sync-only'),
    keepStageFile: on('keep-stage-file'),
    intervalMs: checked('interval', on('watch') ? 60_000 : 600_000, positive, 'a number of seconds above 0'),
    wait: checked('wait', { minMs: 20, maxMs: 200 }, parseWait, 'a delay such as 20ms, or a range such as 20ms:200ms'),
    confDir: text('confdir') ?? '/etc/confd',
    prefix: text('prefix') ?? '',
    prefixMode: checked('prefix-mode', 'replace', oneOf('replace', 'join'), 'replace or join'),
    backends,
    endpoints: endpoints.length > 0 ? endpoints : [DEFAULT_STORE],
    redisNodes: redisNodes.length > 0 ? redisNodes : [DEFAULT_REDIS],
    scheme: checked('scheme', undefined, oneOf('http', 'https'), 'http or https'),
    srvRecord: text('srv-record') || (domain ? `_${service}._tcp.${domain}` : undefined),
    files,
    filter: text('filter') || '*',
    separator: text('separator') || '/',
    username: text('username') || undefined,
    password: text('password') || undefined,
    passwordFile: text('password-file') || undefined,
    authToken: text('auth-token') || undefined,
    clientCert: text('client-cert') || undefined,
    clientKey: text('client-key') || undefined,
    clientCa: text('client-ca-keys') || undefined,
    clientInsecure: on('client-insecure'),
    secretKeyFile: text('secret-key-file') || undefined,
    checkConfig: on('check-config'),
    stdout: on('stdout'),
    require: list('require').map(normalPath),
    timeoutMs: checked('timeout', 10_000, parseDurationMs, 'a duration such as 30s'),
    listen: text('listen') || undefined,
    allowedHosts: list('allow-host'),
    publish,
    nodeName: text('node-name') || hostname(),
    logLevel: checked('log-level', 'info', oneOf(...LOG_LEVELS), `one of ${LOG_LEVELS.join(', ')}`),
    logFormat: checked('log-format', 'json', oneOf(...LOG_FORMATS), 'json or console'),
    warnings,
  };
}
