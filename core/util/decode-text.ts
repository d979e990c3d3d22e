/**
 * Decodes configuration files, which Windows editors may save as UTF-16 or in a legacy code page. Supports UTF-8 and
 * UTF-16, with or without a byte order mark, but not code pages.
 */

const LINE_FEED = 0x0a;
const HASH = 0x23;

/**
 * Decodes a file that uses `#` comments. Throws an Error if there is invalid UTF-8 outside a comment; the caller adds
 * the file name. Invalid bytes inside a comment become U+FFFD.
 */
export function decodeText(bytes: Uint8Array): string {
  const text = decode(bytes);
  // Normalize CR-only line endings; otherwise a comment on the first line would swallow the whole file.
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

function decode(bytes: Uint8Array): string {
  const utf16 = detectUtf16(bytes);
  if (utf16 !== undefined) return new TextDecoder(utf16).decode(bytes);
  const strict = new TextDecoder('utf-8', { fatal: true });
  try {
    return strict.decode(bytes);
  } catch {
    assertUtf8OutsideComments(bytes, strict);
    return new TextDecoder('utf-8').decode(bytes);
  }
}

/** Detects UTF-16 by its byte-order mark or, without one, by the zero byte of each ASCII character. */
function detectUtf16(bytes: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  if (bytes.length < 2 || bytes.length % 2 === 1) return undefined;
  if (first !== 0 && second === 0) return 'utf-16le';
  return first === 0 && second !== 0 ? 'utf-16be' : undefined;
}

function assertUtf8OutsideComments(bytes: Uint8Array, strict: InstanceType<typeof TextDecoder>): void {
  for (let begin = 0, line = 1; begin < bytes.length; line++) {
    const feed = bytes.indexOf(LINE_FEED, begin);
    const end = feed < 0 ? bytes.length : feed;
    const comment = bytes.indexOf(HASH, begin);
    const content = bytes.subarray(begin, comment < 0 || comment > end ? end : comment);
    try {
      strict.decode(content);
    } catch {
      throw new Error(`line ${line} is not valid UTF-8: save the file as UTF-8`);
    }
    begin = end + 1;
  }
}
