/** The browser client: key-value operations and watches over HTTP and WebSocket, with no build step or dependencies. */

import { type Author, UNKNOWN_AUTHOR } from '../options/authorship.ts';
import { createOptionValidator, type OptionAliases, type OptionNames } from '../options/option-names.ts';
import { type Change, streamChanges, type WatchOptions, type WatchSnapshot } from './changes.ts';
import { decodeKey, type Entry, parseAuthorField, toEntry, type WireKeyValue } from './entry.ts';
import { type ConnectionOptions, HttpTransport, type RequestOptions, StoreError } from './requests.ts';

export type { Author } from '../options/authorship.ts';
export type { Change, WatchOptions } from './changes.ts';
export type { Entry } from './entry.ts';
export { type ErrorKind, type RequestOptions, StoreError } from './requests.ts';

/** Options for `connect`. The URL defaults to the page's origin. */
export interface BrowserOptions extends Partial<ConnectionOptions> {}

/** Options that both `put` and `delete` accept. */
export interface WriteOptions extends RequestOptions {
  /** A one-line reason, stored with the change. */
  reason?: string;
}

/** Options for `BrowserClient.put`. */
export interface PutOptions extends WriteOptions {
  /** Deletes the key after this many seconds, unless it is written again. */
  ttl?: number;
  /**
   * Writes only if the key is at this revision. Pass 0 to require that the key does not exist. Otherwise rejects with
   * `ConditionFailed`.
   */
  ifRevision?: number;
}

/** Options for `BrowserClient.delete`. */
export interface DeleteOptions extends WriteOptions {
  /** Treat the key as a prefix and delete all keys under it. */
  prefix?: boolean;
  /** Deletes only if the key is at this revision. */
  ifRevision?: number;
}

/** Options for reading a single value. */
export interface GetOptions extends RequestOptions {
  /** Read the store's state as of this time. Rejects if that state is unavailable. */
  at?: Date;
}

/** Options for `getEntry` and `list`. */
export interface EntryOptions extends GetOptions {
  /** Include the write's author, time and reason. */
  authors?: boolean;
}

/** Options for `BrowserClient.history`. */
export interface HistoryOptions extends RequestOptions {
  /** Treat the key as a prefix and include changes to all keys under it. */
  prefix?: boolean;
}

/** A past change, with its author, time and reason. */
export interface PastChange {
  /** Whether the key was written or deleted. */
  readonly type: 'put' | 'delete';
  /** The key that changed. */
  readonly key: string;
  /** The store revision of the change. */
  readonly revision: number;
  /** The change's author, time and reason. */
  readonly author: Author;
}

const createOptionCheck = <Options extends object>(names: OptionNames<Options>, aliases?: OptionAliases) =>
  createOptionValidator(names, (text) => new StoreError('refused', text), aliases);
const checkConnectOptions = createOptionCheck<BrowserOptions>(
  { url: 'data', token: 'call', user: 'call', password: 'call', author: 'call' },
  { url: ['endpoint', 'endpoints', 'host'] },
);
const checkGetOptions = createOptionCheck<GetOptions>({ signal: 'call', at: 'call' });
const checkEntryOptions = createOptionCheck<EntryOptions>({ signal: 'call', at: 'call', authors: 'call' });
const checkHistoryOptions = createOptionCheck<HistoryOptions>({ signal: 'call', prefix: 'call' });
const checkPutOptions = createOptionCheck<PutOptions>(
  { signal: 'call', reason: 'call', ttl: 'data', ifRevision: 'data' },
  { ttl: ['lease'] },
);
const checkDeleteOptions = createOptionCheck<DeleteOptions>({
  signal: 'call',
  reason: 'call',
  prefix: 'data',
  ifRevision: 'data',
});
const checkWatchOptions = createOptionCheck<WatchOptions>({
  signal: 'call',
  prefix: 'call',
  initial: 'call',
  authors: 'call',
});

/** Number of entries per page when listing. */
const PAGE_SIZE = 1_000;

/** Creates a client for a cluster member. The URL defaults to the page's origin. */
export function connect(target: string | BrowserOptions = {}): BrowserClient {
  const options = typeof target === 'string' ? { url: target } : target;
  checkConnectOptions('connect', options);
  const { location } = globalThis as unknown as { location?: { origin: string } };
  return new BrowserClient({ ...options, url: options.url ?? location?.origin ?? 'http://127.0.0.1:2379' });
}

/**
 * Provides the subset of the Node.js client's methods that works in a browser. Failed calls reject with a StoreError.
 */
export class BrowserClient {
  readonly #transport: HttpTransport;

  /** Requires a URL. Most applications call `connect` instead. */
  constructor(options: ConnectionOptions) {
    this.#transport = new HttpTransport(options);
  }

  /** Returns the value as a string, or `undefined` if the key does not exist. */
  async get(key: string, options: GetOptions = {}): Promise<string | undefined> {
    checkGetOptions('get', options);
    return (await this.getEntry(key, options))?.value;
  }

  /** Returns the value along with its revisions. */
  async getEntry(key: string, options: EntryOptions = {}): Promise<Entry | undefined> {
    checkEntryOptions('getEntry', options);
    const { signal } = options;
    const query = buildHistoryQuery(options).replace('&', '?');
    const response = await this.#transport.send(this.#transport.buildUrl(key, query), signal ? { signal } : {});
    return response === undefined ? undefined : toEntry((await response.json()) as WireKeyValue);
  }

