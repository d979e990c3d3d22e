/** Persists registrations across agent restarts. Each registration has its own file, which is replaced atomically. */
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';

/** Stored in the same directory as the registrations. */
export const CATALOG_FILE = 'catalog.json';

const savedRegistrationSchema = z.object({
  /** The request format: Roster's or Consul's. */
  form: z.string(),
  body: z.unknown(),
  isProtected: z.boolean().optional(),
  isRecovered: z.boolean().optional(),
  /** Set if the registration ends when the host reboots. */
  bootId: z.string().optional(),
  /** IDs of the TTL checks that were passing. */
  passing: z.array(z.string()),
  /** True if the heartbeat deadlines are in the agent's state file. Otherwise, `passing` checks get a full TTL. */
  hasDeadlines: z.boolean().optional(),
});
export type SavedRegistration = z.infer<typeof savedRegistrationSchema>;

/** A file and its contents. `saved` is undefined if the file is unreadable. */
export interface SavedFile {
  readonly file: string;
  readonly saved: SavedRegistration | undefined;
}

export class StateDirectory {
  readonly path: string;

  constructor(directory: string) {
    this.path = directory;
  }

  /** Creates the directory if it is missing. Rejects if the directory is unusable. */
  async load(): Promise<SavedFile[]> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const names = (await readdir(this.path)).filter((name) => name.endsWith('.json') && name !== CATALOG_FILE).sort();
    const files: SavedFile[] = [];
    // One at a time, because there may be more registrations than file descriptors.
    for (const name of names) {
      const file = join(this.path, name);
      try {
        files.push({ file, saved: savedRegistrationSchema.parse(JSON.parse(await readFile(file, 'utf8'))) });
      } catch {
        files.push({ file, saved: undefined });
      }
    }
    return files;
  }

  /** Resolves once the registration is on disk. */
  async save(service: string, registration: SavedRegistration): Promise<void> {
    await replaceStateFile(this.resolvePath(service), JSON.stringify(registration));
  }

  /** Renames a loaded file if an upgrade has changed the ID of its service. */
  async renameToService(file: string, service: string): Promise<void> {
    if (file !== this.resolvePath(service)) await rename(file, this.resolvePath(service));
  }

  async remove(service: string): Promise<void> {
    await this.removeFile(this.resolvePath(service));
  }

  async removeFile(file: string): Promise<void> {
    await rm(file, { force: true });
  }

  /** Hashes the service name, which can contain characters that are invalid in file names. */
  resolvePath(service: string): string {
    return join(this.path, `${createHash('sha256').update(service).digest('hex').slice(0, 32)}.json`);
  }
}
