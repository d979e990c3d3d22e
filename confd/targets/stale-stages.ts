/** Removes staged files (target.ts) that a killed process left next to its targets. */
import { lstat, readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ignoreMissing } from '../../lib/files/file-operations.ts';

/** A staged file older than this cannot belong to a running check, so the process that wrote it was killed. */
export const STALE_STAGE_MS = 10 * 60_000;
const STAGE_NAME = /^\.(.+)\.[0-9a-f]{16}$/s;

interface Listing {
  readonly atMs: number;
  /** Staged file names, keyed by target name. */
  readonly stages: Promise<ReadonlyMap<string, readonly string[]>>;
}

/**
 * A directory may hold thousands of targets, so they share one listing. The listing is reused for {@link
 * STALE_STAGE_MS}, because a file created after the listing cannot become stale any sooner.
 */
export class StagedFileCleaner {
  readonly #listings = new Map<string, Listing>();

  async remove(dest: string, nowMs: number): Promise<void> {
    const directory = dirname(dest);
    for (const name of (await this.#getStagedFiles(directory, nowMs)).get(basename(dest)) ?? []) {
      const path = join(directory, name);
      const stat = await lstat(path).catch(ignoreMissing);
      if (stat?.isFile() && nowMs - stat.mtimeMs > STALE_STAGE_MS) await rm(path, { force: true });
    }
  }

  #getStagedFiles(directory: string, nowMs: number): Listing['stages'] {
    for (const [other, { atMs }] of this.#listings) {
      if (nowMs - atMs < STALE_STAGE_MS) break;
      this.#listings.delete(other);
    }
    const known = this.#listings.get(directory);
    if (known !== undefined) return known.stages;
    const stages = listStagedFiles(directory).catch((error: unknown) => {
      this.#listings.delete(directory);
      throw error;
    });
    this.#listings.set(directory, { atMs: nowMs, stages });
    return stages;
  }
}

async function listStagedFiles(directory: string): Listing['stages'] {
  const stages = new Map<string, string[]>();
  for (const name of (await readdir(directory).catch(ignoreMissing)) ?? []) {
    const [, target] = STAGE_NAME.exec(name) ?? [];
    if (target !== undefined) stages.set(target, [...(stages.get(target) ?? []), name]);
  }
  return stages;
}
