/**
 * The high-level application client: a string-based key-value API, plus the features built on top of the store. All
 * operations go through the byte-level client (../etcd/client.ts).
 */
import type { KeyValue } from '../../core/wire/messages.ts';
import type { ConfigTree } from '../../model/config/tree.ts';
import type { ResolveOptions, Service } from '../catalog/service.ts';
import { Config, type ConfigOptions } from '../config/config.ts';
import { Client, type ClientOptions } from '../etcd/client.ts';
import { NamespacedClient } from '../etcd/namespaced-client.ts';
import type { CallOptions, KeepLeaseOptions, KeptLease } from '../kv/api.ts';
import {
  CALL_OPTION_NAMES,
  conflictingOptionsError,
  createOptionNameCheck,
  invalidOption,
} from '../kv/call-options.ts';
import { decodeText, keyBytes } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KeptKey } from '../presence/kept-key.ts';
import type { KeepOptions } from '../presence/kept-keys.ts';
import type { RegisterOptions, Registration } from '../registration/registration.ts';
import { Changes, type ChangesOptions } from './changes.ts';
import type { Entry } from './entry.ts';
import {
  buildEntries,
  type EntryOptions,
  type GetOptions,
  type HistoryOptions,
  type PastChange,
  readHistory,
  resolveRevisionAt,
} from './history.ts';
import { Listing, type ListOptions } from './listing.ts';
import { type Operation, runTransaction, type Transaction, type TransactionResult } from './transaction.ts';
import { type DeleteOptions, deleteKeys, type PutOptions, putText } from './writes.ts';

export const DEFAULT_ENDPOINT = '127.0.0.1:2379';

/** The endpoints, credentials and timeouts of a client. Set either `url` or `endpoints`. */
export interface ConnectOptions extends Partial<ClientOptions> {
  /** A single endpoint, as in `rosterd/browser`. */
  url?: string;
}

/** One or more endpoints, or a full options object. */
export type ConnectTarget = string | readonly string[] | ConnectOptions;

