/** Opens the registry specified by `--endpoints`: an etcd v3 store, or a Redis server given as `redis://host:port`. */
import { isIP } from 'node:net';
import type { RedisOptions } from 'ioredis';
import { RESP2 } from '../../../lib/net/redis.ts';
import type { Client } from '../../../client/etcd/client.ts';
import { createClientFactory, isRedisUrl, openStore, type StoreSettings } from '../../../client/flags/store-flags.ts';
import type { MemberFallback } from '../../../client/transport/endpoint-set.ts';
import { type Credentials, resolveSecret } from '../../../client/transport/login.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import { buildTlsOptions } from '../../../lib/tls/pem.ts';
import { EtcdRegistry } from '../../write/registries/etcd-registry.ts';
import { RedisRegistry } from '../../write/registries/redis-registry.ts';
import type { Registry } from '../../write/registries/registry.ts';

const RETRY_MS_MAX = 2_000;
/** How long to wait for the server to close its end of the connection. */
const DISCONNECT_TIMEOUT_MS = 500;

export interface OpenedRegistry {
  readonly registry: Registry;
  /** Used by agent components that watch other hosts' keys. Undefined for Redis. */
  readonly client: Client | undefined;
  /** Connects to the same store with a caller's credentials. */
  readonly connect: (credentials: Credentials) => Client;
  /** Whether the agent identifies itself to a store that may have users. False for Redis. */
  readonly hasCredentials: boolean;
  close(): void;
}

/** Rejects with a UsageError if a flag or environment variable is invalid. */
export async function openRegistry(settings: StoreSettings, fallback?: MemberFallback): Promise<OpenedRegistry> {
  const [url, ...others] = settings.endpoints;
  const connect = createClientFactory(settings, fallback);
  if (!settings.endpoints.some(isRedisUrl)) {
    const client = openStore(settings, 'registrator', fallback);
    const hasCredentials = (settings.user ?? settings.token ?? settings.tls?.cert) !== undefined;
    return { registry: new EtcdRegistry(client), client, connect, hasCredentials, close: () => client.close() };
  }
  if (others.length > 0)
    throw new UsageError('--endpoints: a Redis registry must be a single server, such as redis://10.0.0.5:6379');
  const options = buildRedisOptions(url!, settings);
  const { Redis } = await import('ioredis');
  const redis = new Redis({ ...options, ...RESP2 });
  // Picks up renewed certificates and passwords.
  redis.on('reconnecting', () => Object.assign(redis.options, buildRedisOptions(url!, settings)));
  return {
    registry: new RedisRegistry(redis),
    client: undefined,
    connect,
    hasCredentials: false,
    close: () => redis.disconnect(),
  };
}

/**
 * Parses `redis://[user:password@]host[:port][/database]`. The `rediss` scheme enables TLS.
 * @throws UsageError if the URL is invalid
 */
export function buildRedisOptions(
  text: string,
  { user, password, tls }: Pick<StoreSettings, 'user' | 'password' | 'tls'>,
): RedisOptions {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || url.hostname === '' || !/^(?:\/\d*)?$/.test(url.pathname)) {
    // Do not echo the URL, which may contain a password.
    throw new UsageError(
      '--endpoints: expected redis://host:port or redis://host:port/DATABASE, where DATABASE is a number',
    );
  }
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const username = decodeURIComponent(url.username) || user;
  const secret = decodeURIComponent(url.password) || resolveSecret(password);
  return {
    host,
    port: Number(url.port || 6379),
    db: Number(url.pathname.slice(1)),
    ...(username === undefined ? {} : { username }),
    ...(secret === undefined ? {} : { password: secret }),
    ...(url.protocol === 'rediss:' && {
      // SNI does not allow IP addresses. Without `servername`, Node.js verifies the certificate against the address.
      tls: {
        ...buildTlsOptions(tls),
        rejectUnauthorized: !tls?.insecureSkipVerify,
        ...(isIP(host) === 0 && { servername: host }),
      },
    }),
    // Fail commands when the connection drops. The agent retries them.
    maxRetriesPerRequest: 0,
    // After a failover, this connection may still point to the old primary while the address resolves to the new one.
    reconnectOnError: ({ message }) => message.includes('READONLY'),
    disconnectTimeout: DISCONNECT_TIMEOUT_MS,
    retryStrategy: (attempts) => Math.min(50 * 2 ** Math.min(attempts, 10), RETRY_MS_MAX),
  };
}
