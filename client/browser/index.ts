/** The browser client: key-value operations and watches over HTTP and WebSocket, with no build step or dependencies. */

import { type Author, UNKNOWN_AUTHOR } from '../options/authorship.ts';
import { type OptionNames, type OtherNames, optionCheck } from '../options/option-names.ts';
import { type Change, changesOf, type Listing, type WatchOptions } from './changes.ts';
import { authorField, type Entry, entryOf, keyOf, type WirePair } from './entry.ts';
import { type Access, type RequestOptions, Requests, StoreError } from './requests.ts';

export type { Author } from '../options/authorship.ts';
export type { Change, WatchOptions } from './changes.ts';
export type { Entry } from './entry.ts';
export { type ErrorKind, type RequestOptions, StoreError } from './requests.ts';

export interface BrowserOptions extends Partial<Access> {}

export interface WriteOptions extends RequestOptions {
  /** A one-line reason, stored with the change. */
  reason?: string;
}

export interface PutOptions extends WriteOptions {
  /** Deletes the key after this many seconds, unless it is written again. */
  ttl?: number;
  /**
   * Writes only if the key is at this revision. Pass 0 to require that the key does not exist. Otherwise rejects with
   * `ConditionFailed`.
   */
  ifRevision?: number;
}

export interface DeleteOptions extends WriteOptions {
  /** Treat the key as a prefix and delete all keys under it. */
  prefix?: boolean;
  /** Deletes only if the key is at this revision. */
  ifRevision?: number;
}

export interface GetOptions extends RequestOptions {
  /** Read the store's state as of this time. Rejects if that state is unavailable. */
  at?: Date;
}

export interface EntryOptions extends GetOptions {
  /** Include the write's author, time and reason. */
  authors?: boolean;
}

export interface HistoryOptions extends RequestOptions {
  /** Treat the key as a prefix and include changes to all keys under it. */
  prefix?: boolean;
}

/** A past change, with its author, time and reason. */
export interface PastChange {
  readonly type: 'put' | 'delete';
  readonly key: string;
  readonly revision: number;
  readonly author: Author;
}

const check = <Options extends object>(names: OptionNames<Options>, others?: OtherNames) =>
  optionCheck(names, (text) => new StoreError('refused', text), others);
const checkConnect = check<BrowserOptions>(
  { url: 'data', token: 'call', user: 'call', password: 'call', author: 'call' },
  { url: ['endpoint', 'endpoints', 'host'] },
);
const checkGet = check<GetOptions>({ signal: 'call', at: 'call' });
const checkEntry = check<EntryOptions>({ signal: 'call', at: 'call', authors: 'call' });
const checkHistory = check<HistoryOptions>({ signal: 'call', prefix: 'call' });
const checkPut = check<PutOptions>(
  { signal: 'call', reason: 'call', ttl: 'data', ifRevision: 'data' },
  { ttl: ['lease'] },
);
const checkDelete = check<DeleteOptions>({ signal: 'call', reason: 'call', prefix: 'data', ifRevision: 'data' });
const checkWatch = check<WatchOptions>({ signal: 'call', prefix: 'call', initial: 'call', authors: 'call' });

/** Number of entries per page when listing. */
const PAGE = 1_000;

/** Creates a client for a cluster member. The URL defaults to the page's origin. */
export function connect(target: string | BrowserOptions = {}): BrowserClient {
  const options = typeof target === 'string' ? { url: target } : target;
  checkConnect('connect', options);
  const { location } = globalThis as unknown as { location?: { origin: string } };
  return new BrowserClient({ ...options, url: options.url ?? location?.origin ?? 'http://127.0.0.1:2379' });
}

/**
 * Provides the subset of the Node.js client's methods that works in a browser. Failed calls reject with a StoreError.
 */
export class BrowserClient {
  readonly #requests: Requests;

  constructor(access: Access) {
    this.#requests = new Requests(access);
  }

  /** Returns the value as a string, or `undefined` if the key does not exist. */
  async get(key: string, options: GetOptions = {}): Promise<string | undefined> {
    checkGet('get', options);
    return (await this.getEntry(key, options))?.value;
  }

  /** Returns the value along with its revisions. */
  async getEntry(key: string, options: EntryOptions = {}): Promise<Entry | undefined> {
    checkEntry('getEntry', options);
    const { signal } = options;
    const query = pastQuery(options).replace('&', '?');
    const response = await this.#requests.send(this.#requests.urlOf(key, query), signal ? { signal } : {});
    return response === undefined ? undefined : entryOf((await response.json()) as WirePair);
  }