/** Silently ignoring a misspelled `endpoints` would connect the application to the wrong store. */
const checkConnectOptions = createOptionNameCheck<Omit<ConnectOptions, 'waitsForToken' | 'createEnroller'>>(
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

const checkGetOptions = createOptionNameCheck<GetOptions & { endpoint?: string }>({ at: 'call', ...CALL_OPTION_NAMES });
const checkEntryOptions = createOptionNameCheck<EntryOptions & { endpoint?: string }>({
  at: 'call',
  authors: 'call',
  ...CALL_OPTION_NAMES,
});
const checkListOptions = createOptionNameCheck<ListOptions & { endpoint?: string }>({
  pageSize: 'call',
  revision: 'call',
  at: 'call',
  authors: 'call',
  ...CALL_OPTION_NAMES,
});
const checkLeaseOptions = createOptionNameCheck<KeepLeaseOptions>({
  onUnreachable: 'call',
  onResumed: 'call',
  onOverdue: 'call',
  marginRatio: 'call',
  ...CALL_OPTION_NAMES,
});

/** Creates a client that connects lazily on its first call. The default endpoint is 127.0.0.1:2379. */
export function connect(target: ConnectTarget = DEFAULT_ENDPOINT): RosterClient<Client> {
  if (typeof target === 'string') return connect([target]);
  if (isList(target)) return connect({ endpoints: target });
  checkConnectOptions('connect', target);
  const { url, endpoints = [url ?? DEFAULT_ENDPOINT], ...options } = target;
  if (url !== undefined && target.endpoints !== undefined) throw conflictingOptionsError('url', 'endpoints');
  return new RosterClient(new Client({ ...options, endpoints }));
}

/**
 * The application client, which `connect` returns. Failed calls reject with a RosterError. Its `kind` indicates whether
 * the call was canceled, no server was reachable, or the request was rejected.
 */
export class RosterClient<Etcd extends KeyCalls = KeyCalls> implements AsyncDisposable {
  /** The byte-level client, which exposes the full etcd API. It shares this client's connections. */
  readonly etcd: Etcd;

  /** Wraps an existing byte-level client. Most applications call `connect` instead. */
  constructor(etcd: Etcd) {
    this.etcd = etcd;
  }

  /** Returns the value as a string, or `undefined` if the key does not exist. */
  async get(key: string, options?: GetOptions): Promise<string | undefined> {
    const bytes = await this.getBytes(key, options);
    return bytes === undefined ? undefined : decodeText(bytes);
  }

  /** Returns the value exactly as stored, or `undefined` if the key does not exist. */
  async getBytes(key: string, options?: GetOptions): Promise<Uint8Array | undefined> {
    checkGetOptions('get', options);
    return (await this.#getKeyValue(key, options))?.value;
  }

  /** Returns the value along with its revisions and lease. */
  async getEntry(key: string, options: EntryOptions = {}): Promise<Entry | undefined> {
    checkEntryOptions('getEntry', options);
    const { authors = false, ...getOptions } = options;
    const pair = await this.#getKeyValue(key, getOptions);
    return pair === undefined ? undefined : (await buildEntries(authors, this.etcd, [pair], getOptions))[0];
  }

  async #getKeyValue(key: string, { at, ...callOptions }: GetOptions = {}): Promise<KeyValue | undefined> {
    if (at === undefined) return this.etcd.get(validateKey(key), callOptions);
    const revision = await resolveRevisionAt(this.etcd, at, callOptions);
    return (await this.etcd.range({ key: keyBytes(validateKey(key)), revision }, callOptions)).kvs[0];
  }

  /** Writes a key, and resolves with the revision of the change. */
  async put(key: string, value: string | Uint8Array, options?: PutOptions): Promise<number> {
    return putText(this.etcd, validateKey(key), value, options);
  }

  /** Resolves with the number of deleted keys. With the `prefix` option, deletes all keys under `key`. */
  async delete(key: string, options?: DeleteOptions): Promise<number> {
    return deleteKeys(this.etcd, validateKey(key), options);
  }

  /** Lists the keys under `prefix` in key order, at a single revision. Pages are fetched lazily during iteration. */
  list(prefix: string, options: ListOptions = {}): Listing {
    checkListOptions('list', options);
    return new Listing(this.etcd, validateKey(prefix), options);
  }

  /** Atomically checks conditions and applies operations. Build both with `key(...)` and `prefix(...)`. */
  transaction<
    const Do extends readonly Operation<unknown>[] = readonly [],
    const Else extends readonly Operation<unknown>[] = readonly [],
  >(transaction: Transaction<Do, Else>, options?: CallOptions): Promise<TransactionResult<Do, Else>> {
    return runTransaction(this.etcd, transaction, options);
  }

  /** Yields every change exactly once and in order, across reconnects and store restarts. */
  watch(key: string, options?: ChangesOptions): Changes {
    return new Changes(this.etcd, validateKey(key), options);
  }

  /**
   * Yields a key's past changes, newest first, with their author, time and reason. The latest change is retained for as
   * long as the key exists. Earlier changes and deletions are retained until compaction.
   */
  history(key: string, options?: HistoryOptions): AsyncGenerator<PastChange, void, void> {
    return readHistory(this.etcd, validateKey(key), options);
  }

  /**
   * Merges the keys under one or more prefixes into a single object that is typed by a schema and kept up to date.
   * Later prefixes take precedence. `snapshot` names a file to start from if the store is unreachable.
   */
  async config<T = ConfigTree>(
    prefixes: string | readonly string[],
    options: ConfigOptions<T> = {},
  ): Promise<Config<T>> {
    return new Config(this.etcd, prefixes, options).start();
  }

  /** Returns a live view of the service instances that `roster registrator` has registered. */
  async resolve(service: string, options: ResolveOptions = {}): Promise<Service> {
    // Imported lazily, because its schemas take longer to load than the rest of the client.
    const { Service } = await import('../catalog/service.ts');
    return new Service(this.etcd, service, options).start();
  }

  /**
   * Registers this application as a service instance until the registration is closed. The registration survives store
   * outages and lost leases. Resolves once the instance is registered or the store turns out to be unreachable, in
   * which case registration completes when the store is back.
   */
  async register(service: string, options: RegisterOptions): Promise<Registration> {
    const { Registration } = await import('../registration/registration.ts');
    return new Registration(this.etcd, service, options ?? {}).start();
  }

  /**
   * Keeps a key in the store while this process runs, surviving store outages and lost leases. Resolves under the same
   * conditions as `register`.
   */
  keep(key: string, value: string | Uint8Array, options: KeepOptions = {}): Promise<KeptKey> {
    return new KeptKey(this.etcd, validateKey(key), value, options).start();
  }

  /** Grants a lease and keeps it alive until it is revoked, closed or lost. */
  async lease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease> {
    checkLeaseOptions('lease', options);
    return this.etcd.keepLease(ttlSeconds, options);
  }

  /**
   * Returns a client scoped to `prefix`, whose keys are relative to that prefix. Closing this client also closes the
   * scoped client.
   */
  namespace(prefix: string): RosterClient {
    return new RosterClient(new NamespacedClient(this.etcd, validateKey(prefix)));
  }

  /** Cancels all calls and watches. Leases are left to expire. */
  close(): void {
    this.etcd.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}

function validateKey(key: string): string {
  if (typeof key !== 'string') throw invalidOption('key', 'a string', key);
  return key;
}

/** `Array.isArray` does not narrow readonly arrays. */
function isList(target: ConnectTarget): target is readonly string[] {
  return Array.isArray(target);
}
