/**
 * Caches the last known keys under a set of prefixes in a file, so that an application can start while the store is
 * unreachable.
 */
import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { tryParseJson } from '../../model/json.ts';

const FORMAT_VERSION = 1;

/** The keys under one prefix. */
export interface Layer {
  readonly prefix: string;
  /** Indexed by key, relative to the prefix. */
  readonly values: Readonly<Record<string, string>>;
}

export interface Snapshot {
  readonly revision: number;
  readonly layers: readonly Layer[];
  /** Outage protection state, for service snapshots. */
  readonly catalog?: unknown;
}

export class SnapshotCacheFile {
  readonly path: string;
  #latestSnapshot: Snapshot | undefined;
  #pendingWrite: Promise<void> | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Returns undefined if there is no file. Rejects if it cannot be used for these prefixes. */
  async read(prefixes: readonly string[]): Promise<Snapshot | undefined> {
    const text = await readFile(this.path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined;
      throw unusableSnapshotError(this.path, error.message);
    });
    if (text === undefined) return undefined;
    const snapshot = tryParseJson(text) as (Snapshot & { format: number }) | undefined;
    if (snapshot?.format !== FORMAT_VERSION) throw unusableSnapshotError(this.path, 'unrecognized file format');
    const found = snapshot.layers.map(({ prefix }) => prefix);
    if (!isDeepStrictEqual(found, prefixes))
      throw unusableSnapshotError(this.path, `it was saved for different prefixes: ${found.join(', ')}`);
    return snapshot;
  }

  /** Replaces the whole file. If several saves are pending, only the latest is written. */
  save(snapshot: Snapshot): Promise<void> {
    this.#latestSnapshot = snapshot;
    this.#pendingWrite ??= this.#write();
    return this.#pendingWrite;
  }

  async #write(): Promise<void> {
    while (this.#latestSnapshot !== undefined) {
      const { revision, layers, catalog } = this.#latestSnapshot;
      this.#latestSnapshot = undefined;
      try {
        await replaceFile(
          this.path,
          `${JSON.stringify({ format: FORMAT_VERSION, revision, layers, catalog }, null, 2)}\n`,
        );
      } catch (error) {
        this.#pendingWrite = undefined;
        const { message } = error as Error;
        throw otherError(GrpcStatus.FAILED_PRECONDITION, `cannot write the snapshot ${this.path}: ${message}`);
      }
    }
    // Cleared synchronously: a later callback could miss a snapshot that arrives in between.
    this.#pendingWrite = undefined;
  }
}

function unusableSnapshotError(path: string, reason: string): Error {
  return otherError(GrpcStatus.FAILED_PRECONDITION, `cannot use the snapshot ${path}: ${reason}`);
}
