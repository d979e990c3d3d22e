/**
 * The client for applications: text in and out, and what they build on the store. Everything that it does goes through
 * the byte-level client (../client.ts).
 */
import type { KeyValue } from '../../core/wire/messages.ts';
import type { ConfigTree } from '../../model/config/tree.ts';
import type { ResolveOptions, Service } from '../catalog/service.ts';
import { Config, type ConfigOptions } from '../config/config.ts';
import { Client, type ClientOptions } from '../etcd/client.ts';
import { NamespacedClient } from '../etcd/namespaced-client.ts';
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../kv/api.ts';
import { CALL_NAMES, conflicting, namesCheck, wrong } from '../kv/call-options.ts';
import { keyBytes, textOf } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KeptKey } from '../presence/kept-key.ts';
import type { KeepOptions } from '../presence/kept-keys.ts';
import type { RegisterOptions, Registration } from '../registration/registration.ts';
import { Changes, type ChangesOptions } from './changes.ts';
import type { Entry } from './entry.ts';
import { Listing, type ListOptions } from './listing.ts';
import {
  type EntryOptions,
  entriesWith,
  type GetOptions,
  type HistoryOptions,
  historyOf,
  type PastChange,
  revisionAt,
} from './past.ts';
import { type Operation, runTransaction, type Transaction, type TransactionResult } from './transaction.ts';
import { type DeleteOptions, deleteText, type PutOptions, putText } from './writes.ts';

export const DEFAULT_ENDPOINT = '127.0.0.1:2379';

export interface ConnectOptions extends Partial<ClientOptions> {
  /** One endpoint, as for `rosterd/browser`. */
  url?: string;
}

/** The endpoints alone, or all options. */
export type ConnectTarget = string | readonly string[] | ConnectOptions;

/** Programs would use another store if `endpoints` were ignored. */
const checkConnect = namesCheck<ConnectOptions>(
  {
    endpoints: 'data',
    url: 'data',
    user: 'call',
    password: 'call',
    token: 'call',
    tls: 'call',
    timeoutMs: 'call',
    dialTimeoutMs: 'call',
    connection: 'call',
    author: 'call',
  },
  { endpoints: ['host', 'hosts', 'server', 'servers', 'address'] },
);

const checkGet = namesCheck<GetOptions & { endpoint?: string }>({ at: 'call', ...CALL_NAMES });
const checkEntry = namesCheck<EntryOptions & { endpoint?: string }>({ at: 'call', authors: 'call', ...CALL_NAMES });
const checkList = namesCheck<ListOptions & { endpoint?: string }>({
  pageSize: 'call',
  revision: 'call',
  at: 'call',
  authors: 'call',
  ...CALL_NAMES,
});
const checkLease = namesCheck<KeepLeaseOptions>({
  onUnreachable: 'call',
  onResumed: 'call',
  onOverdue: 'call',
  ...CALL_NAMES,
});

/** Makes a client, which connects at its first call. Without endpoints, it uses 127.0.0.1:2379. */
export function connect(target: ConnectTarget = DEFAULT_ENDPOINT): RosterClient<Client> {
  if (typeof target === 'string') return connect([target]);
  if (isList(target)) return connect({ endpoints: target });
  checkConnect('connect', target);
  const { url, endpoints = [url ?? DEFAULT_ENDPOINT], ...options } = target;
  if (url !== undefined && target.endpoints !== undefined) throw conflicting('url', 'endpoints');
  return new RosterClient(new Client({ ...options, endpoints }));
}

/**
 * Calls reject with a RosterError, whose `kind` tells whether the call was cancelled, no server could be reached, or the
 * request was refused.
 */
export class RosterClient<Etcd extends KeyCalls = KeyCalls> implements AsyncDisposable {
  /** The client for bytes, and for every call of etcd's API. It shares the connections. */
  readonly etcd: Etcd;

  constructor(etcd: Etcd) {
    this.etcd = etcd;
  }

  /** The value as text, or `undefined` if there is no such key. */
  async get(key: string, options?: GetOptions): Promise<string | undefined> {
    const bytes = await this.getBytes(key, options);
    return bytes === undefined ? undefined : textOf(bytes);
  }

