import { readFileSync } from 'node:fs';

/** Best-effort read, for example of a file in /proc. Returns '' if the file is missing or unreadable. */
export function readFileOrEmpty(path: string, encoding: BufferEncoding = 'utf8'): string {
  try {
    return readFileSync(path, encoding);
  } catch {
    return '';
  }
}