  /** Resolves with the revision of the change. */
  async put(key: string, value: string | Uint8Array, options: PutOptions = {}): Promise<number> {
    checkPut('put', options);
    const { ttl, ifRevision, reason, signal } = options;
    const url = this.#requests.urlOf(key, ttl === undefined ? '' : `?ttl=${ttl}`);
    const body = typeof value === 'string' ? value : new Uint8Array(value);
    const response = await this.#requests.send(url, {
      method: 'PUT',
      headers: { ...conditionOf(ifRevision), ...this.#requests.authorship(reason) },
      body,
      ...(signal && { signal }),
    });
    return ((await response!.json()) as { revision: number }).revision;
  }

  /** Resolves with the number of deleted keys. */
  async delete(key: string, options: DeleteOptions = {}): Promise<number> {
    checkDelete('delete', options);
    const { prefix, ifRevision, reason, signal } = options;
    const all = key === '' ? '&all' : '';
    const response = await this.#requests.send(this.#requests.urlOf(key, prefix ? `?prefix${all}` : ''), {
      method: 'DELETE',
      headers: { ...conditionOf(ifRevision), ...this.#requests.authorship(reason) },
      ...(signal && { signal }),
    });
    return response === undefined ? 0 : ((await response.json()) as { deleted: number }).deleted;
  }

  /** Lists the keys under `prefix` in key order, at a single revision. Pages are fetched lazily during iteration. */
  async *list(prefix: string, options: EntryOptions = {}): AsyncGenerator<Entry, void> {
    checkEntry('list', options);
    for await (const { entries } of this.#pages(prefix, options)) yield* entries;
  }

  /** Yields a key's past changes, newest first, with their author, time and reason. */
  async *history(key: string, options: HistoryOptions = {}): AsyncGenerator<PastChange, void> {
    checkHistory('history', options);
    const { prefix = false, signal } = options;
    for (let cursor: string | undefined = ''; cursor !== undefined; ) {
      const query: string = `?history${prefix ? '&prefix' : ''}${cursor === '' ? '' : `&cursor=${cursor}`}`;
      const response = await this.#requests.send(this.#requests.urlOf(key, query), signal ? { signal } : {});
      const page = (await response!.json()) as { changes: readonly (WirePair & PastChange)[]; next?: string };
      for (const change of page.changes) {
        const { author = UNKNOWN_AUTHOR } = authorField(change as WirePair);
        yield { type: change.type, key: keyOf(change), revision: change.modRevision, author };
      }
      cursor = page.next;
    }
  }

  /** Yields every change exactly once and in order, across reconnects and store restarts. */
  watch(key: string, options: WatchOptions = {}): AsyncGenerator<Change, void> {
    checkWatch('watch', options);
    const { prefix = false, signal } = options;
    const read = { ...(signal && { signal }), ...(options.authors && { authors: true }) };
    const list = (revision?: number) => (prefix ? this.#all(key, read, revision) : this.#one(key, read, revision));
    return changesOf(this.#requests, key, list, options);
  }

  async #all(prefix: string, options: EntryOptions, atRevision?: number): Promise<Listing> {
    const entries: Entry[] = [];
    let revision = 0;
    for await (const page of this.#pages(prefix, options, atRevision)) {
      for (const entry of page.entries) entries.push(entry);
      revision ||= page.revision;
    }
    return { entries, revision };
  }

  /**
   * Reads a single key as a listing. A prefix query cannot do this, because matching only one key would require an
   * explicit range end.
   */
  async #one(key: string, { signal, authors }: EntryOptions, atRevision?: number): Promise<Listing> {
    const get = (query: string) => this.#requests.send(this.#requests.urlOf(key, query), signal ? { signal } : {});
    const revision = atRevision ?? ((await (await get('?count'))!.json()) as { revision: number }).revision;
    const response = await get(`?rev=${revision}${pastQuery({ authors })}`);
    return { entries: response === undefined ? [] : [entryOf((await response.json()) as WirePair)], revision };
  }

  async *#pages(prefix: string, options: EntryOptions, atRevision?: number): AsyncGenerator<Listing, void> {
    const { signal } = options;
    const start = atRevision === undefined ? pastQuery({ at: options.at }) : `&rev=${atRevision}`;
    for (let cursor: string | undefined = ''; cursor !== undefined; ) {
      // The cursor encodes the revision.
      const place: string = cursor === '' ? start : `&cursor=${encodeURIComponent(cursor)}`;
      const url = this.#requests.urlOf(
        prefix,
        `?prefix&limit=${PAGE}${place}${pastQuery({ authors: options.authors })}`,
      );
      const response = await this.#requests.send(url, signal ? { signal } : {});
      const page = (await response!.json()) as { kvs: readonly WirePair[]; next?: string; revision: number };
      yield { entries: page.kvs.map(entryOf), revision: page.revision };
      cursor = page.next;
    }
  }
}

function pastQuery({ at, authors }: { at?: Date | undefined; authors?: boolean | undefined }): string {
  return `${at === undefined ? '' : `&at=${at.toISOString()}`}${authors ? '&authors' : ''}`;
}

function conditionOf(revision: number | undefined): Record<string, string> {
  if (revision === undefined) return {};
  return revision === 0 ? { 'If-None-Match': '*' } : { 'If-Match': `"${revision}"` };
}
