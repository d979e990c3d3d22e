/** Persists which containers were running, so that the next agent notices those that have crashed in the meantime. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import type { ContainerRun, RunStorage } from '../../sources/docker/run-history.ts';

export const RUNS_FILE = 'container-runs';
/** Many containers can start at once. */
const SAVE_DELAY_MS = 200;

const runSchema = z.object({
  name: z.string(),
  startedMs: z.number(),
  isAutoRemoved: z.boolean(),
  hasRoutes: z.boolean(),
  hasCrashed: z.boolean().optional(),
  services: z.array(z.object({ name: z.string(), id: z.string(), ip: z.string(), port: z.number() })),
});

export class SavedRuns implements RunStorage {
  readonly saved: RunStorage['saved'];
  readonly #stateDir: string;
  readonly #log: Logger;
  #unsaved: ReadonlyMap<string, ContainerRun> | undefined;

  constructor(stateDir: string, log: Logger) {
    this.#stateDir = stateDir;
    this.#log = log;
    const text = readFileOrEmpty(join(stateDir, RUNS_FILE));
    this.saved = z.record(z.string(), runSchema).safeParse(parseObjectOrEmpty(text)).data ?? {};
  }

  save(runs: ReadonlyMap<string, ContainerRun>): void {
    if (this.#unsaved === undefined) setTimeout(() => this.flush(), SAVE_DELAY_MS).unref();
    this.#unsaved = runs;
  }

  flush(): void {
    const runs = this.#unsaved;
    this.#unsaved = undefined;
    if (runs === undefined) return;
    try {
      mkdirSync(this.#stateDir, { recursive: true, mode: 0o700 });
      replaceFileSync(join(this.#stateDir, RUNS_FILE), JSON.stringify(Object.fromEntries(runs)));
    } catch (error) {
      this.#log.warn({ reason: toErrorMessage(error) }, 'cannot save the running containers in --state-dir');
    }
  }
}
