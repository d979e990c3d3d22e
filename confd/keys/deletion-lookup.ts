/** Asks the store which released prefixes have lost all their keys. Anything unreadable counts as not deleted. */
import type { EtcdClient } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, ignoreDenial } from '../../client/kv/denial.ts';
import { prefixRange, type RequestRange } from '../../client/kv/key.ts';
import { ClientStore } from '../../client/kv/model-store.ts';
import { get } from '../../client/kv/txn.ts';
import { toLists } from '../../client/mirror/mirror.ts';
import { utf8ToByteString } from '../../core/util/bytes.ts';
import { loadRelease } from '../../model/releases/assignment.ts';
import { type Deletion, isDeleted } from '../../model/releases/deletion.ts';
import { formatConfigurationKey } from '../../model/releases/key-layout.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { getStableRelease, parseState } from '../../model/releases/state.ts';
import { decodeValues, type Values } from '../../model/releases/values.ts';
import { listRecordRanges, READS_MAX, type RecordListing, readRecords } from './release-records.ts';

export type LookupClient = Pick<EtcdClient, 'range' | 'txn'>;

export interface DeletionLookupResult {
  readonly deletions: readonly Deletion[];
  /** The values of the stable release of each deleted prefix. */
  readonly stableValues: ReadonlyMap<string, Values>;
  /** The released prefixes that were looked up and are not deleted. */
  readonly intact: readonly string[];
  /** The deletions last until one of these ranges changes. */
  readonly lists: RecordListing['lists'];
  readonly revision: number;
}

export class DeletionLookup {
  readonly #client: LookupClient;
  /** The start keys of the record ranges that the user may not read. */
  readonly #denied = new Set<string>();
  #deniedUntilMs = 0;

  constructor(client: LookupClient) {
    this.#client = client;
  }

  /** Looks up the released prefixes around `scopes` for which `isSuspect` returns true, all at one revision. */
  async find(
    scopes: readonly string[],
    isSuspect: (prefix: string) => boolean,
    signal: AbortSignal,
  ): Promise<DeletionLookupResult> {
    const { records = [], revision = 0 } = (await this.#readRecords(scopes, signal)) ?? {};
    const deletions: Deletion[] = [];
    const stableValues = new Map<string, Values>();
    const intact: string[] = [];
    const lists: RecordListing['lists'] = [];
    for (const [prefix, record] of records) {
      if (!prefix.endsWith('/') || !isSuspect(prefix)) continue;
      const release = getStableRelease(parseState(utf8ToByteString(prefix), record, undefined).state);
      const evidence = release === 0 ? undefined : await this.#confirm({ prefix, release }, revision, signal);
      if (evidence === undefined) {
        intact.push(prefix);
        continue;
      }
      deletions.push({ prefix, release });
      stableValues.set(prefix, evidence.values);
      lists.push(...evidence.lists);
    }
    return { deletions, stableValues, intact, lists, revision };
  }

  /**
   * If the prefix is deleted, resolves with its stable values and the ranges to watch. A template may read only a part
   * of the prefix.
   */
  async #confirm({ prefix, release }: Deletion, revision: number, signal: AbortSignal) {
    const bytes = utf8ToByteString(prefix);
    const ranges: RequestRange[] = [prefixRange(prefix), { key: formatConfigurationKey(bytes), range_end: '' }];
    const success = ranges.map((range) => get(range, { revision, limit: 1 }));
    const response = await this.#client.txn({ success }, { signal }).catch(ignoreDenial);
    if (response === undefined) return undefined;
    const lists = toLists(ranges, response).map((list) => ({ ...list, revision }));
    const keyCount = lists[0]!.kvs.length;
    if (keyCount > 0) return undefined;
    const stable = await loadRelease(new ClientStore(this.#client, { signal }), bytes, release);
    if ('why' in stable || !isDeleted(keyCount, stable)) return undefined;
    return { lists, values: decodeValues(stable, bytes) };
  }

  async #readRecords(scopes: readonly string[], signal: AbortSignal): Promise<RecordListing | undefined> {
    if (performance.now() > this.#deniedUntilMs) this.#denied.clear();
    const separate = listRecordRanges(scopes);
    // After a denial, each range costs a request.
    const wanted = separate.length > READS_MAX ? [prefixRange(CONFIGURATIONS_PREFIX)] : separate;
    const ranges = wanted.filter(({ key }) => !this.#denied.has(key));
    if (ranges.length === 0) return undefined;
    const listing = await readRecords(this.#client, ranges, signal).catch(ignoreDenial);
    const read = new Set(listing?.lists.map(({ key }) => key));
    if (this.#denied.size === 0) this.#deniedUntilMs = performance.now() + DENIED_RETRY_MS;
    for (const { key } of ranges) if (!read.has(key) && !read.has(CONFIGURATIONS_PREFIX)) this.#denied.add(key);
    return listing;
  }
}
