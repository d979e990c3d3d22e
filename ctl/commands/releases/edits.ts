/** Parses the option edits for `config publish`: NAME=VALUE, --delete NAME, or names to copy with --from. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { type Edits, getCurrentValues } from '../../../model/releases/plan.ts';
import { decodeValues } from '../../../model/releases/values.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { rethrowForUser } from './errors.ts';
import { type ConfigRef, openReader, parseConfigRef, requireRelease } from './releases.ts';

export interface EditFlags {
  delete: string[];
  from?: string;
}

/** Returns the edits requested on the command line, mapping each key to its new value, or to undefined for a delete. */
export async function readEdits(
  context: Context,
  prefix: ByteString,
  args: readonly string[],
  { delete: deleted, from }: EditFlags,
): Promise<Edits> {
  const values = new Map<ByteString, ByteString | undefined>();
  const add = (option: string, value: ByteString | undefined) => {
    const key = prefix + textToByteString(option);
    if (option === '') throw new CommandError('option names must not be empty', Exit.BAD_ARGUMENTS);
    if (option.startsWith('/')) {
      throw new CommandError(
        `${option}: option names must be relative to ${formatDisplayKey(prefix)}`,
        Exit.BAD_ARGUMENTS,
      );
    }
    if (values.has(key)) throw new CommandError(`${option} is specified more than once`, Exit.BAD_ARGUMENTS);
    values.set(key, value);
  };
  for (const option of deleted) add(option, undefined);
  if (from !== undefined) {
    for (const [option, value] of await copyOptions(context, parseConfigRef(from), args)) add(option, value);
    return values;
  }
  for (const argument of args) {
    const at = argument.indexOf('=');
    if (at < 0) throw new CommandError(`${argument}: expected NAME=VALUE`, Exit.BAD_ARGUMENTS);
    add(argument.slice(0, at), textToByteString(argument.slice(at + 1)));
  }
  return values;
}

/** Reads the named options from another configuration. Every name must match at least one option. */
async function copyOptions(
  context: Context,
  source: ConfigRef,
  names: readonly string[],
): Promise<ReadonlyMap<string, ByteString>> {
  if (names.length === 0) {
    throw new CommandError("--from requires the names of the options to copy, such as 'db/*'", Exit.BAD_ARGUMENTS);
  }
  const { prefix, release } = source;
  const values =
    release === undefined
      ? getCurrentValues({ entries: await openReader(context).readEntries(prefix).catch(rethrowForUser) })
      : decodeValues((await requireRelease(context, prefix, release)).record, prefix);
  const options = Array.from(values, ([key, value]) => [key.slice(prefix.length), value] as const);
  const found = new Map<string, ByteString>();
  for (const name of names) {
    const pattern = textToByteString(name);
    const matches = options.filter(([option]) =>
      pattern.endsWith('*') ? option.startsWith(pattern.slice(0, -1)) : option === pattern,
    );
    if (matches.length === 0) {
      throw new CommandError(
        `${formatDisplayKey(prefix)} has no option matching ${formatDisplayKey(pattern)}`,
        Exit.INVALID_INPUT,
      );
    }
    for (const [option, value] of matches) found.set(byteStringToText(option), value);
  }
  return found;
}
