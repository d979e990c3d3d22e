/** Builds put, get and del requests from arguments and flags. Used by those commands and by `txn` input lines. */
import type { Command } from 'commander';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { DeleteRangeRequest, PutRequest, RangeRequest, SortOrder, SortTarget } from '../../../core/wire/messages.ts';
import type { Decoded } from '../../../core/wire/schema.ts';
import { textToByteString, textToBytes } from '../../../lib/text/byte-text.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { parseKeyRange, type RangeFlags } from '../../input/key-range.ts';
import { createIntegerParser, parseLeaseId } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';

export interface PutFlags {
  lease: string;
  prevKv?: boolean;
  ignoreValue?: boolean;
  ignoreLease?: boolean;
}

export interface GetFlags extends RangeFlags {
  consistency: string;
  order: string;
  sortBy: string;
  limit: number;
  rev: number;
  keysOnly?: boolean;
  countOnly?: boolean;
  printValueOnly?: boolean;
  minCreateRev: number;
  maxCreateRev: number;
  minModRev: number;
  maxModRev: number;
}

export interface DelFlags extends RangeFlags {
  prevKv?: boolean;
  range?: boolean;
}

export function addPutFlags(command: Command): Command {
  return allowBinaryArgs(command)
    .usage('[options] <key> <value>, or <key> < file')
    .option('--lease <id>', 'lease ID (in hexadecimal) to attach to the key', '0')
    .option('--prev-kv', 'return the previous key-value pair before modification')
    .option('--ignore-value', 'updates the key using its current value')
    .option('--ignore-lease', 'updates the key using its current lease');
}

export const PUT_USAGE_MESSAGE = 'put command needs 1 argument and input from stdin or 2 arguments';

/** Leaves the value empty if it comes from standard input. */
export function buildPutRequest(args: readonly string[], flags: PutFlags): Decoded<typeof PutRequest> {
  if (args.length === 0 || args.length > 2 || (args.length === 2 && flags.ignoreValue)) {
    throw new CommandError(PUT_USAGE_MESSAGE, Exit.BAD_ARGUMENTS);
  }
  return {
    ...createDefaultMessage(PutRequest),
    key: textToByteString(args[0]!),
    value: textToBytes(args[1] ?? ''),
    lease: parseLeaseId(flags.lease, 'lease ID'),
    prev_kv: flags.prevKv === true,
    ignore_value: flags.ignoreValue === true,
    ignore_lease: flags.ignoreLease === true,
  };
}

export function addGetFlags(command: Command): Command {
  return allowBinaryArgs(command)
    .usage('[options] <key> [range_end]')
    .option('--consistency <l|s>', 'read consistency: l (linearizable) or s (serializable, which may be stale)', 'l')
    .option('--order <order>', 'order of results; ASCEND or DESCEND (ASCEND by default)', '')
    .option('--sort-by <target>', 'sort target; CREATE, KEY, MODIFY, VALUE, or VERSION', '')
    .option('--limit <n>', 'maximum number of results; 0 for no limit', createIntegerParser('limit'), 0)
    .option('--prefix', 'get keys with matching prefix')
    .option('--from-key', 'get keys that are greater than or equal to the given key using byte compare')
    .option('--rev <n>', 'revision to read at; 0 for the latest', createIntegerParser('rev'), 0)
    .option('--keys-only', 'return keys without their values')
    .option('--count-only', 'get only the count (with -w fields)')
    .option('--print-value-only', 'only write values when using the "simple" output format')
    .option('--min-create-rev <n>', 'omit keys created before this revision', createIntegerParser('min-create-rev'), 0)
    .option(
      '--max-create-rev <n>',
      'omit keys created after this revision; 0 for no limit',
      createIntegerParser('max-create-rev'),
      0,
    )
    .option('--min-mod-rev <n>', 'omit keys last modified before this revision', createIntegerParser('min-mod-rev'), 0)
    .option(
      '--max-mod-rev <n>',
      'omit keys last modified after this revision; 0 for no limit',
      createIntegerParser('max-mod-rev'),
      0,
    );
}

export function buildRangeRequest(args: readonly string[], flags: GetFlags): Decoded<typeof RangeRequest> {
  const usage = 'get command needs one argument as key and an optional argument as range_end';
  if (args.length === 0 || args.length > 2) throw new CommandError(usage, Exit.BAD_ARGUMENTS);
  if (flags.keysOnly && flags.countOnly) {
    throw new CommandError(
      '`--keys-only` and `--count-only` cannot be set at the same time, choose one',
      Exit.BAD_ARGUMENTS,
    );
  }
  return {
    ...createDefaultMessage(RangeRequest),
    ...parseKeyRange(args, flags),
    serializable: isSerializable(flags.consistency),
    limit: flags.limit,
    revision: flags.rev,
    sort_order: parseEnumFlag(SortOrder.values, 'sort order', flags.order, SortOrder.values.NONE),
    sort_target: parseEnumFlag(SORT_TARGETS, 'sort target', flags.sortBy, SortTarget.values.KEY),
    keys_only: flags.keysOnly === true,
    count_only: flags.countOnly === true,
    min_create_revision: flags.minCreateRev,
    max_create_revision: flags.maxCreateRev,
    min_mod_revision: flags.minModRev,
    max_mod_revision: flags.maxModRev,
  };
}

export function addDelFlags(command: Command): Command {
  return allowBinaryArgs(command)
    .usage('[options] <key> [range_end]')
    .option('--prefix', 'delete keys with matching prefix')
    .option('--prev-kv', 'return deleted key-value pairs')
    .option('--from-key', 'delete keys that are greater than or equal to the given key using byte compare')
    .option('--range', 'delete a key range immediately, skipping the warning and two-second delay');
}

export function buildDeleteRequest(args: readonly string[], flags: DelFlags): Decoded<typeof DeleteRangeRequest> {
  const usage = 'del command needs one argument as key and an optional argument as range_end';
  if (args.length === 0 || args.length > 2) throw new CommandError(usage, Exit.BAD_ARGUMENTS);
  return { ...createDefaultMessage(DeleteRangeRequest), ...parseKeyRange(args, flags), prev_kv: flags.prevKv === true };
}

const SORT_TARGETS = {
  CREATE: SortTarget.values.CREATE,
  KEY: SortTarget.values.KEY,
  MODIFY: SortTarget.values.MOD,
  VALUE: SortTarget.values.VALUE,
  VERSION: SortTarget.values.VERSION,
};

function parseEnumFlag(
  values: Readonly<Record<string, number>>,
  label: string,
  text: string,
  fallback: number,
): number {
  const name = text.toUpperCase();
  if (name === '') return fallback;
  if (name === 'NONE' || !Object.hasOwn(values, name)) throw new CommandError(`bad ${label} ${text}`, Exit.BAD_FEATURE);
  return values[name]!;
}

/** Returns whether `--consistency` selects a serializable read. */
export function isSerializable(consistency: string): boolean {
  if (consistency === 's') return true;
  if (consistency === 'l') return false;
  throw new CommandError(`unknown consistency flag "${consistency}"`, Exit.BAD_FEATURE);
}
