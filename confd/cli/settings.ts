/**
 * Reads the `roster confd` settings. In order of precedence: flags, `CONFD_*` environment variables, confd.toml,
 * etcdctl's environment variables, and defaults.
 */
import { hostname } from 'node:os';
import { join } from 'node:path';
import {
  DEFAULT_ENDPOINT,
  selectAuthMethod,
  splitEndpoints,
  withEtcdctlVariables,
} from '../../client/flags/connection.ts';
import { selectJoinFile } from '../../client/flags/join-file.ts';
import type { LogFormat, LogLevel } from '../../core/util/log-options.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import {
  type FlagLayer,
  mergeLayers,
  type ParsedFlags,
  readArgumentLayer,
  readEnvironmentLayer,
} from '../../lib/flags/table.ts';
import { type ListenAddress, parseListenAddress } from '../../lib/http/address.ts';
import type { RoutePolicy } from '../../model/routing-report.ts';
import { normalizePath } from '../keys/scope.ts';
import { checkProxyFlags, parseRoutePolicy, readProxySettings, readTcpPorts } from '../proxies/flags.ts';
import { readHttpsSettings } from '../proxies/https-flags.ts';
import type { ProxyChoice } from '../proxies/standalone.ts';
import { parseTemplateFlags, type TemplateFlag } from '../resources/template-flag.ts';
import type { HttpsSettings } from '../routes/certificates/settings.ts';
import { omitForeignVariables } from './foreign-variables.ts';
import { chooseBaseStateDir, chooseStateDir } from './renderer-identity.ts';
import { readSettingsFile } from './settings-file.ts';
import { IGNORED_SETTINGS, SETTINGS } from './settings-table.ts';

/** Maps confd's backend names to backend kinds. */
const BACKENDS = { etcdv3: 'etcd', etcd: 'etcd', redis: 'redis', file: 'file', env: 'env' } as const;
export type BackendKind = (typeof BACKENDS)[keyof typeof BACKENDS];

const UNSUPPORTED_BACKENDS = new Set('consul zookeeper vault dynamodb ssm rancher secretsmanager acm imds'.split(' '));
const WATCH_INTERVAL_MS = 60_000;
const DEFAULT_REDIS = '127.0.0.1:6379';

interface JoinSettings {
  /** Undefined lets the enrollment choose the name. */
  readonly node: string | undefined;
  readonly joinFile: string;
  /** Not the renderer's subdirectory, so that it stays enrolled when its templates or its proxy change. */
  readonly stateDir: string;
  /** Undefined selects those in the join token. */
  readonly endpoints: readonly string[] | undefined;
}

export interface Settings {
  onetime: boolean;
  watch: boolean;
  noop: boolean;
  syncOnly: boolean;
  keepStageFile: boolean;
  intervalMs: number;
  wait: { minMs: number; maxMs: number } | undefined;
  /** Undefined with --proxy, or if --template is given without --confdir. */
  confDir: string | undefined;
  templates: readonly TemplateFlag[];
  proxy: ProxyChoice | undefined;
  routePolicy: RoutePolicy;
  routeProbePort: number | undefined;
  certificateDir: string | undefined;
  https: HttpsSettings;
  prefix: string;
  prefixMode: 'replace' | 'join';
  /** The key sources. If several define the same key, the last one wins. */
  backends: readonly BackendKind[];
  /** The etcd endpoints. */
  endpoints: readonly string[];
  redisNodes: readonly string[];
  /** Scheme for node addresses that do not specify one. */
  scheme: 'http' | 'https' | undefined;
  /** The SRV record name used to discover nodes, overriding the configured nodes. */
  srvRecord: string | undefined;
  files: readonly string[];
  filter: string;
  separator: string;
  username: string | undefined;
  password: string | undefined;
  passwordFile: string | undefined;
  authToken: string | undefined;
  tokenFile?: string | undefined;
  apiToken?: string | undefined;
  /** Replaces the other credentials and the TLS settings. */
  join?: JoinSettings;
  clientCert: string | undefined;
  clientKey: string | undefined;
  clientCa: string | undefined;
  clientInsecure: boolean;
  /** Nodes without a scheme use TLS even without certificate files. */
  forceTls: boolean;
  secretKeyFile: string | undefined;
  checkConfig: boolean;
  stdout: boolean;
  /** Keys that must exist, or have a key under them, before --onetime renders. */
  require: readonly string[];
  /** How long to wait for the required keys to appear and for the store to respond. */
  timeoutMs: number;
  listen: string | undefined;
  /** Allowed Host headers for `listen`, in addition to this host's own names. */
  allowedHosts: readonly string[];
  /** How much to publish to the store about each template. With `auto`, publish-decision.ts decides. */
  publish: 'auto' | 'none' | 'state' | 'output';
  /** The node name used in the published keys. */
  nodeName: string;
  /** Labels used to select canaries. */
  labels: Readonly<Record<string, string>>;
  /** Directory in which the renderer saves the last known instances. */
  stateDir: string;
  /** Undefined selects the default. */
  maxHoldMs: number | undefined;
  holdProbes: boolean;
  allowDeletedPrefix: boolean;
  allowEmptyServices: boolean;
  allowEncrypted: boolean;
  /** Whether to fall back to members that are not among the endpoints. */
  learnMembers: boolean;
  logLevel: LogLevel;
  logFormat: LogFormat;
  /** One-sentence warnings about settings that have no effect. */
  warnings: readonly string[];
}

