/** Parses a command's key range: KEY, KEY END, --prefix or --from-key. Shared by get, del and watch. */
import { prefixRange } from '../../client/kv/key.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { textToByteString, textToBytes } from '../../lib/text/byte-text.ts';
import { CommandError, Exit } from '../context/context.ts';

export interface RangeFlags {
  prefix?: boolean;
  fromKey?: boolean;
}

/** Returns the key range for a prefix given on the command line. */
export const toPrefixRange = (prefix: string): { key: ByteString; range_end: ByteString } =>
  prefixRange(textToBytes(prefix));

/** The `range_end` value for a range with no upper bound. */
const OPEN_END = '\0';

export function parseKeyRange(args: readonly string[], flags: RangeFlags): { key: string; range_end: string } {
  if (flags.prefix && flags.fromKey) {
    throw new CommandError(
      '`--prefix` and `--from-key` cannot be set at the same time, choose one',
      Exit.BAD_ARGUMENTS,
    );
  }
  if (args.length > 1 && (flags.prefix || flags.fromKey)) {
    throw new CommandError(
      'too many arguments, only accept one argument when `--prefix` or `--from-key` is set',
      Exit.BAD_ARGUMENTS,
    );
  }
  const key = args[0]!;
  if (flags.prefix) return toPrefixRange(key);
  if (flags.fromKey) return { key: key === '' ? '\0' : textToByteString(key), range_end: OPEN_END };
  return { key: textToByteString(key), range_end: textToByteString(args[1] ?? '') };
}
