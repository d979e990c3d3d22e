/** Decodes byte strings without Buffer, which core/util/bytes.ts requires but the web console lacks. */

/** One character (0 to 255) per byte. */
export type Latin1Bytes = string;

const lenientDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
const strictDecoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });

function decode(decoder: typeof strictDecoder, text: Latin1Bytes): string {
  if (!/[\x80-\xff]/.test(text)) return text;
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return decoder.decode(bytes);
}

/** Malformed sequences become U+FFFD. */
export const decodeLenient = (text: Latin1Bytes): string => decode(lenientDecoder, text);

/** Returns undefined if the bytes are not UTF-8. */
export function decodeStrict(text: Latin1Bytes): string | undefined {
  try {
    return decode(strictDecoder, text);
  } catch {
    return undefined;
  }
}
