/** The last known keys of some prefixes, in a file: a program can start with them while the store is away. */
import { randomBytes } from 'node:crypto';
import { open, readFile, rename, rm } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';

const FORMAT = 1;
/** The values may be secrets. */
const FILE_MODE = 0o600;

/** The keys under one prefix. */
export interface Layer {
  readonly prefix: string;
  /** By key, without the prefix. */
  readonly values: Readonly<Record<string, string>>;
}

export interface Snapshot {
  readonly revision: number;
  readonly layers: readonly Layer[];
}

export class SnapshotFile {
  readonly path: string;
  #latest: Snapshot | undefined;
  #writing: Promise<void> | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Returns undefined if there is no file. Rejects if it cannot be used for these prefixes. */
  async read(prefixes: readonly string[]): Promise<Snapshot | undefined> {
    const text = await readFile(this.path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined;
      throw unusable(this.path, error.message);
    });
    if (text === undefined) return undefined;
    const snapshot = parsed(text);
    if (snapshot?.format !== FORMAT) throw unusable(this.path, 'unrecognized file format');
    const found = snapshot.layers.map(({ prefix }) => prefix);
    if (!isDeepStrictEqual(found, prefixes))
      throw unusable(this.path, `it was saved for different prefixes: ${found.join(', ')}`);
    return snapshot;
  }

  /** Replaces the file as a whole. If several wait, only the latest is written. */
  save(snapshot: Snapshot): Promise<void> {
    this.#latest = snapshot;
    this.#writing ??= this.#write().finally(() => {
      this.#writing = undefined;
    });
    return this.#writing;
  }

  async #write(): Promise<void> {
    while (this.#latest !== undefined) {
      const { revision, layers } = this.#latest;
      this.#latest = undefined;
      const temporary = `${this.path}.${randomBytes(4).toString('hex')}.tmp`;
      try {
        const file = await open(temporary, 'wx', FILE_MODE);
        try {
          await file.writeFile(`${JSON.stringify({ format: FORMAT, revision, layers }, null, 2)}\n`);
          // Otherwise the file could be empty after a power loss.
          await file.sync();
        } finally {
          await file.close();
        }
        await rename(temporary, this.path);
      } catch (error) {
        await rm(temporary, { force: true }).catch(() => {});
        const { message } = error as Error;
        throw otherError(GrpcStatus.FAILED_PRECONDITION, `cannot write the snapshot ${this.path}: ${message}`);
      }
    }
  }
}

function parsed(text: string): (Snapshot & { format: number }) | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function unusable(path: string, reason: string): Error {
  return otherError(GrpcStatus.FAILED_PRECONDITION, `cannot use the snapshot ${path}: ${reason}`);
}
