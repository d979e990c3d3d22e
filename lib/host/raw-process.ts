/**
 * The bytes of the command line and of the environment. Node.js decodes both as UTF-8 before the program starts, with
 * U+FFFD in place of every other byte. Linux keeps the originals.
 */
import { readFileOrEmpty } from './read-file.ts';

/** What Node.js puts in place of bytes that are not UTF-8. A user can also have typed it. */
export const REPLACEMENT = '\ufffd';

/** The bytes of `args`, the last arguments of this process; undefined if the system does not tell. */
export function argumentBytes(args: readonly string[]): Buffer[] | undefined {
  // The program, its own options and the script come first.
  const words = wordsOf('/proc/self/cmdline').slice(-args.length);
  const known = words.length === args.length && words.every((word, i) => word.toString() === args[i]);
  return known ? words : undefined;
}

/** The bytes of a variable, whose value Node.js has decoded as `value`; undefined if the system does not tell. */
export function variableBytes(name: string, value: string): Buffer | undefined {
  const start = Buffer.from(`${name}=`);
  const word = wordsOf('/proc/self/environ').find((one) => one.subarray(0, start.length).equals(start));
  const bytes = word?.subarray(start.length);
  return bytes?.toString() === value ? bytes : undefined;
}

function wordsOf(path: string): Buffer[] {
  // Each word ends with a zero byte.
  return readFileOrEmpty(path, 'latin1')
    .split('\0')
    .slice(0, -1)
    .map((word) => Buffer.from(word, 'latin1'));
}