type Flags = ParsedFlags<typeof SETTINGS>;

/** As in confd's maintained fork, one backend can be given as a positional argument: `confd etcd --watch`. */
function matchBackendOperand(word: string, earlier: readonly { name: string }[]): string | undefined {
  const isBackend = Object.hasOwn(BACKENDS, word) || UNSUPPORTED_BACKENDS.has(word);
  return isBackend && !earlier.some(({ name }) => name === 'backend') ? 'backend' : undefined;
}

function findConfDir({ values, given }: Flags): string | undefined {
  if (values.proxy !== '') return undefined;
  return values.template.length === 0 || given.has('confdir') ? values.confdir : undefined;
}

function readProxy({ values, given }: Flags): ProxyChoice | undefined {
  checkProxyFlags(values, given);
  const { proxy: name } = values;
  if (name === '') return undefined;
  if (values.onetime && !values.stdout) {
    throw new UsageError(
      '--proxy keeps the proxy running; to print its configuration, use --stdout instead of --onetime',
    );
  }
  return {
    ...readProxySettings(name, { values, given }),
    usesHttps: name === 'caddy' || values['certificate-dir'] !== '' || readHttpsSettings(values, given).needsStore,
    tcpPorts: readTcpPorts(values),
    confDir: given.has('confdir') ? values.confdir : undefined,
    defaultConfDir: given.has('confdir') ? undefined : values.confdir,
  };
}

async function readFlags(argv: readonly string[], environment: Environment): Promise<Flags & { warnings: string[] }> {
  // confd's own name for this variable has no underscore between CA and KEYS.
  const named = { CONFD_CLIENT_CA_KEYS: environment.CONFD_CLIENT_CAKEYS, ...environment };
  const argumentLayer = readArgumentLayer(SETTINGS, argv, matchBackendOperand);
  const merge = (hasProxy: boolean, fileLayers: readonly FlagLayer[] = []): Flags & { warnings: string[] } => {
    const { variables, warnings } = omitForeignVariables(named, hasProxy);
    const layers = [argumentLayer, readEnvironmentLayer(SETTINGS, variables, 'CONFD'), ...fileLayers];
    return { ...mergeLayers(SETTINGS, layers), warnings };
  };
  const fileLayers = await readFileLayers(merge(false));
  // Any layer can select the proxy, on which other variables depend.
  return merge(merge(false, fileLayers).values.proxy !== '', fileLayers);
}

async function readFileLayers(flags: Flags): Promise<FlagLayer[]> {
  const { values, given } = flags;
  const isExplicit = given.has('config-file');
  // The default confd.toml belongs to another renderer, and may be unreadable.
  if (!isExplicit && findConfDir(flags) === undefined) return [];
  const path = isExplicit ? values['config-file'] : join(values.confdir, 'confd.toml');
  return [await readSettingsFile(path, isExplicit)];
}

type TlsSettings = Pick<Settings, 'clientCa' | 'clientCert' | 'clientKey' | 'clientInsecure' | 'forceTls'>;
type LoginSettings = Pick<Settings, 'username' | 'password' | 'passwordFile' | 'authToken' | 'tokenFile' | 'apiToken'>;

/**
 * A certificate and its key must come from the same source: the renderer's settings or, failing that, etcdctl's
 * environment variables.
 */
function readTls({ values, given }: Flags, etcdctl: Environment): TlsSettings {
  const hasKeyPair = given.has('client-cert') || given.has('client-key');
  const { cacert, cert, key, insecureSkipTlsVerify } = withEtcdctlVariables(
    {
      ...(given.has('client-ca-keys') && { cacert: values['client-ca-keys'] }),
      ...(hasKeyPair && { cert: values['client-cert'], key: values['client-key'] }),
      ...(given.has('client-insecure') && { insecureSkipTlsVerify: values['client-insecure'] }),
    },
    etcdctl,
  );
  return {
    clientCa: cacert || undefined,
    clientCert: cert || undefined,
    clientKey: key || undefined,
    clientInsecure: insecureSkipTlsVerify === true,
    forceTls: values['client-insecure'],
  };
}

