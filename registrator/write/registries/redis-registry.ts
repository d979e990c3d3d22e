/**
 * Registers services in Redis as strings with a TTL, which confd and other plain-key readers understand. Redis has no
 * leases, so this module emulates them with extra keys: `roster:lease:<id>` is the set of keys attached to a lease, and
 * `roster:owner:<key>` holds a key's lease ID. They all expire together. Lua scripts make each change atomic. The
 * scripts access undeclared keys, so Redis Cluster is not supported.
 */
import { randomBytes } from 'node:crypto';
import type { Redis } from 'ioredis';
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../../../client/kv/api.ts';
import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../core/errors.ts';
import { onAbort } from '../../../lib/async/wait.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { RedisLease } from './redis-lease.ts';
import type { Registry, RegistryWrite, StoredKey } from './registry.ts';

const LEASE_PREFIX = 'roster:lease:';
const OWNER_PREFIX = 'roster:owner:';
const CALL_TIMEOUT_MS = 5_000;
const SCAN_COUNT = 1_000;
/** Keys per MGET while listing. */
const LIST_BATCH_SIZE = 500;

/** Returns a key's lease, or '0'. A deleted key has no lease, even if its owner is still recorded. */
const HOLDER_SCRIPT = `
local function holder(key)
  if redis.call('EXISTS', key) == 0 then return '0' end
  return redis.call('GET', '${OWNER_PREFIX}' .. key) or '0'
end
`;

/** ARGV has four strings per key: kind, lease, holder and value. */
const WRITE_SCRIPT = `${HOLDER_SCRIPT}
for i, key in ipairs(KEYS) do
  local at = i * 4 - 3
  if ARGV[at] == 'put' then
    if redis.call('EXISTS', '${LEASE_PREFIX}' .. ARGV[at + 1]) == 0 then return -1 end
    if holder(key) ~= ARGV[at + 2] then return 0 end
  end
end
for i, key in ipairs(KEYS) do
  local at = i * 4 - 3
  local kind, lease, value = ARGV[at], ARGV[at + 1], ARGV[at + 3]
  if kind == 'put' then
    local ttl = redis.call('PTTL', '${LEASE_PREFIX}' .. lease)
    redis.call('SET', key, value, 'PX', ttl)
    redis.call('SET', '${OWNER_PREFIX}' .. key, lease, 'PX', ttl)
    redis.call('SADD', '${LEASE_PREFIX}' .. lease, key)
  elseif holder(key) == lease and (kind == 'delete' or redis.call('GET', key) == value) then
    redis.call('DEL', key, '${OWNER_PREFIX}' .. key)
  end
end
return 1`;

const RENEW_SCRIPT = `
if redis.call('EXISTS', KEYS[1]) == 0 then return 0 end
redis.call('PEXPIRE', KEYS[1], ARGV[2])
for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do
  if redis.call('GET', '${OWNER_PREFIX}' .. key) == ARGV[1] then
    redis.call('PEXPIRE', key, ARGV[2])
    redis.call('PEXPIRE', '${OWNER_PREFIX}' .. key, ARGV[2])
  elseif key ~= '' then
    redis.call('SREM', KEYS[1], key)
  end
end
return 1`;

const REVOKE_SCRIPT = `
for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do
  if redis.call('GET', '${OWNER_PREFIX}' .. key) == ARGV[1] then redis.call('DEL', key, '${OWNER_PREFIX}' .. key) end
end
redis.call('DEL', KEYS[1])
return 1`;

/** Hints for errors that only the operator can fix. */
const ERROR_HINTS: readonly (readonly [RegExp, string])[] = [
  [/^NOAUTH/, 'the Redis server requires authentication; use redis://USER:PASSWORD@HOST or set --user NAME:PASSWORD'],
  [/^WRONGPASS|invalid password/, 'Redis authentication failed; check the username and password'],
  [/^NOPERM/, 'permission denied: the Redis user needs access to all commands on the key prefix and on roster:*'],
];

export class RedisRegistry implements Registry {
  readonly #redis: Redis;
  /** The last connection error, which individual command errors do not include. */
  #connectionError = '';

  /** The caller closes the client. */
  constructor(redis: Redis) {
    this.#redis = redis;
    redis.on('error', (error: Error) => {
      this.#connectionError = error.message;
    });
    redis.on('ready', () => {
      this.#connectionError = '';
    });
  }

  async list(prefix: string, options: CallOptions): Promise<StoredKey[]> {
    const match = `${prefix.replace(/[*?[\\]/g, '\\$&')}*`;
    const keys = new Set<string>();
    for (let cursor = '', done = false; !done; done = cursor === '0') {
      const scan = this.#redis.scan(cursor || '0', 'MATCH', match, 'COUNT', SCAN_COUNT);
      const [next, found] = await this.#call(scan, options);
      cursor = next;
      for (const key of found) keys.add(key);
    }
    const all = [...keys].sort();
    const pairs: StoredKey[] = [];
    for (let at = 0; at < all.length; at += LIST_BATCH_SIZE) {
      for (const pair of await this.read(all.slice(at, at + LIST_BATCH_SIZE), options)) if (pair) pairs.push(pair);
    }
    return pairs;
  }

