/**
 * Merges several key sources. If several define the same key, the last one wins. Each source keeps its own tree, so a
 * shadowed value reappears when the overriding key is deleted.
 */
import type { HoldStatus } from '../../../client/catalog/report.ts';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import type { ChangeListener, KeyRequest, KeySource, RewriteListener } from '../key-source.ts';
import { KeyTree, type TreeChange } from '../key-tree.ts';

export class MergedKeySource implements KeySource {
  readonly tree = new KeyTree();
  readonly watching: boolean;
  readonly #sources: readonly KeySource[];
  readonly #listeners = new Set<ChangeListener>();
  readonly #rewriteListeners = new Set<RewriteListener>();

  /** Requires at least one source. Either all sources watch or none does. */
  constructor(sources: readonly KeySource[]) {
    this.#sources = sources;
    this.watching = sources[0]!.watching;
    for (const source of sources) source.onChange((changes) => this.#merge(changes));
  }

  get freshness(): Freshness | undefined {
    const all = this.#sources.flatMap(({ freshness }) => freshness ?? []);
    return all.find(({ state }) => state === 'stale') ?? all[0];
  }

  get retainedKeys(): number {
    return this.#sources.reduce((sum, { retainedKeys }) => sum + retainedKeys, 0);
  }

  get holds(): HoldStatus[] {
    return this.#sources.flatMap(({ holds }) => holds ?? []);
  }

  get trouble(): string | undefined {
    return this.#sources.find((source) => source.trouble !== undefined)?.trouble;
  }

  get releases(): KeySource['releases'] {
    return this.#sources.find((source) => source.releases !== undefined)?.releases;
  }

  get deletedPrefixes(): KeySource['deletedPrefixes'] {
    return this.#sources.find((source) => source.deletedPrefixes !== undefined)?.deletedPrefixes;
  }

  onChange(listener: ChangeListener): void {
    this.#listeners.add(listener);
  }

  onRewrite(listener: RewriteListener): void {
    this.#rewriteListeners.add(listener);
    for (const source of this.#sources) source.onRewrite?.(listener);
  }

  withStoredKeys(stored: KeyTree): KeyTree {
    const merged = new KeyTree();
    for (const source of this.#sources) {
      const tree = source.withStoredKeys?.(stored) ?? source.tree;
      for (const key of tree.keysUnder('')) merged.set(key, tree.node(key)!.value!);
    }
    return merged;
  }

  setScopes(scopes: Iterable<string>, singleKeys?: readonly string[]): void {
    const all = [...scopes];
    for (const source of this.#sources) source.setScopes(all, singleKeys);
  }

  async findRefusal(request: KeyRequest, signal: AbortSignal): Promise<Error | undefined> {
    const refusals = await Promise.all(this.#sources.map(async (source) => source.findRefusal?.(request, signal)));
    return refusals.find((refusal) => refusal !== undefined);
  }

  async load(path: string, signal: AbortSignal): Promise<void> {
    await Promise.all(this.#sources.map((source) => source.load(path, signal)));
  }

  dropUnrequested(): void {
    for (const source of this.#sources) source.dropUnrequested?.();
  }

  async refresh(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#sources.map((source) => source.refresh(signal)));
  }

  /**
   * Returns the highest revision among the sources, which is the store's revision when a store is merged with files or
   * environment variables. Returns undefined until all sources are loaded.
   */
  revisionOf(scopes: readonly string[]): number | undefined {
    let highest = 0;
    for (const source of this.#sources) {
      const revision = source.revisionOf(scopes);
      if (revision === undefined) return undefined;
      highest = Math.max(highest, revision);
    }
    return highest;
  }

  async snapshot<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    use: (tree: KeyTree, revision: number) => T,
  ): Promise<T> {
    for (;;) {
      signal.throwIfAborted();
      const pending = this.#sources.find((source) => source.revisionOf(scopes) === undefined) ?? this.#sources[0]!;
      const used = await pending.snapshot(scopes, signal, () => {
        const revision = this.revisionOf(scopes);
        return revision === undefined ? undefined : { result: use(this.tree, revision) };
      });
      if (used !== undefined) return used.result;
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#sources.map((source) => source.close()));
  }

  #merge(changes: readonly TreeChange[]): void {
    const merged: TreeChange[] = [];
    const shadowed: string[] = [];
    for (const { key } of changes) {
      const node = this.#sources.findLast((source) => source.tree.node(key)?.value !== undefined)?.tree.node(key);
      const change = node?.value === undefined ? this.tree.delete(key) : this.tree.set(key, node.value, node.isHeld);
      if (change === undefined) shadowed.push(key);
      else merged.push(change);
    }
    if (shadowed.length > 0) for (const listener of this.#rewriteListeners) listener(shadowed);
    if (merged.length === 0) return;
    const revision = this.revisionOf([]) ?? 0;
    for (const listener of this.#listeners) listener(merged, revision);
  }
}
