/** Replaces files atomically, so that even a power loss leaves the old or the new content. */
import { randomBytes } from 'node:crypto';
import { renameSync, writeFileSync } from 'node:fs';
import { type FileHandle, mkdir, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';

export interface ReplaceOptions {
  /**
   * No other process writes the file, so the temporary file has a fixed name and crashes cannot leave multiple copies
   * behind.
   */
  readonly isSoleWriter?: boolean;
  /** Runs before the new file becomes visible, for example to change its owner. */
  prepare?(file: FileHandle): Promise<void>;
}

/** Only the owner can read the new file. */
export async function replaceFile(
  path: string,
  text: string | Iterable<string>,
  options: ReplaceOptions = {},
): Promise<void> {
  const temporary = options.isSoleWriter ? `${path}.part` : `${path}.${randomBytes(4).toString('hex')}.tmp`;
  try {
    const file = await open(temporary, options.isSoleWriter ? 'w' : 'wx', 0o600);
    try {
      // Each call continues where the previous one ended.
      for (const chunk of typeof text === 'string' ? [text] : text) await file.writeFile(chunk);
      await options.prepare?.(file);
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {});
    throw error;
  }
}

/** Also creates the state directory. Calls for the same path must not overlap. */
export async function replaceStateFile(path: string, text: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await replaceFile(path, text, { isSoleWriter: true });
}

/** For a small file that only this process writes. Without `mode`, the umask determines its permissions. */
export function replaceFileSync(path: string, text: string, mode?: number): void {
  writeFileSync(`${path}.tmp`, text, { mode, flush: true });
  renameSync(`${path}.tmp`, path);
}
