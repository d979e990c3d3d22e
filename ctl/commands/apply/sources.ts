/**
 * Tracks which keys were applied together, so that a directory neither overwrites nor prunes another one's keys. A
 * checkout has a new path in every CI job, so a directory is recognized by its keys. Its path only tells it from
 * another directory that exists next to it.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { ByteString } from '../../../core/util/bytes.ts';
import { encodeUtf8 } from '../../../model/byte-text.ts';
import { type AppliedSource, formatSources, formatSourcesKey, parseSources } from '../../../model/releases/applied.ts';
import { readIfPermitted } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import type { Context } from '../../context/context.ts';
import { openStore } from '../releases/releases.ts';

const UNRELATED = 'applied from a directory that has no key in common with this one';

export interface SourceLocation {
  /** Relative to the Git checkout, or else to the working directory. Undefined if it is in neither. */
  readonly path: string | undefined;
  /** Whether a recorded path is clearly a different directory. */
  readonly isNeighbor: (path: string) => boolean;
}

export function locateSource(directory: string): SourceLocation {
  const absolute = resolve(directory);
  const checkout = findCheckout(absolute);
  const root = checkout ?? process.cwd();
  if (!contains(root, absolute)) return { path: undefined, isNeighbor: () => false };
  const isNeighbor = (path: string): boolean => {
    const other = join(root, path);
    // Outside Git, `run-1/prod` and `run-2/prod` are most likely copies of one directory.
    if (checkout === undefined && basename(other) === basename(absolute)) return false;
    return !contains(other, absolute) && !contains(absolute, other) && existsSync(other);
  };
  return { path: relative(root, absolute) || '.', isNeighbor };
}

function findCheckout(path: string): string | undefined {
  if (existsSync(join(path, '.git'))) return path;
  return dirname(path) === path ? undefined : findCheckout(dirname(path));
}

const contains = (outer: string, inner: string): boolean => !/^\.\.(\/|$)/.test(relative(outer, inner));

interface SourceKeys {
  readonly location: SourceLocation;
  readonly desired: ReadonlySet<ByteString>;
  /** The keys that have an ownership record. */
  readonly owned: ReadonlySet<ByteString>;
}

export class SourceList {
  readonly #key: ByteString;
  readonly #prefix: ByteString;
  readonly #stored: ByteString | undefined;
  readonly #own: AppliedSource;
  readonly #others: readonly AppliedSource[];
  /** Why each of the other directories' keys must not be pruned. */
  readonly foreignKeys = new Map<ByteString, string>();
  /** Why each key of another directory that still exists must not be overwritten. */
  readonly neighborKeys = new Map<ByteString, string>();

  private constructor(key: ByteString, prefix: ByteString, stored: ByteString | undefined, keys: SourceKeys) {
    const { location, desired, owned } = keys;
    this.#key = key;
    this.#prefix = prefix;
    this.#stored = stored;
    const isOwn = ({ path, keys: applied }: AppliedSource): boolean =>
      applied.some((each) => desired.has(each)) && (path === undefined || !location.isNeighbor(path));
    const listed = parseSources(stored ?? '', prefix).map((source) => {
      return { ...source, keys: source.keys.filter((each) => owned.has(each)) };
    });
    // Without a list, all recorded keys count as those of one directory.
    const sources = listed.some((source) => source.keys.length > 0) ? listed : [{ keys: [...owned] }];
    const ownKeys = new Set([...desired, ...sources.filter(isOwn).flatMap((source) => source.keys)]);
    this.#own = { path: location.path, keys: [...ownKeys].sort() };
    this.#others = sources.filter((source) => !isOwn(source));
    if (!desired.values().some((each) => owned.has(each)))
      for (const each of owned) this.foreignKeys.set(each, UNRELATED);
    for (const { path, keys: applied } of this.#others) {
      const why =
        path !== undefined && location.isNeighbor(path)
          ? `applied from another directory, ${formatDisplayKey(encodeUtf8(path))}`
          : UNRELATED;
      for (const each of applied) if (!ownKeys.has(each)) this.foreignKeys.set(each, why);
      if (why !== UNRELATED) for (const each of applied) this.neighborKeys.set(each, why);
    }
  }

  static async read(context: Context, name: string, prefix: ByteString, keys: SourceKeys): Promise<SourceList> {
    const [store, key] = [openStore(context), formatSourcesKey(name, prefix)];
    const lookup = await readIfPermitted(store, store.get([key]));
    return new SourceList(key, prefix, lookup?.entries[0]?.value, keys);
  }

  /**
   * Takes the `written` keys from the other directories, and writes only if the list has changed. Pruned keys stay until
   * the next run, because a canary may keep them.
   */
  async save(context: Context, written: ReadonlySet<ByteString>): Promise<void> {
    const others = this.#others.map((source) => ({ ...source, keys: source.keys.filter((key) => !written.has(key)) }));
    const sources = [this.#own, ...others].filter(({ keys }) => keys.length > 0);
    const value = formatSources(sources, this.#prefix);
    if (value === this.#stored) return;
    const store = openStore(context);
    await store.commit({ conditions: [], writes: [{ key: this.#key, value }] }).catch((error: unknown) => {
      if (!store.isPermissionDenied(error)) throw error;
      context.warn(`Warning: cannot record which directory the keys came from: ${error.message}`);
    });
  }
}
