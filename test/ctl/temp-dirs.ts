import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll } from 'vitest';

/**
 * Returns a function that creates a temporary directory containing the given files. The directories are removed after
 * all tests have run.
 */
export function createTempDirFactory(): (files?: Record<string, string | Uint8Array>) => Promise<string> {
  const created: string[] = [];
  afterAll(async () => {
    for (const dir of created) await rm(dir, { recursive: true, force: true });
  });
  return async (files = {}) => {
    const dir = await mkdtemp(join(tmpdir(), 'rosterctl-folder-'));
    created.push(dir);
    await writeFiles(dir, files);
    return dir;
  };
}

export async function writeFiles(dir: string, files: Record<string, string | Uint8Array>): Promise<void> {
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(dir, name)), { recursive: true });
    await writeFile(join(dir, name), content);
  }
}
