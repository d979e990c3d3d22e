/** Decodes the files that users write: UTF-8, or UTF-16 with a byte order mark, which Windows tools produce. */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/** Ignores replacement characters at the start of a chunk, which may begin in the middle of a valid character. */
const REPLACED_BYTE = /(?<=[^\ufffd])\ufffd/;

/** Decodes one file, chunk by chunk. Errors name the line; the caller adds the file name. */
export class FileDecoder {
  #decoder: InstanceType<typeof TextDecoder> | undefined;

  /** `stream` means that more chunks follow, and `firstLine` is the line on which this chunk starts. */
  decode(bytes: Uint8Array, { stream = false, firstLine = 1 } = {}): string {
    this.#decoder ??= new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true });
    const createError = (text: string, pattern: RegExp, problem: string): Error => {
      const line = firstLine + text.slice(0, Math.max(text.search(pattern), 0)).split('\n').length - 1;
      return new Error(`line ${line} ${problem}: save the file as UTF-8`);
    };
    let text: string;
    try {
      text = this.#decoder.decode(bytes, { stream });
    } catch {
      const { encoding } = this.#decoder;
      const lossy = new TextDecoder(encoding).decode(bytes, { stream });
      throw createError(lossy, REPLACED_BYTE, `is not valid ${encoding.toUpperCase()}`);
    }
    if (text.includes('\0'))
      throw createError(text, /\0/, 'contains a NUL byte, as in UTF-16 without a byte order mark');
    return text;
  }
}

/** Decodes a whole file. See {@link FileDecoder}. */
export function decodeText(bytes: Uint8Array): string {
  const text = new FileDecoder().decode(bytes);
  // Normalize CR-only line endings; otherwise a comment on the first line would swallow the whole file.
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}
