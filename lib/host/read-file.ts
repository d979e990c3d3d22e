import { readFileSync } from 'node:fs';

/** For a file that is only a hint, such as one in /proc. Returns '' if it is missing or unreadable. */
export function readFileOrEmpty(path: string, encoding: BufferEncoding = 'utf8'): string {
  try {
    return readFileSync(path, encoding);
  } catch {
    return '';
  }
}
