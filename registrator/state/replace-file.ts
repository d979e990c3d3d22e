import { open, rename } from 'node:fs/promises';

/** Replaces a file in the state directory atomically. Calls for the same path must not overlap. */
export async function replaceFile(path: string, text: string): Promise<void> {
  const file = await open(`${path}.part`, 'w', 0o600);
  try {
    await file.writeFile(text);
    await file.datasync();
  } finally {
    await file.close();
  }
  await rename(`${path}.part`, path);
}
