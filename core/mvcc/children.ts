/**
 * Lists the immediate children of a prefix: keys with no additional delimiter, and groups of keys that share the next
 * path segment. After a group's first key, a single seek skips the rest, so the cost depends on the number of children
 * rather than the number of keys.
 */
import { assert } from '../util/assert.ts';
import { type ByteString, prefixEnd } from '../util/bytes.ts';
import type { KeyIndex } from './key-index.ts';
import type { Child, ChildrenLimits, ChildrenQuery, ChildrenSlice } from './kv-store.ts';
import type { ReadView } from './reader.ts';

/** See KvStore.children. */
export function readChildren(view: ReadView, query: ChildrenQuery, limits: ChildrenLimits): ChildrenSlice {
  assert(query.delimiter !== '', 'a delimiter must not be empty');
  return new ChildrenScan(view, query, limits).run();
}

class ChildrenScan {
  readonly #view: ReadView;
  readonly #query: ChildrenQuery;
  readonly #children: Child[] = [];
  readonly #childrenMax: number;
  #scanBudget: number;
  /** The key to resume from; undefined when the scan is complete. */
  #cursor: ByteString | undefined;

  constructor(view: ReadView, query: ChildrenQuery, limits: ChildrenLimits) {
    this.#view = view;
    this.#query = query;
    this.#childrenMax = limits.children;
    this.#scanBudget = limits.looks;
    this.#cursor = query.from;
  }

  run(): ChildrenSlice {
    while (this.#cursor !== undefined && this.#children.length < this.#childrenMax && this.#scanBudget > 0)
      this.#scan(this.#cursor);
    return { children: this.#children, next: this.#cursor };
  }

  /** Scans from `from` to the end of the next group, or until a limit is reached. */
  #scan(from: ByteString): void {
    const { space, current } = this.#view;
    const { to, revision } = this.#query;
    this.#cursor = undefined;
    if (revision === current) space.scanLive(from, to, (_key, entry) => this.#visit(entry));
    else space.scanLiveAndDeleted(from, to, (entry) => this.#visit(entry));
  }

  /** Returns false when the scan must stop here. */
  #visit(entry: KeyIndex): boolean {
    const { key } = entry;
    const { prefix, delimiter, revision } = this.#query;
    this.#scanBudget--;
    const at = entry.find(revision);
    if (at !== undefined) {
      const cut = key.indexOf(delimiter, prefix.length);
      if (cut >= 0) {
        this.#addGroup(key.slice(0, cut + delimiter.length));
        return false;
      }
      this.#children.push({ name: key, group: false, modRevision: at.main, keys: 1 });
    }
    if (this.#children.length < this.#childrenMax && this.#scanBudget > 0) return true;
    this.#cursor = `${key}\0`;
    return false;
  }

  #addGroup(name: ByteString): void {
    const { space, current } = this.#view;
    const { to, revision } = this.#query;
    const end = prefixEnd(name);
    const after = end === '\0' ? undefined : end;
    // Changes after the requested revision must be counted individually, so charge them to the budget.
    this.#scanBudget -= current - revision;
    const keys = this.#query.count ? space.knownCount(name, after, revision) : undefined;
    this.#children.push({ name, group: true, modRevision: undefined, keys });
    this.#cursor = after === undefined || (to !== undefined && after >= to) ? undefined : after;
  }
}
