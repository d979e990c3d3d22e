/**
 * Finds the readers affected by a changed key, based on what each one read during its last render. The cost depends on
 * the key's depth, not on the number of readers.
 */
import type { TreeChange } from './key-tree.ts';
import type { GlobRead, RenderReads } from './reader.ts';

interface GlobEntry<T> {
  read: GlobRead;
  readers: Set<T>;
}

function addReader<T>(index: Map<string, Set<T>>, path: string, reader: T): void {
  const readers = index.get(path);
  if (readers === undefined) index.set(path, new Set([reader]));
  else readers.add(reader);
}

function removeReader<T>(index: Map<string, Set<T>>, path: string, reader: T): void {
  const readers = index.get(path);
  if (readers?.delete(reader) && readers.size === 0) index.delete(path);
}

export class DependencyIndex<T> {
  readonly #reads = new Map<T, RenderReads>();
  readonly #keys = new Map<string, Set<T>>();
  readonly #readersByDirectory = new Map<string, Set<T>>();
  /** Readers by directory and glob. */
  readonly #globs = new Map<string, Map<string, GlobEntry<T>>>();

  /** Replaces the recorded reads of `reader`. */
  set(reader: T, reads: RenderReads): void {
    this.delete(reader);
    this.#reads.set(reader, reads);
    for (const key of reads.keys) addReader(this.#keys, key, reader);
    for (const path of reads.names) addReader(this.#readersByDirectory, path, reader);
    for (const [id, read] of reads.globs) {
      const globs = this.#globs.get(read.directory) ?? new Map<string, GlobEntry<T>>();
      this.#globs.set(read.directory, globs);
      const entry = globs.get(id);
      if (entry === undefined) globs.set(id, { read, readers: new Set([reader]) });
      else entry.readers.add(reader);
    }
  }

  /** Returns the reads from the reader's last render. */
  get(reader: T): RenderReads | undefined {
    return this.#reads.get(reader);
  }

  delete(reader: T): void {
    const reads = this.#reads.get(reader);
    if (reads === undefined) return;
    this.#reads.delete(reader);
    for (const key of reads.keys) removeReader(this.#keys, key, reader);
    for (const path of reads.names) removeReader(this.#readersByDirectory, path, reader);
    for (const [id, read] of reads.globs) {
      const globs = this.#globs.get(read.directory);
      const entry = globs?.get(id);
      if (globs === undefined || entry === undefined) continue;
      entry.readers.delete(reader);
      if (entry.readers.size === 0) globs.delete(id);
      if (globs.size === 0) this.#globs.delete(read.directory);
    }
  }

  /** Adds every reader affected by `change` to `found`. */
  collectAffectedReaders(change: TreeChange, found: Set<T>): void {
    // The first list reports every key, before anything has been rendered.
    if (this.#reads.size === 0) return;
    for (const reader of this.#keys.get(change.key) ?? []) found.add(reader);
    for (const path of change.names) for (const reader of this.#readersByDirectory.get(path) ?? []) found.add(reader);
    let at = change.key.lastIndexOf('/');
    for (; at >= 0; at = at === 0 ? -1 : change.key.lastIndexOf('/', at - 1)) {
      for (const { read, readers } of this.#globs.get(change.key.slice(0, at))?.values() ?? []) {
        if (!read.glob.match(change.key.slice(read.prefix.length))) continue;
        for (const reader of readers) found.add(reader);
      }
    }
  }
}