const NO_LOGIN = { username: undefined, password: undefined, passwordFile: undefined, authToken: undefined };

/**
 * ROSTER_TOKEN and etcdctl's environment variables apply only if the renderer has no credentials of its own. --password-file works with
 * either source.
 */
function readLogin({ values, given }: Flags, etcdctl: Environment): LoginSettings {
  if (values['token-file'] !== '') return { ...NO_LOGIN, tokenFile: values['token-file'] };
  const own: LoginSettings = {
    username: values.username || undefined,
    password: values.password || undefined,
    passwordFile: values['password-file'] || undefined,
    authToken: values['auth-token'] || undefined,
  };
  if (['username', 'password', 'auth-token'].some((name) => given.has(name))) return own;
  const overrides = given.has('password-file') && { passwordFile: values['password-file'], authJwtToken: '' };
  const settings = withEtcdctlVariables({ insecureSkipTlsVerify: false, ...overrides }, etcdctl);
  if (!settings.user && !settings.authJwtToken && !settings.tokenFile && !settings.apiToken) return own;
  const login = selectAuthMethod(settings);
  switch (login.kind) {
    case 'anonymous':
      return own;
    case 'token':
      return { ...own, authToken: login.token };
    case 'token-file':
      return { ...own, tokenFile: login.tokenFile };
    case 'api-token':
      return { ...own, apiToken: login.apiToken };
    case 'password':
      return { ...own, username: login.user, password: login.password };
    case 'password-file':
      return { ...own, username: login.user, passwordFile: login.passwordFile };
    case 'password-missing':
      throw new UsageError(`ETCDCTL_USER: missing password; use ${login.user}:PASSWORD or set ETCDCTL_PASSWORD`);
  }
}

function findJoinFile({ values }: Flags, etcdctl: Environment): string | undefined {
  const own = {
    joinFile: values['join-file'],
    tokenFile: values['token-file'],
    user: values.username,
    passwordFile: values['password-file'],
    authJwtToken: values['auth-token'],
    cacert: values['client-ca-keys'],
    cert: values['client-cert'],
    key: values['client-key'],
    insecureSkipTlsVerify: values['client-insecure'],
  };
  return selectJoinFile(own, etcdctl);
}

function readBackends({ values, given }: Flags): BackendKind[] {
  const source = given.get('backend') ?? '--backend';
  const backends = values.backend.map((name) => parseBackendKind(name, source));
  if (new Set(backends).size < backends.length)
    throw new UsageError(`${source}: the same backend is specified more than once`);
  if (backends.includes('file') && values.file.length === 0) {
    throw new UsageError('--backend file requires --file with the file or directory to read');
  }
  return backends.length === 0 ? ['etcd'] : backends;
}

/** Label names are lowercased, as they are by the `exec` commands. */
function readLabels({ values, given }: Flags): Settings['labels'] {
  const pairs = values.label.map((text) => {
    const at = text.indexOf('=');
    if (at < 1) throw new UsageError(`${given.get('label')}: expected KEY=VALUE, not ${JSON.stringify(text)}`);
    return [text.slice(0, at).toLowerCase(), text.slice(at + 1)] as const;
  });
  return Object.fromEntries(pairs);
}

/** A dry run would replace the reports of the renderer that it imitates. */
function choosePublishing({ values }: Flags, hasProxy: boolean, watchesStore: boolean): Settings['publish'] {
  if (values.publish !== 'auto') return values.publish;
  if (hasProxy) return 'state';
  return watchesStore && !values.noop && !values.onetime && !values.stdout ? 'auto' : 'none';
}

function listWarnings(
  { values, given }: Flags,
  backends: readonly BackendKind[],
  publish: Settings['publish'],
): string[] {
  const warnings: string[] = [];
  const warn = (name: string, reason: string) => warnings.push(`${given.get(name)} has no effect${reason}`);
  for (const [name, purpose] of Object.entries(IGNORED_SETTINGS)) {
    if (given.has(name)) warn(name, `: it only applies to ${purpose}`);
  }
  if (values.file.length > 0 && !backends.includes('file')) warn('file', ' without --backend file');
  if (values.publish === 'state' || values.publish === 'output') {
    if (!backends.includes('etcd')) warn('publish', ' without --backend etcdv3');
    if (values.onetime || values.stdout) warn('publish', ' with --onetime');
  } else if (given.has('label') && publish === 'none') warn('label', ' without --publish');
  return warnings;
}

function parseBackendKind(name: string, source: string): BackendKind {
  if (Object.hasOwn(BACKENDS, name)) return BACKENDS[name as keyof typeof BACKENDS];
  const known = Object.keys(BACKENDS).join(', ');
  const problem = UNSUPPORTED_BACKENDS.has(name) ? 'is not supported' : 'is not a known backend';
  throw new UsageError(`${source}: ${JSON.stringify(name)} ${problem}; use one of ${known}`);
}