  async getBytes(key: string, options?: GetOptions): Promise<Uint8Array | undefined> {
    checkGet('get', options);
    return (await this.#pair(key, options))?.value;
  }

  /** The value with its revisions and its lease. */
  async getEntry(key: string, options: EntryOptions = {}): Promise<Entry | undefined> {
    checkEntry('getEntry', options);
    const { authors = false, ...get } = options;
    const pair = await this.#pair(key, get);
    return pair === undefined ? undefined : (await entriesWith(authors, this.etcd, [pair], get))[0];
  }

  async #pair(key: string, { at, ...call }: GetOptions = {}): Promise<KeyValue | undefined> {
    if (at === undefined) return this.etcd.get(textKey(key), call);
    const revision = await revisionAt(this.etcd, at, call);
    return (await this.etcd.range({ key: keyBytes(textKey(key)), revision }, call)).kvs[0];
  }

  /** Resolves with the revision of the change. */
  async put(key: string, value: string | Uint8Array, options?: PutOptions): Promise<number> {
    return putText(this.etcd, textKey(key), value, options);
  }

  /** Resolves with the number of deleted keys. With `prefix`, deletes all keys that begin with `key`. */
  async delete(key: string, options?: DeleteOptions): Promise<number> {
    return deleteText(this.etcd, textKey(key), options);
  }

  /** The keys that begin with `prefix`, in their order and at one revision; read in pages while you iterate. */
  list(prefix: string, options: ListOptions = {}): Listing {
    checkList('list', options);
    return new Listing(this.etcd, textKey(prefix), options);
  }

  /** Checks conditions and changes keys in one atomic step. Its parts are made with `key(...)` and `prefix(...)`. */
  transaction<
    const Do extends readonly Operation<unknown>[] = readonly [],
    const Else extends readonly Operation<unknown>[] = readonly [],
  >(transaction: Transaction<Do, Else>, options?: CallOptions): Promise<TransactionResult<Do, Else>> {
    return runTransaction(this.etcd, transaction, options);
  }

  /** Yields every change once and in order, across reconnects and restarts of the store. */
  watch(key: string, options?: ChangesOptions): Changes {
    return new Changes(this.etcd, textKey(key), options);
  }

  /**
   * Yields the past changes of a key, newest first, with who made them, when and why. The last change of a key is there
   * for as long as the key; earlier ones and deletions until the store compacts them.
   */
  history(key: string, options?: HistoryOptions): AsyncGenerator<PastChange, void, void> {
    return historyOf(this.etcd, textKey(key), options);
  }

  /**
   * The keys under some prefixes as one object, typed by a schema and followed live; the last prefix wins. `snapshot`
   * names a file with which it starts while the store is away.
   */
  async config<T = ConfigTree>(
    prefixes: string | readonly string[],
    options: ConfigOptions<T> = {},
  ): Promise<Config<T>> {
    return new Config(this.etcd, prefixes, options).start();
  }

  /** The instances of a service that `roster registrator` has registered, followed live. */
  async resolve(service: string, options: ResolveOptions = {}): Promise<Service> {
    // Its schemas take longer to load than the rest of the client.
    const { Service } = await import('../catalog/service.ts');
    return new Service(this.etcd, service, options).start();
  }

  /**
   * Registers this program as an instance of a service until it is closed, through outages of the store and lost leases.
   * Resolves when the store lists it, or cannot be reached: the registration follows when that answers.
   */
  async register(service: string, options: RegisterOptions): Promise<Registration> {
    const { Registration } = await import('../registration/registration.ts');
    return new Registration(this.etcd, service, options ?? {}).start();
  }

  /**
   * Keeps a key in the store while this program runs, through outages of the store and lost leases. Resolves like
   * `register`.
   */
  keep(key: string, value: string | Uint8Array, options: KeepOptions = {}): Promise<KeptKey> {
    return new KeptKey(this.etcd, textKey(key), value, options).start();
  }

  /** Grants a lease and keeps it alive until it is revoked, closed or lost. */
  async lease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease> {
    checkLease('lease', options);
    return this.etcd.keepLease(ttlSeconds, options);
  }

  /** A client for the keys that begin with `prefix`, without the prefix. It ends with this one. */
  namespace(prefix: string): RosterClient {
    return new RosterClient(new NamespacedClient(this.etcd, textKey(prefix)));
  }

  /** Ends all calls and watches. Leases expire by themselves. */
  close(): void {
    this.etcd.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}

function textKey(key: string): string {
  if (typeof key !== 'string') throw wrong('key', 'a string', key);
  return key;
}

/** `Array.isArray` does not recognise readonly lists. */
function isList(target: ConnectTarget): target is readonly string[] {
  return Array.isArray(target);
}
