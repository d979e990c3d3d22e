/**
 * Redis backend with confd's layout: the string `/a/b` maps to the key `/a/b`, and field `c` of the hash `/a/b` maps to
 * the key `/a/b/c`. Between full reads, it reads only the keys that keyspace notifications report as changed.
 */
import { posix } from 'node:path';
import type { Redis, RedisOptions } from 'ioredis';
import { onAbort } from '../../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { decodeValue, type KeyValueText } from '../../../lib/text/byte-text.ts';
import { inScope } from '../scope.ts';
import { BackendError, type BackendValues, type KeyBackend, KeyValueCollector, type ReadResult } from './backend.ts';

/** Keys per round trip. */
const BATCH_KEYS = 500;
/** Maximum number of changed keys to read individually. Beyond that, all keys are reread. */
const CHANGED_KEYS_MAX = 1_000;
/** Maximum size of a string value. */
export const STRING_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Intervals between full reads, without and with keyspace notifications. Full reads are always needed because
 * notifications can be lost.
 */
export const POLL_MS = 5_000;
export const RECONCILE_MS = 60_000;

export interface RedisBackendOptions {
  /** Servers in ioredis format. The first one that responds is used. */
  nodes: readonly (RedisOptions & { label: string })[];
  /** Separator between the segments of a Redis key. */
  separator: string;
  /** Creates a client that does not connect automatically. */
  connect: (options: RedisOptions) => Redis;
}

/** Whether keyspace notifications cover every kind of change and, if not, why. */
type NotificationSupport = 'all' | 'incomplete' | 'unknown' | 'refused';

const NOTIFICATION_MESSAGES: Readonly<Record<NotificationSupport, string>> = {
  all: 'Redis keyspace notifications are enabled',
  incomplete:
    'Redis keyspace notifications are not fully enabled, so all keys are polled; set notify-keyspace-events to KA',
  unknown:
    'cannot determine whether Redis keyspace notifications are enabled, so all keys are also polled; to avoid ' +
    'polling, set notify-keyspace-events to KA and grant this user CONFIG GET',
  refused:
    'this Redis user cannot subscribe to keyspace notifications, so all keys are polled; to avoid polling, grant ' +
    'the user PSUBSCRIBE and access to all channels (&*)',
};

/** A string, or the fields of a hash. */
type Entry = KeyValueText | ReadonlyMap<string, KeyValueText>;

export class RedisBackend implements KeyBackend {
  readonly name: string;
  readonly #options: RedisBackendOptions;
  readonly #log: Logger;
  /** Strings and hashes by path. */
  #entries = new Map<string, Entry>();
  /** Scopes of the last full read, or undefined if the next read must be a full one. */
  #scopes: readonly string[] | undefined;
  /** Scopes for which the connections were opened. */
  #connectedScopes: readonly string[] | undefined;
  readonly #changedKeys = new Set<string>();
  #client: Redis | undefined;
  #subscriber: Redis | undefined;
  /** The client whose connection attempt is in progress. */
  #connectingClient: Redis | undefined;
  #onChange: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;
  #notificationSupport: NotificationSupport | undefined;
  /** When the next full read is due, on the `performance.now()` clock. */
  #reconcileAtMs = 0;
  #closed = false;

  constructor(options: RedisBackendOptions, log: Logger) {
    this.name = `redis ${options.nodes.map(({ label }) => label).join(', ')}`;
    this.#options = options;
    this.#log = log;
  }

  watch(onChange: () => void): void {
    this.#onChange = onChange;
  }