  /** Writes a key, and resolves with the revision of the change. */
  async put(key: string, value: string | Uint8Array, options: PutOptions = {}): Promise<number> {
    checkPutOptions('put', options);
    const { ttl, ifRevision, reason, signal } = options;
    const url = this.#transport.buildUrl(key, ttl === undefined ? '' : `?ttl=${ttl}`);
    const body = typeof value === 'string' ? value : new Uint8Array(value);
    const response = await this.#transport.send(url, {
      method: 'PUT',
      headers: { ...buildConditionHeaders(ifRevision), ...this.#transport.buildAuthorHeaders(reason) },
      body,
      ...(signal && { signal }),
    });
    return ((await response!.json()) as { revision: number }).revision;
  }

  /** Resolves with the number of deleted keys. */
  async delete(key: string, options: DeleteOptions = {}): Promise<number> {
    checkDeleteOptions('delete', options);
    const { prefix, ifRevision, reason, signal } = options;
    const all = key === '' ? '&all' : '';
    const response = await this.#transport.send(this.#transport.buildUrl(key, prefix ? `?prefix${all}` : ''), {
      method: 'DELETE',
      headers: { ...buildConditionHeaders(ifRevision), ...this.#transport.buildAuthorHeaders(reason) },
      ...(signal && { signal }),
    });
    return response === undefined ? 0 : ((await response.json()) as { deleted: number }).deleted;
  }

  /** Lists the keys under `prefix` in key order, at a single revision. Pages are fetched lazily during iteration. */
  async *list(prefix: string, options: EntryOptions = {}): AsyncGenerator<Entry, void> {
    checkEntryOptions('list', options);
    for await (const { entries } of this.#fetchPages(prefix, options)) yield* entries;
  }

  /** Yields a key's past changes, newest first, with their author, time and reason. */
  async *history(key: string, options: HistoryOptions = {}): AsyncGenerator<PastChange, void> {
    checkHistoryOptions('history', options);
    const { prefix = false, signal } = options;
    for (let cursor: string | undefined = ''; cursor !== undefined;) {
      const query: string = `?history${prefix ? '&prefix' : ''}${cursor === '' ? '' : `&cursor=${cursor}`}`;
      const response = await this.#transport.send(this.#transport.buildUrl(key, query), signal ? { signal } : {});
      const page = (await response!.json()) as { changes: readonly (WireKeyValue & PastChange)[]; next?: string };
      for (const change of page.changes) {
        const { author = UNKNOWN_AUTHOR } = parseAuthorField(change as WireKeyValue);
        yield { type: change.type, key: decodeKey(change), revision: change.modRevision, author };
      }
      cursor = page.next;
    }
  }

  /** Yields every change exactly once and in order, across reconnects and store restarts. */
  watch(key: string, options: WatchOptions = {}): AsyncGenerator<Change, void> {
    checkWatchOptions('watch', options);
    const { prefix = false, signal } = options;
    const readOptions = { ...(signal && { signal }), ...(options.authors && { authors: true }) };
    const list = (revision?: number) =>
      prefix ? this.#listPrefix(key, readOptions, revision) : this.#listSingleKey(key, readOptions, revision);
    return streamChanges(this.#transport, key, list, options);
  }

  async #listPrefix(prefix: string, options: EntryOptions, atRevision?: number): Promise<WatchSnapshot> {
    const entries: Entry[] = [];
    let revision = 0;
    for await (const page of this.#fetchPages(prefix, options, atRevision)) {
      for (const entry of page.entries) entries.push(entry);
      revision ||= page.revision;
    }
    return { entries, revision };
  }

  /**
   * Reads a single key as a listing. A prefix query cannot do this, because matching only one key would require an
   * explicit range end.
   */
  async #listSingleKey(key: string, { signal, authors }: EntryOptions, atRevision?: number): Promise<WatchSnapshot> {
    const get = (query: string) => this.#transport.send(this.#transport.buildUrl(key, query), signal ? { signal } : {});
    const revision = atRevision ?? ((await (await get('?count'))!.json()) as { revision: number }).revision;
    const response = await get(`?rev=${revision}${buildHistoryQuery({ authors })}`);
    return { entries: response === undefined ? [] : [toEntry((await response.json()) as WireKeyValue)], revision };
  }

  async *#fetchPages(prefix: string, options: EntryOptions, atRevision?: number): AsyncGenerator<WatchSnapshot, void> {
    const { signal } = options;
    const start = atRevision === undefined ? buildHistoryQuery({ at: options.at }) : `&rev=${atRevision}`;
    for (let cursor: string | undefined = ''; cursor !== undefined;) {
      // The cursor encodes the revision.
      const position: string = cursor === '' ? start : `&cursor=${encodeURIComponent(cursor)}`;
      const url = this.#transport.buildUrl(
        prefix,
        `?prefix&limit=${PAGE_SIZE}${position}${buildHistoryQuery({ authors: options.authors })}`,
      );
      const response = await this.#transport.send(url, signal ? { signal } : {});
      const page = (await response!.json()) as { kvs: readonly WireKeyValue[]; next?: string; revision: number };
      yield { entries: page.kvs.map(toEntry), revision: page.revision };
      cursor = page.next;
    }
  }
}

function buildHistoryQuery({ at, authors }: { at?: Date | undefined; authors?: boolean | undefined }): string {
  return `${at === undefined ? '' : `&at=${at.toISOString()}`}${authors ? '&authors' : ''}`;
}

function buildConditionHeaders(revision: number | undefined): Record<string, string> {
  if (revision === undefined) return {};
  return revision === 0 ? { 'If-None-Match': '*' } : { 'If-Match': `"${revision}"` };
}