  async read(keys: readonly string[], options: CallOptions): Promise<(StoredKey | undefined)[]> {
    if (keys.length === 0) return [];
    const found = await this.#call(this.#redis.mget(...keys, ...keys.map((key) => OWNER_PREFIX + key)), options);
    return keys.map((key, at) => {
      const value = found[at];
      if (value === null || value === undefined) return undefined;
      return { key, value, lease: BigInt(`0x${found[keys.length + at] ?? '0'}`), revision: 0 };
    });
  }

  async write(writes: readonly RegistryWrite[], options: CallOptions): Promise<boolean> {
    if (writes.length === 0) return true;
    const result = await this.#runScript(
      WRITE_SCRIPT,
      writes.map(({ key }) => key),
      writes.flatMap(toScriptArguments),
      options,
    );
    if (result === -1) throw rosterError('LeaseNotFound');
    return result === 1;
  }

  async keepLease(ttlSeconds: number, options: KeepLeaseOptions): Promise<KeptLease> {
    const id = randomBytes(8).readBigUInt64BE() >> 1n;
    const ttlMs = ttlSeconds * 1_000;
    const lease = new RedisLease(id, ttlSeconds, {
      renew: async (timeoutMs) =>
        (await this.#runScript(RENEW_SCRIPT, [LEASE_PREFIX + toHex(id)], [toHex(id), String(ttlMs)], { timeoutMs })) ===
        1,
      revoke: async (callOptions = {}) => {
        await this.#runScript(REVOKE_SCRIPT, [LEASE_PREFIX + toHex(id)], [toHex(id)], callOptions);
      },
      onUnreachable: options.onUnreachable,
    });
    // The empty member keeps the set alive while the lease has no keys.
    await this.#call(
      this.#redis
        .multi()
        .sadd(LEASE_PREFIX + toHex(id), '')
        .pexpire(LEASE_PREFIX + toHex(id), ttlMs)
        .exec(),
      options,
    );
    lease.start();
    return lease;
  }

  async listLeaseKeys(id: bigint, options: CallOptions): Promise<string[]> {
    return (await this.#call(this.#redis.smembers(LEASE_PREFIX + toHex(id)), options)).filter((key) => key !== '');
  }

  async readLeaseTtlMs(id: bigint, options: CallOptions): Promise<number | undefined> {
    const remainingMs = await this.#call(this.#redis.pttl(LEASE_PREFIX + toHex(id)), options);
    return remainingMs < 0 ? undefined : remainingMs;
  }

  async #runScript(
    script: string,
    keys: readonly string[],
    values: readonly string[],
    options: CallOptions,
  ): Promise<unknown> {
    return this.#call(this.#redis.eval(script, keys.length, ...keys, ...values), options);
  }

  /** Resolves to a command's reply. Rejects on timeout, although the server may still run the command. */
  async #call<T>(reply: Promise<T>, { signal, timeoutMs = CALL_TIMEOUT_MS }: CallOptions): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    let removeAbortListener = (): void => {};
    const limit = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        const reason = this.#connectionError || `no response within ${timeoutMs} ms`;
        reject(otherError(GrpcStatus.UNAVAILABLE, `redis: ${reason}`));
      }, timeoutMs);
      removeAbortListener = onAbort(signal, () =>
        reject(otherError(GrpcStatus.CANCELLED, 'redis: the call was canceled')),
      );
    });
    try {
      return await Promise.race([reply, limit]);
    } catch (error) {
      throw this.#translateError(error);
    } finally {
      clearTimeout(timer);
      removeAbortListener();
    }
  }

  #translateError(error: unknown): RosterError {
    if (error instanceof Error && error.name === 'RosterError') return error as RosterError;
    const name = error instanceof Error ? error.name : '';
    // When the connection drops during a command, the ioredis message refers to its own settings, so replace it.
    const lost = name === 'MaxRetriesPerRequestError' ? 'the connection was lost' : toErrorMessage(error);
    const reason = name === 'ReplyError' ? toErrorMessage(error) : this.#connectionError || lost;
    const advice = ERROR_HINTS.find(([pattern]) => pattern.test(reason))?.[1];
    return otherError(GrpcStatus.UNAVAILABLE, advice ?? `redis: ${reason}`);
  }
}

function toHex(lease: bigint): string {
  return lease.toString(16);
}

function toScriptArguments(write: RegistryWrite): string[] {
  if (write.kind === 'put') return ['put', toHex(write.lease), toHex(write.holder), write.value];
  if (write.kind === 'delete') return ['delete', toHex(write.lease), '', ''];
  return ['sweep', toHex(write.seen.lease), '', write.seen.value];
}