  async read(scopes: readonly string[], signal: AbortSignal): Promise<ReadResult> {
    const removeListener = onAbort(signal, () => this.#disconnect());
    try {
      const client = await this.#ensureConnected(scopes, signal);
      const isIncremental = this.#onChange !== undefined && this.#scopes === scopes;
      if (isIncremental && this.#changedKeys.size <= CHANGED_KEYS_MAX) return await this.#readChangedKeys(client);
      this.#changedKeys.clear();
      return { whole: true, pairs: await this.#readAll(client, scopes) };
    } catch (error) {
      this.#disconnect();
      throw error instanceof BackendError ? error : new BackendError(`${this.name}: ${toErrorMessage(error)}`);
    } finally {
      removeListener();
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#disconnect();
  }

  #disconnect(): void {
    clearTimeout(this.#timer);
    this.#scopes = undefined;
    for (const client of [this.#client, this.#subscriber, this.#connectingClient]) client?.disconnect();
    this.#client = undefined;
    this.#subscriber = undefined;
    this.#connectingClient = undefined;
  }

  async #ensureConnected(scopes: readonly string[], signal: AbortSignal): Promise<Redis> {
    if (this.#client !== undefined && this.#connectedScopes === scopes) return this.#client;
    this.#disconnect();
    const failures: string[] = [];
    for (const { label, ...node } of this.#options.nodes) {
      if (this.#closed || signal.aborted) break;
      const client = this.#open(node);
      this.#connectingClient = client;
      // The rejection from connect() does not include the cause.
      let cause: unknown;
      client.once('error', (error) => {
        cause = error;
      });
      try {
        await client.connect();
        await client.ping();
        this.#client = client;
        this.#connectingClient = undefined;
        this.#connectedScopes = scopes;
        if (this.#onChange !== undefined) await this.#subscribe(client, node, scopes);
        return client;
      } catch (error) {
        client.disconnect();
        failures.push(`${label}: ${toErrorMessage(cause ?? error)}`);
      }
    }
    throw new BackendError(`cannot reach any Redis server: ${failures.join('; ')}`, true);
  }

  #open(node: RedisOptions): Redis {
    const client = this.#options.connect(node);
    client.on('error', (error) => this.#log.debug({ error: toErrorMessage(error) }, 'Redis connection failed'));
    client.on('end', () => {
      if (this.#closed || (client !== this.#client && client !== this.#subscriber)) return;
      this.#disconnect();
      this.#onChange?.();
    });
    return client;
  }

  /** Subscribes to notifications. Runs before the first read, so that no change is missed. */
  async #subscribe(client: Redis, node: RedisOptions, scopes: readonly string[]): Promise<void> {
    const listener = this.#open(node);
    this.#subscriber = listener;
    await listener.connect();
    const channelPrefix = `__keyspace@${node.db ?? 0}__:`;
    listener.on('pmessage', (_pattern: string, channel: string) =>
      this.#markChanged(channel.slice(channelPrefix.length)),
    );
    const patterns = scopes.flatMap((scope) => this.#buildPatterns(scope)).map((pattern) => channelPrefix + pattern);
    const allowed = patterns.length === 0 || (await trySubscribe(listener, patterns));
    if (!allowed) {
      this.#subscriber = undefined;
      listener.disconnect();
    }
    const support = allowed ? await detectNotificationSupport(client) : 'refused';
    const everyMs = support === 'all' ? RECONCILE_MS : POLL_MS;
    if (support !== this.#notificationSupport)
      this.#log.info({ redis: this.name, everyMs }, NOTIFICATION_MESSAGES[support]);
    this.#notificationSupport = support;
  }

  #markChanged(key: string): void {
    if (this.#changedKeys.size <= CHANGED_KEYS_MAX) this.#changedKeys.add(key);
    this.#onChange?.();
  }

  #toPath(key: string): string {
    const path = this.#options.separator === '/' ? key : key.replaceAll(this.#options.separator, '/');
    return path.startsWith('/') ? path : `/${path}`;
  }

  #toRedisKey(path: string): string {
    const { separator } = this.#options;
    return separator === '/' ? path : path.slice(1).replaceAll('/', separator);
  }

  /** Returns Redis globs that match a scope's own key and all keys under it. */
  #buildPatterns(scope: string): string[] {
    const { separator } = this.#options;
    if (scope === '') return [separator === '/' ? '/*' : '*'];
    const key = this.#toRedisKey(scope).replace(/[*?[\]\\^-]/g, '\\$&');
    return [key, `${key}${separator.replace(/[*?[\]\\^-]/g, '\\$&')}*`];
  }

  async #readAll(client: Redis, scopes: readonly string[]): Promise<BackendValues> {
    const entries = new Map<string, Entry>();
    const limits = new KeyValueCollector(this.name);
    const wanted = new Set(scopes.filter((scope) => scope !== '').map((scope) => this.#toRedisKey(scope)));
    const [first = '', ...others] = scopes;
    // SCAN visits every key on the server anyway, so a single scan covers all scopes.
    const match = others.length === 0 ? this.#buildPatterns(first).at(-1)! : '*';
    for (let cursor = '0', done = scopes.length === 0; !done; done = cursor === '0') {
      const [next, keys] = await client.scan(cursor, 'MATCH', match, 'COUNT', 1_000);
      cursor = next;
      for (const key of keys) if (scopes.some((scope) => inScope(scope, this.#toPath(key)))) wanted.add(key);
    }
    const keys = [...wanted];
    for (let at = 0; at < keys.length; at += BATCH_KEYS) {
      await this.#fetch(client, keys.slice(at, at + BATCH_KEYS), entries, limits);
    }
    this.#entries = entries;
    this.#scopes = scopes;
    this.#reconcileAtMs = performance.now() + (this.#notificationSupport === 'all' ? RECONCILE_MS : 0);
    this.#schedulePoll(client);
    const pairs = new Map<string, KeyValueText | undefined>();
    for (const [path, entry] of entries)
      for (const key of listEntryKeys(path, entry)) pairs.set(key, this.#resolveValue(key));
    return pairs;
  }

  /** Schedules the next full read, because notifications may be disabled or lost. */
  #schedulePoll(client: Redis): void {
    clearTimeout(this.#timer);
    if (this.#onChange === undefined || this.#closed) return;
    this.#timer = setTimeout(() => void this.#poll(client), POLL_MS);
  }

  async #poll(client: Redis): Promise<void> {
    const isDue = performance.now() >= this.#reconcileAtMs || (await this.#hasLostKeys(client));
    if (client !== this.#client) return;
    if (!isDue) {
      this.#schedulePoll(client);
      return;
    }
    this.#scopes = undefined;
    this.#onChange?.();
  }

  /** Returns whether the server has fewer keys than were last read. FLUSHALL and FLUSHDB send no notifications. */
  async #hasLostKeys(client: Redis): Promise<boolean> {
    // If the user lacks permission for DBSIZE, the next full read detects the loss instead.
    return (await client.dbsize().catch(() => Number.POSITIVE_INFINITY)) < this.#entries.size;
  }

  async #readChangedKeys(client: Redis): Promise<ReadResult> {
    const keys = [...this.#changedKeys];
    this.#changedKeys.clear();
    const fresh = new Map<string, Entry>();
    await this.#fetch(client, keys, fresh, new KeyValueCollector(this.name));
    const affected = new Set<string>();
    for (const path of keys.map((key) => this.#toPath(key))) {
      for (const entry of [this.#entries.get(path), fresh.get(path)]) {
        if (entry !== undefined) for (const key of listEntryKeys(path, entry)) affected.add(key);
      }
      const current = fresh.get(path);
      if (current === undefined) this.#entries.delete(path);
      else this.#entries.set(path, current);
    }
    return { whole: false, pairs: new Map([...affected].map((key) => [key, this.#resolveValue(key)])) };
  }

  /** Returns a key's value: the string at that key, or else the matching field of the nearest ancestor hash. */
  #resolveValue(key: string): KeyValueText | undefined {
    const own = this.#entries.get(key);
    if (own !== undefined && !(own instanceof Map)) return own as KeyValueText;
    for (let ancestor = posix.dirname(key); ancestor !== '/'; ancestor = posix.dirname(ancestor)) {
      const entry = this.#entries.get(ancestor);
      const value = entry instanceof Map ? entry.get(key.slice(ancestor.length + 1)) : undefined;
      if (value !== undefined) return value;
    }
    return undefined;
  }

  /** Reads the strings and hashes among `keys`. Skips missing keys and other types. */
  async #fetch(
    client: Redis,
    keys: readonly string[],
    into: Map<string, Entry>,
    limits: KeyValueCollector,
  ): Promise<void> {
    const types = await Promise.all(keys.map((key) => client.type(key)));
    const strings = keys.filter((_, i) => types[i] === 'string');
    const sizes = await Promise.all(strings.map((key) => client.strlen(key)));
    const large = strings.find((_, i) => sizes[i]! > STRING_BYTES_MAX);
    if (large !== undefined) {
      throw new BackendError(
        `${this.name}: the value of ${large} exceeds the limit of ${STRING_BYTES_MAX / 1024 / 1024} MiB`,
      );
    }
    // Use a single command, so that all strings in a batch are read atomically.
    const values = strings.length === 0 ? [] : await client.mgetBuffer(...strings);
    const add = (path: string, value: Buffer): KeyValueText => {
      const text = decodeValue(value);
      limits.set(path, text);
      return text;
    };
    strings.forEach((key, i) => {
      const value = values[i];
      if (value !== null && value !== undefined) into.set(this.#toPath(key), add(this.#toPath(key), value));
    });
    for (const key of keys.filter((_, i) => types[i] === 'hash')) {
      const path = this.#toPath(key);
      const fields = new Map<string, KeyValueText>();
      for (let cursor = '0', done = false; !done; done = cursor === '0') {
        const [next, items] = await client.hscanBuffer(key, cursor, 'COUNT', 1_000);
        cursor = next.toString();
        for (let i = 0; i < items.length; i += 2) {
          const field = this.#toPath(items[i]!.toString()).slice(1);
          fields.set(field, add(`${path}/${field}`, items[i + 1]!));
        }
      }
      into.set(path, fields);
    }
  }
}

function listEntryKeys(path: string, entry: Entry): string[] {
  return entry instanceof Map ? [...entry.keys()].map((field) => `${path}/${field}`) : [path];
}

/**
 * Subscribes to the patterns. Returns false if the user lacks permission, which is the default for new users in Redis
 * 7.
 */
async function trySubscribe(listener: Redis, patterns: readonly string[]): Promise<boolean> {
  try {
    await listener.psubscribe(...patterns);
    return true;
  } catch (error) {
    if (toErrorMessage(error).startsWith('NOPERM')) return false;
    throw error;
  }
}

/** CONFIG is often unavailable, for example in managed services. */
async function detectNotificationSupport(client: Redis): Promise<NotificationSupport> {
  try {
    const [, flags = ''] = (await client.config('GET', 'notify-keyspace-events')) as string[];
    const all = flags.includes('A') || ['g', '$', 'h', 'x', 'e'].every((flag) => flags.includes(flag));
    return flags.includes('K') && all ? 'all' : 'incomplete';
  } catch {
    return 'unknown';
  }
}
