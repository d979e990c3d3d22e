/**
 * Prints a response in the --write-out format, or reports that the command does not support that format. Each format is
 * implemented in its own file.
 */

import { tableLines } from '../../core/util/text-table.ts';
import { encode } from '../../core/wire/binary.ts';
import type { MessageType } from '../../core/wire/schema.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';
import { goJson } from './go-json.ts';

/** A response and its formatters. A format with no formatter is unsupported. */
export interface Answer<T extends object> {
  type: MessageType<T>;
  message: T;
  simple: () => void;
  fields?: () => string[];
  /** Set if etcdctl's JSON output differs from the message itself. */
  json?: () => string;
}

export function printAnswer<T extends object>(context: Context, answer: Answer<T>): void {
  const { format, hex } = context.globals;
  if (format === 'simple') answer.simple();
  else if (format === 'json') {
    const hexIds = hex && /\.Member(?:Add|Remove|Update|List|Promote)Response$/.test(answer.type.name);
    context.print(answer.json?.() ?? goJson(answer.type, answer.message, { hexIds }));
  } else if (format === 'fields' && answer.fields !== undefined) printLines(context, answer.fields());
  else if (format === 'protobuf') context.io.stdout.write(encode(answer.type, answer.message));
  else throw unsupported(format);
}

/** Tabular output, such as one row per endpoint. */
export interface Listing {
  head: readonly string[];
  rows: readonly (readonly string[])[];
  fields: () => string[];
  json: () => string;
  /** Replaces the default format of comma-separated rows. */
  simple?: () => void;
}

export function printListing(context: Context, listing: Listing): void {
  const { format } = context.globals;
  if (format === 'table') printLines(context, tableLines(listing.head, listing.rows));
  else if (format === 'json') context.print(listing.json());
  else if (format === 'fields') printLines(context, listing.fields());
  else if (format === 'protobuf') throw unsupported(format);
  else if (listing.simple !== undefined) listing.simple();
  else for (const row of listing.rows) context.print(row.join(', '));
}

export function unsupported(format: string): CommandError {
  return new CommandError(`${format} not supported as output format`, Exit.BAD_FEATURE);
}

export function printLines(context: Context, lines: readonly string[]): void {
  for (const line of lines) context.print(line);
}
