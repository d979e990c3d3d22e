/**
 * Tracks keys that `rosterctl apply` wrote and that were later deleted. A rollback restores values but not ownership
 * records, so the next run uses this list to recognize its keys, regardless of which client rolled back.
 */
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { tryParseJson } from '../../../model/json.ts';
import { formatPrunedKey } from '../../../model/releases/applied.ts';
import { formatReleaseKey } from '../../../model/releases/key-layout.ts';
import { RELEASES_PREFIX } from '../../../model/releases/prefixes.ts';
import { getStableRelease } from '../../../model/releases/state.ts';
import { decodeValues, type Values } from '../../../model/releases/values.ts';
import { listEntries, readIfPermitted, type StoreEntry } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { openReader, openStore } from '../releases/releases.ts';
import { hashValue, type OwnershipRecord } from './ownership.ts';

/** Size limit for the list. The oldest entries are dropped first. */
const LIST_BYTES_MAX = 256 * 1024;

/** A key relative to the prefix, and the release that was stable when the key was deleted. */
type PrunedEntry = readonly [name: ByteString, release: number];

interface Rollback {
  readonly values: Values;
  /** The release in which these values first appeared. */
  readonly origin: number;
}

export class PrunedKeyList {
  /** Newest first. */
  readonly #releases: ReadonlyMap<ByteString, number>;
  readonly #context: Context;
  readonly #name: string;
  readonly #prefix: ByteString;

  private constructor(context: Context, name: string, prefix: ByteString, list: readonly PrunedEntry[]) {
    this.#releases = new Map(list.map(([relativeKey, release]) => [prefix + relativeKey, release]));
    this.#context = context;
    this.#name = name;
    this.#prefix = prefix;
  }

  static async read(context: Context, name: string, prefix: ByteString): Promise<PrunedKeyList> {
    const store = openStore(context);
    const lookup = await readIfPermitted(store, store.get([formatPrunedKey(name, prefix)]));
    return new PrunedKeyList(context, name, prefix, parseList(lookup?.entries[0]?.value ?? '[]'));
  }

  get keys(): Iterable<ByteString> {
    return this.#releases.keys();
  }

  /** Returns ownership records for the listed keys that a rollback restored to a value from before their deletion. */
  async findRestored(entries: readonly StoreEntry[], revision: number): Promise<Map<ByteString, OwnershipRecord>> {
    const restored = new Map<ByteString, OwnershipRecord>();
    const candidates = entries.filter(({ key }) => this.#releases.has(key));
    if (candidates.length === 0) return restored;
    const store = openStore(this.#context);
    const listing = listEntries(store, RELEASES_PREFIX + this.#prefix, { revision, keysOnly: true });
    const releases = ((await readIfPermitted(store, listing)) ?? []).sort((a, b) => a.modRevision - b.modRevision);
    const rollbacks = new Map<StoreEntry, Rollback | undefined>();
    for (const { key, createRevision } of candidates) {
      // A large rollback writes its keys before its release record.
      const release = releases.find(({ modRevision }) => modRevision >= createRevision);
      if (release === undefined) continue;
      if (!rollbacks.has(release)) rollbacks.set(release, await this.#readRollback(release.key, revision));
      const rollback = rollbacks.get(release);
      const value = rollback?.values.get(key);
      if (rollback === undefined || value === undefined || rollback.origin > (this.#releases.get(key) ?? 0)) continue;
      restored.set(key, { hash: hashValue(fromByteString(value)), written: true, pair: undefined });
    }
    return restored;
  }

  /** Does nothing for a prefix without releases, which cannot be rolled back. */
  async add(keys: readonly ByteString[]): Promise<void> {
    if (keys.length === 0) return;
    const store = openStore(this.#context);
    const state = await readIfPermitted(store, openReader(this.#context).readState(this.#prefix));
    if (state === undefined || state.kind === 'unreleased') return;
    const added = new Set(keys);
    let bytes = 0;
    const list = [...new Set([...keys, ...this.keys])]
      .map((key): PrunedEntry => {
        const release = added.has(key) ? undefined : this.#releases.get(key);
        return [key.slice(this.#prefix.length), release ?? getStableRelease(state)];
      })
      .filter((pruned) => {
        bytes += JSON.stringify(pruned).length + 1;
        return bytes <= LIST_BYTES_MAX;
      });
    const write = { key: formatPrunedKey(this.#name, this.#prefix), value: JSON.stringify(list) };
    await store.commit({ conditions: [], writes: [write] }).catch((error: unknown) => {
      if (!store.isPermissionDenied(error)) throw error;
      this.#context.warn(
        `Warning: if a rollback restores the deleted keys, apply will not manage them: ${error.message}`,
      );
    });
  }

  /** Returns undefined unless the release republishes an earlier release. */
  async #readRollback(key: ByteString, revision: number): Promise<Rollback | undefined> {
    const read = (number: number) => openReader(this.#context).readRelease(this.#prefix, number, revision);
    let origin = Number(key.slice(key.lastIndexOf('/') + 1));
    const record = key === formatReleaseKey(this.#prefix, origin) ? await read(origin) : undefined;
    if (record?.again === undefined) return undefined;
    for (let again: number | undefined = record.again; again !== undefined && again < origin;) {
      origin = again;
      again = (await read(origin))?.again;
    }
    return { values: decodeValues(record, this.#prefix), origin };
  }
}

/** Validates each entry, because any client could have written the record. */
function parseList(value: ByteString): PrunedEntry[] {
  const isPruned = (item: unknown): item is PrunedEntry =>
    Array.isArray(item) && typeof item[0] === 'string' && typeof item[1] === 'number';
  const list = tryParseJson(value);
  return Array.isArray(list) ? list.filter(isPruned) : [];
}
