/**
 * Opens the key sources for the configured backends: parses node addresses, assigns credentials and creates the store
 * client.
 */
import { join } from 'node:path';
import type { RedisOptions } from 'ioredis';
import { RESP2 } from '../../lib/net/redis.ts';
import type { HoldOptions } from '../../client/catalog/catalog-reader.ts';
import { createCatalogFileStorage } from '../../client/catalog/catalog-storage.ts';
import { readPasswordFile } from '../../client/credentials/credential-files.ts';
import { type JoinedConnection, prepareJoin } from '../../client/enrollment/join.ts';
import { formatAgentAuthor } from '../../client/etcd/author-name.ts';
import { Client } from '../../client/etcd/client.ts';
import { loadCredentials, loadTls, selectAuthMethod } from '../../client/flags/connection.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import { KnownMembers } from '../../client/transport/known-members.ts';
import { type Credentials, resolveSecret } from '../../client/transport/login.ts';
import type { TlsOptions } from '../../client/transport/tls.ts';
import { RosterError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { type Logger, silentLogger, toErrorMessage } from '../../lib/log/log.ts';
import { buildTlsOptions } from '../../lib/tls/pem.ts';
import { BackendError } from '../keys/backends/backend.ts';
import { EnvironmentBackend } from '../keys/backends/environment.ts';
import { BackendKeySource } from '../keys/backends/listed-keys.ts';
import { MergedKeySource } from '../keys/backends/merged-keys.ts';
import { RedisBackend } from '../keys/backends/redis.ts';
import type { KeySource, KeySourceFactory } from '../keys/key-source.ts';
import { Mirror } from '../keys/mirror.ts';
import { openReleasedKeys } from '../keys/released-mirror.ts';
import type { SecretKeyFile } from '../keys/secret-key-file.ts';
import type { ServiceOrigin } from '../services/service-catalog.ts';
import { decideToPublish } from './publish-decision.ts';
import type { BackendKind, Settings } from './settings.ts';

const REDIS_CONNECT_TIMEOUT_MS = 5_000;
const REDIS_COMMAND_TIMEOUT_MS = 10_000;
const REDIS_DISCONNECT_TIMEOUT_MS = 100;

/** Backend dependencies other than the settings. */
export interface BackendDeps {
  environment: NodeJS.ProcessEnv;
  /** Overrides the client created from the configured endpoints. The caller must close it. */
  client?: EtcdClient | undefined;
  keyFile?: SecretKeyFile | undefined;
  resolveSrv(name: string): Promise<{ name: string; port: number; priority: number; weight: number }[]>;
}

export interface OpenedBackends {
  open: KeySourceFactory;
  /** The etcd client, if etcd is one of the backends. */
  store: EtcdClient | undefined;
  services: ServiceOrigin | undefined;
  /** With `--publish auto`: whether to publish. Pending until the store answers. */
  publishDecision: Promise<boolean> | undefined;
  /** Closes the store client. Must be called after the last source is closed. */
  close(): void;
}

const TLS_LABELS = { ca: '--client-ca-keys', cert: '--client-cert', key: '--client-key' };

interface Secrets {
  /** Undefined if nodes without a scheme use plaintext. */
  readonly tls?: TlsOptions | undefined;
  readonly password?: Credentials['password'];
  readonly token?: Credentials['token'];
  readonly createEnroller?: Credentials['createEnroller'];
}

function readSecrets(settings: Settings, log: Logger): Secrets {
  const { clientCa: cacert, clientCert: cert, clientKey: key, clientInsecure, password, passwordFile } = settings;
  if (password !== undefined && passwordFile !== undefined) {
    throw new UsageError('--password-file cannot be combined with another password setting');
  }
  const onProblem = (message: string): void => log.warn({}, message);
  const { endpoints, scheme, tokenFile, apiToken, authToken } = settings;
  // As in confd, an incomplete key pair is ignored. It still shows that the user wants TLS.
  const isUnpaired = !cert !== !key;
  if (isUnpaired)
    onProblem(
      `the client ${cert ? 'certificate is set without its key' : 'key is set without its certificate'}; ignoring it`,
    );
  const pair = isUnpaired ? {} : { cert, key };
  const forceTls = settings.forceTls || isUnpaired || (clientInsecure && scheme === 'https');
  try {
    return {
      tls: loadTls(
        { endpoints, cacert, ...pair, insecureSkipTlsVerify: clientInsecure },
        { forceTls, labels: TLS_LABELS, onProblem },
      ),
      password: passwordFile === undefined ? password : readPasswordFile(passwordFile, { onProblem }),
      token: loadCredentials(selectAuthMethod({ tokenFile, apiToken, authJwtToken: authToken }), { onProblem }).token,
    };
  } catch (error) {
    throw new UsageError(toErrorMessage(error));
  }
}

/** Returns the nodes from the SRV records, in order of preference. Rejects if there are none. */
async function lookUpNodes(record: string, deps: BackendDeps): Promise<string[]> {
  const discoveryError = (reason: string) =>
    new BackendError(`cannot discover servers from the SRV records for ${record}: ${reason}`, true);
  const found = await deps.resolveSrv(record).catch((error: unknown) => {
    throw discoveryError(toErrorMessage(error));
  });
  if (found.length === 0) throw discoveryError('no records found');
  return found
    .sort((a, b) => a.priority - b.priority || b.weight - a.weight)
    .map(({ name, port }) => `${name.replace(/\.$/, '')}:${port}`);
}

function withScheme(node: string, scheme: Settings['scheme']): string {
  return scheme === undefined || node.includes('://') ? node : `${scheme}://${node}`;
}

function joinCluster(
  { join: settings, scheme }: Settings,
  discovered: readonly string[] | undefined,
  log: Logger,
): JoinedConnection | undefined {
  if (settings === undefined) return undefined;
  const endpoints = (discovered ?? settings.endpoints)?.map((each) => withScheme(each, scheme));
  try {
    return prepareJoin({ ...settings, endpoints, program: 'renderer', log });
  } catch (error) {
    throw error instanceof RosterError ? new UsageError(error.message) : error;
  }
}

function connectStore(
  settings: Settings,
  nodes: readonly string[],
  { tls, password, token, createEnroller }: Secrets,
  log: Logger,
): Client {
  const { username, passwordFile, scheme, stateDir, learnMembers, onetime, noop } = settings;
  if (passwordFile !== undefined && username === undefined) throw new UsageError('--password-file requires --username');
  try {
    const endpoints = nodes.map((node) => withScheme(node, scheme));
    const members = learnMembers ? new KnownMembers({ endpoints, tls, stateDir, log }) : undefined;
    const options = {
      endpoints,
      author: formatAgentAuthor('confd'),
      ...(tls && { tls }),
      ...(username === undefined ? {} : { user: username, password: password ?? '' }),
      ...(token === undefined ? {} : { token, waitsForToken: !onetime }),
      ...(createEnroller && { createEnroller }),
    };
    return new Client(options, members && { members, polls: !onetime && !noop });
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (error.message.startsWith('the token')) throw new UsageError(`--auth-token: ${error.message}`);
    const flag = /endpoint/.test(error.message) ? '--node' : '--client-ca-keys, --client-cert, --client-key';
    throw new UsageError(`${flag}: ${error.message}`);
  }
}

/**
 * Parses a Redis server address: `host:port`, `host:port/db`, `/path/to/socket` or
 * `redis://user:password@host:port/db`. Use `rediss:` for TLS.
 */
export function parseRedisNode(node: string, defaults: RedisOptions): RedisOptions & { label: string } {
  const invalidAddressError = () =>
    new UsageError(`--node: ${node} is not a valid Redis address; expected an address such as 10.0.0.1:6379/0`);
  if (node.startsWith('/')) {
    const [, path = node, db] = /^(.+\.\w+)\/(\d+)$/.exec(node) ?? [];
    return { ...defaults, label: node, path, ...(db === undefined ? {} : { db: Number(db) }) };
  }
  const scheme = /^(\w+):\/\//.exec(node)?.[1];
  let url: URL;
  try {
    url = new URL(scheme === undefined ? `redis://${node}` : node);
  } catch {
    throw invalidAddressError();
  }
  if (!['redis:', 'rediss:', 'http:', 'https:'].includes(url.protocol) || !/^(?:\/\d*)?$/.test(url.pathname))
    throw invalidAddressError();
  const secure = url.protocol === 'rediss:' || url.protocol === 'https:';
  return {
    ...defaults,
    // The label appears in logs and must not contain the password.
    label: `${url.host}${url.pathname === '/' ? '' : url.pathname}`,
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: Number(url.port || 6379),
    db: Number(url.pathname.slice(1)),
    ...(url.username === '' ? {} : { username: decodeURIComponent(url.username) }),
    ...(url.password === '' ? {} : { password: decodeURIComponent(url.password) }),
    ...(secure ? { tls: defaults.tls ?? {} } : scheme === undefined ? {} : { tls: undefined }),
  } as RedisOptions & { label: string };
}

async function openRedis(
  settings: Settings,
  nodes: readonly string[],
  { tls: pem, password }: Secrets,
): Promise<KeySourceFactory> {
  const { username, clientInsecure, scheme, separator, backends } = settings;
  const tls = { ...buildTlsOptions(pem), ...(clientInsecure ? { rejectUnauthorized: false } : {}) };
  const ownsCredentials = !backends.includes('etcd');
  const defaults: RedisOptions = {
    lazyConnect: true,
    // The ready check requires permission for INFO. Reads that fail while the server loads its data are retried anyway.
    enableReadyCheck: false,
    // The backend handles reconnecting itself, to any node that responds.
    retryStrategy: () => null,
    connectTimeout: REDIS_CONNECT_TIMEOUT_MS,
    commandTimeout: REDIS_COMMAND_TIMEOUT_MS,
    // An unresponsive server never closes its side of the connection.
    disconnectTimeout: REDIS_DISCONNECT_TIMEOUT_MS,
    ...(Object.keys(tls).length === 0 ? {} : { tls }),
    // If etcd is also a backend, the credentials belong to etcd.
    ...(ownsCredentials && username !== undefined ? { username } : {}),
  };
  const parsed = nodes.map((node) =>
    parseRedisNode(withScheme(node, node.startsWith('/') ? undefined : scheme), defaults),
  );
  const { Redis } = await import('ioredis');
  const connect = (node: RedisOptions) => {
    const secret = node.password ?? (ownsCredentials ? resolveSecret(password) : undefined);
    return new Redis({
      ...node,
      ...RESP2,
      ...(secret !== undefined && { password: secret }),
      ...(typeof node.tls === 'object' && { tls: { ...node.tls, ...buildTlsOptions(pem) } }),
    });
  };
  const options = { nodes: parsed, separator, connect };
  return (log, watch) => new BackendKeySource(new RedisBackend(options, log), log, watch);
}

/** As in confd, --client-key is the Redis password if there is no client certificate. */
function withRedisPassword(settings: Settings): Settings {
  const { backends, clientKey, clientCert, password } = settings;
  if (!backends.includes('redis') || backends.includes('etcd') || clientCert !== undefined) return settings;
  return { ...settings, clientKey: undefined, password: password ?? clientKey };
}

/** A one-time run has no previous instances to hold, and a dry run must not modify a real run's state. */
function buildHoldOptions(
  { onetime, noop, maxHoldMs: maxMs, holdProbes, stateDir }: Settings,
  file: string,
): HoldOptions {
  if (onetime || maxMs === 0) return { maxMs: 0 };
  return {
    maxMs,
    probe: holdProbes ? undefined : false,
    storage: noop ? undefined : createCatalogFileStorage(join(stateDir, file)),
  };
}

/** Opens the backends. Rejects with a {@link UsageError}, or with a {@link BackendError} if the SRV lookup fails. */
export async function openBackends(
  rawSettings: Settings,
  deps: BackendDeps,
  logger = silentLogger,
): Promise<OpenedBackends> {
  const settings = withRedisPassword(rawSettings);
  const { backends, srvRecord } = settings;
  const first = backends.find((kind) => kind === 'etcd' || kind === 'redis');
  // Skip the secrets if no backend needs them, because sample data is often rendered on a host without certificates.
  const secrets = first === undefined ? {} : readSecrets(settings, logger);
  const found = srvRecord === undefined || first === undefined ? undefined : await lookUpNodes(srvRecord, deps);
  let ownedClient: Client | undefined;
  let store: EtcdClient | undefined;
  let publishDecision: Promise<boolean> | undefined;
  const open = async (kind: BackendKind): Promise<KeySourceFactory> => {
    if (kind === 'env') {
      return (log, watch) => new BackendKeySource(new EnvironmentBackend(deps.environment), log, watch);
    }
    if (kind === 'file') {
      const { FilesBackend } = await import('../keys/backends/files.ts');
      const options = { paths: settings.files, filter: settings.filter };
      return (log, watch) => new BackendKeySource(new FilesBackend(options, log), log, watch);
    }
    const nodes = kind === first ? found : undefined;
    if (kind === 'redis') return openRedis(settings, nodes ?? settings.redisNodes, secrets);
    if (deps.client === undefined) {
      const joined = joinCluster(settings, nodes, logger);
      ownedClient = connectStore(settings, joined?.endpoints ?? nodes ?? settings.endpoints, joined ?? secrets, logger);
    }
    const client = (deps.client ?? ownedClient)!;
    store = client;
    const { publish, onetime, noop, nodeName } = settings;
    // A one-time run has no last values to keep, and scripts rely on its exit code.
    const keepsDeletedPrefixes = !onetime && !settings.allowDeletedPrefix;
    const protection = { hold: buildHoldOptions(settings, 'catalog.json'), keepsDeletedPrefixes };
    if (publish === 'auto')
      publishDecision = client instanceof Client ? decideToPublish(client, nodeName, logger) : Promise.resolve(false);
    // Only a renderer that publishes its status can act as a canary.
    if (publish !== 'none' && !onetime && !noop)
      return openReleasedKeys(client, nodeName, protection, settings.labels, publishDecision);
    return (log, options) => new Mirror(client, log, { ...options, ...protection });
  };
  const opened: KeySourceFactory[] = [];
  for (const kind of backends) opened.push(await open(kind));
  const merged: KeySourceFactory = (log, watch) =>
    new MergedKeySource(opened.map((source): KeySource => source(log, watch)));
  const { routePolicy: policy, stateDir, certificateDir, https, noop, stdout, onetime } = settings;
  const probePort = onetime || noop ? undefined : settings.routeProbePort;
  const sharing = store && deps.keyFile && { client: store, keyFile: deps.keyFile, node: settings.nodeName };
  const mode = { isPreview: noop || stdout, isOneTime: onetime };
  const decisionClient = store instanceof Client ? store : undefined;
  const routing = { policy, stateDir, certificateDir, https, sharing, probePort, decisionClient, ...mode };
  const services = store && {
    client: store,
    hold: buildHoldOptions(settings, 'services.json'),
    nodeName: settings.nodeName,
    routing,
  };
  return {
    open: opened.length === 1 ? opened[0]! : merged,
    store,
    services,
    publishDecision,
    close: () => ownedClient?.close(),
  };
}