/** @throws UsageError */
export function parseListenFlag(text: string): ListenAddress {
  const address = parseListenAddress(text);
  if (address !== undefined) return address;
  throw new UsageError(`--listen: ${text} is not a valid address; use host:port or a Unix socket path`);
}

/** Returns all settings, or undefined if help was requested. Rejects with {@link UsageError}. */
export async function readSettings(argv: readonly string[], environment: Environment): Promise<Settings | undefined> {
  if (argv.some((word) => /^--?(help|h)$/.test(word))) return undefined;
  const flags = await readFlags(argv, environment);
  const { values, given } = flags;
  const backends = readBackends(flags);
  const hasEtcd = backends.includes('etcd');
  const hasRedis = backends.includes('redis');
  const shared = (hasEtcd && (environment.ETCDCTL_ENDPOINTS || environment.ETCDCTL_PEERS)) || '';
  const nodes = values.node.length > 0 ? values.node : splitEndpoints(shared);
  // If etcd is also a backend, Redis nodes are identified by their scheme.
  const isRedis = (node: string) => hasRedis && (!hasEtcd || /^rediss?:/.test(node));
  const redisNodes = nodes.filter(isRedis);
  const endpoints = nodes.filter((node) => !isRedis(node));
  // Ignore etcdctl's variables when Redis is used, because their certificates and credentials would apply to Redis too.
  const etcdctl = hasEtcd && !hasRedis ? environment : {};
  const joinFile = findJoinFile(flags, etcdctl);
  const inherited = joinFile === undefined ? etcdctl : {};
  const domain = values['srv-domain'];
  const service = values.backend.find((name) => name !== 'file' && name !== 'env') ?? 'etcd';
  const templates = parseTemplateFlags(values.template, given.get('template') ?? '--template');
  const confDir = findConfDir(flags);
  const proxy = readProxy(flags);
  const watch = given.has('watch') ? values.watch : templates.length > 0 || proxy !== undefined;
  const publish = choosePublishing(flags, proxy !== undefined, watch && hasEtcd);
  const join =
    joinFile === undefined
      ? undefined
      : {
          joinFile,
          node: values['node-name'] || undefined,
          stateDir: chooseBaseStateDir(values['state-dir'], confDir, environment),
          endpoints: endpoints.length > 0 ? endpoints : undefined,
        };
  return {
    onetime: values.onetime || values.stdout,
    watch,
    noop: values.noop,
    syncOnly: values['sync-only'],
    keepStageFile: values['keep-stage-file'],
    intervalMs: watch && !given.has('interval') ? WATCH_INTERVAL_MS : values.interval,
    wait: values.wait,
    confDir,
    templates,
    proxy,
    routePolicy: parseRoutePolicy(values, given.get('assign-domain')),
    routeProbePort: given.has('route-probe-port') ? values['route-probe-port'] || undefined : proxy?.httpPort,
    certificateDir: values['certificate-dir'] || undefined,
    https: readHttpsSettings(values, given),
    prefix: values.prefix,
    prefixMode: values['prefix-mode'],
    backends,
    endpoints: endpoints.length > 0 ? endpoints : [DEFAULT_ENDPOINT],
    redisNodes: redisNodes.length > 0 ? redisNodes : [DEFAULT_REDIS],
    scheme: given.has('scheme') ? values.scheme : undefined,
    srvRecord: values['srv-record'] || (domain ? `_${service}._tcp.${domain}` : undefined),
    files: values.file,
    filter: values.filter || '*',
    separator: values.separator || '/',
    ...readLogin(flags, inherited),
    ...readTls(flags, inherited),
    ...(join && { join }),
    secretKeyFile: values['secret-key-file'] || undefined,
    checkConfig: values['check-config'],
    stdout: values.stdout,
    require: values.require.map(normalizePath),
    timeoutMs: values.timeout,
    listen: values.listen || undefined,
    allowedHosts: values['allow-host'],
    publish,
    // Not the enrolled name: containers that share a state directory would overwrite each other's reports.
    nodeName: values['node-name'] || hostname(),
    labels: readLabels(flags),
    stateDir: chooseStateDir(values['state-dir'], { confDir, templates, proxy }, environment),
    maxHoldMs: given.has('max-hold') ? values['max-hold'] : undefined,
    holdProbes: !values['no-hold-probes'],
    allowDeletedPrefix: values['allow-deleted-prefix'],
    allowEmptyServices: values['allow-empty-services'],
    allowEncrypted: values['allow-encrypted'],
    learnMembers: !values['no-learn-members'],
    logLevel: values['log-level'],
    logFormat: values['log-format'],
    warnings: [...flags.warnings, ...listWarnings(flags, backends, publish)],
  };
}
