/**
 * Raw bytes of the command line and environment. Node.js decodes both as UTF-8 at startup and replaces invalid bytes
 * with U+FFFD. Linux keeps the originals.
 */
import { readFileOrEmpty } from '../files/read-file.ts';

/** The character that Node.js substitutes for invalid UTF-8. A user may also have typed it literally. */
export const REPLACEMENT_CHARACTER = '\ufffd';

/** Returns the raw bytes of `args`, this process's trailing arguments, or undefined if they are unavailable. */
export function readArgumentBytes(args: readonly string[]): Buffer[] | undefined {
  // The executable, its options and the script come first.
  const words = readNulSeparated('/proc/self/cmdline').slice(-args.length);
  const matches = words.length === args.length && words.every((word, i) => word.toString() === args[i]);
  return matches ? words : undefined;
}

/**
 * Returns the raw bytes of the environment variable that Node.js decoded as `value`, or undefined if they are
 * unavailable.
 */
export function readEnvBytes(name: string, value: string): Buffer | undefined {
  const start = Buffer.from(`${name}=`);
  const word = readNulSeparated('/proc/self/environ').find((entry) => entry.subarray(0, start.length).equals(start));
  const bytes = word?.subarray(start.length);
  return bytes?.toString() === value ? bytes : undefined;
}

function readNulSeparated(path: string): Buffer[] {
  // Each entry is NUL-terminated.
  return readFileOrEmpty(path, 'latin1')
    .split('\0')
    .slice(0, -1)
    .map((word) => Buffer.from(word, 'latin1'));
}
