/** Keeps registrations across restarts of the agent: one file for each, replaced as a whole. */
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { replaceStateFile } from '../../../lib/host/replace-file.ts';

/** Shares the directory with the registrations. */
export const CATALOG_FILE = 'catalog.json';

const saved = z.object({
  /** The form of the request: Roster's own, or Consul's. */
  form: z.string(),
  body: z.unknown(),
  /** Ids of the checks with a TTL that were passing. */
  passing: z.array(z.string()),
  /**
   * The heartbeat deadlines are in the agent's state file, and `passing` is only for a downgrade. Version 0.2.0 drops
   * this field when it saves the registration.
   */
  hasDeadlines: z.boolean().optional(),
});
export type SavedRegistration = z.infer<typeof saved>;

/** A file, and what it contains; undefined if it cannot be read. */
export interface SavedFile {
  readonly file: string;
  readonly saved: SavedRegistration | undefined;
}

export class StateFolder {
  readonly path: string;

  constructor(folder: string) {
    this.path = folder;
  }

  /** Creates the folder if it is missing. Rejects if it cannot be used. */
  async load(): Promise<SavedFile[]> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const names = (await readdir(this.path)).filter((name) => name.endsWith('.json') && name !== CATALOG_FILE).sort();
    const files: SavedFile[] = [];
    // One at a time, because there may be more registrations than file descriptors.
    for (const name of names) {
      const file = join(this.path, name);
      try {
        files.push({ file, saved: saved.parse(JSON.parse(await readFile(file, 'utf8'))) });
      } catch {
        files.push({ file, saved: undefined });
      }
    }
    return files;
  }

  /** Resolves when the registration of the service is on disk. */
  async save(service: string, registration: SavedRegistration): Promise<void> {
    await replaceStateFile(this.pathOf(service), JSON.stringify(registration));
  }

  /** Renames a loaded file if an upgrade has changed the ID of its service. */
  async claim(file: string, service: string): Promise<void> {
    if (file !== this.pathOf(service)) await rename(file, this.pathOf(service));
  }

  async remove(service: string): Promise<void> {
    await rm(this.pathOf(service), { force: true });
  }

  /** Names of services can contain characters that file names cannot. */
  pathOf(service: string): string {
    return join(this.path, `${createHash('sha256').update(service).digest('hex').slice(0, 32)}.json`);
  }
}
