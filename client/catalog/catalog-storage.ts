/** Persists a reader's catalog to disk without slowing the reader down. */
import { mkdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { replaceFile } from '../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import {
  parseSavedCatalog,
  type SavedCatalog,
  type StreamedCatalog,
  serializeSavedCatalog,
} from '../../model/holds/saved-catalog.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';

const SAVE_INTERVAL_MS_MIN = 1_000;
/** Large catalogs are saved less often, so that saving takes at most this fraction of the time. */
const SAVE_TIME_FRACTION = 0.05;

export interface CatalogStorage {
  /** Resolves with undefined if nothing has been saved. */
  load(): Promise<unknown>;
  save(catalog: StreamedCatalog): Promise<void>;
}

export function createCatalogFileStorage(path: string): CatalogStorage {
  return {
    async load() {
      try {
        return JSON.parse(await readFile(path, 'utf8')) as unknown;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
        throw new Error(
          `${path}: ${error instanceof SyntaxError ? 'the file is not valid JSON' : toErrorMessage(error)}`,
        );
      }
    },
    async save(catalog) {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await replaceFile(path, serializeSavedCatalog(catalog));
    },
  };
}

/** Never rejects. Without its saved catalog, a reader only loses its pre-restart state. */
export async function loadCatalog(storage: CatalogStorage, log: Logger): Promise<SavedCatalog | undefined> {
  const found = await storage.load().then(
    (json) => (json === undefined ? undefined : parseSavedCatalog(json)),
    (error: unknown) => new InvalidRecord(toErrorMessage(error)),
  );
  if (!(found instanceof InvalidRecord)) return found;
  log.warn({ reason: found.reason }, 'cannot read the saved service catalog; starting without it');
  return undefined;
}

export class CatalogSaver {
  readonly #storage: CatalogStorage;
  readonly #getCatalog: () => StreamedCatalog;
  readonly #log: Logger;
  readonly #saveTask = new ScheduledTask(() => this.#saveIfDue(), { unref: true });
  #nextSaveMs = 0;
  #hasChanged = false;
  #hasFailed = false;

  constructor(storage: CatalogStorage, read: () => StreamedCatalog, log: Logger) {
    this.#storage = storage;
    this.#getCatalog = read;
    this.#log = log;
  }

  markChanged(): void {
    this.#hasChanged = true;
    this.#saveTask.runIn(this.#nextSaveMs - performance.now());
  }

  /** Performs a final save, which also records the latest confirmation time. */
  async close(): Promise<void> {
    if (this.#saveTask.isClosed) return;
    await this.#saveTask.close();
    if (this.#hasChanged) await this.#save();
  }

  /** Rechecks the due time, because a change made during a save is scheduled before that save updates it. */
  async #saveIfDue(): Promise<void> {
    if (performance.now() < this.#nextSaveMs) this.markChanged();
    else await this.#save();
  }

  async #save(): Promise<void> {
    const startMs = performance.now();
    try {
      await this.#storage.save(this.#getCatalog());
      this.#hasFailed = false;
    } catch (error) {
      const message = 'cannot save the service catalog, so a restart during an outage will lose it; check --state-dir';
      if (!this.#hasFailed) this.#log.warn({ reason: toErrorMessage(error) }, message);
      this.#hasFailed = true;
    }
    this.#nextSaveMs = startMs + Math.max(SAVE_INTERVAL_MS_MIN, (performance.now() - startMs) / SAVE_TIME_FRACTION);
  }
}
