/**
 * Prints a response in the --write-out format, or reports that the command does not support that format. Each format is
 * implemented in its own file.
 */

import { formatTableLines } from '../../core/util/text-table.ts';
import { encode } from '../../core/wire/binary.ts';
import type { MessageType } from '../../core/wire/schema.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';
import { toGoJson } from './go-json.ts';

/** A response and its formatters. A format with no formatter is unsupported. */
export interface PrintableResponse<T extends object> {
  type: MessageType<T>;
  message: T;
  simple: () => void;
  fields?: () => string[];
  /** Set if etcdctl's JSON output differs from the message itself. */
  json?: () => string;
}

export function printResponse<T extends object>(context: Context, response: PrintableResponse<T>): void {
  const { format, hex } = context.globals;
  if (format === 'simple') response.simple();
  else if (format === 'json') {
    const hexIds = hex && /\.Member(?:Add|Remove|Update|List|Promote)Response$/.test(response.type.name);
    context.print(response.json?.() ?? toGoJson(response.type, response.message, { hexIds }));
  } else if (format === 'fields' && response.fields !== undefined) printLines(context, response.fields());
  else if (format === 'protobuf') context.io.stdout.write(encode(response.type, response.message));
  else throw unsupportedFormatError(format);
}

/** Tabular output, such as one row per endpoint. */
interface Listing {
  head: readonly string[];
  rows: readonly (readonly string[])[];
  fields: () => string[];
  json: () => string;
  /** Replaces the default format of comma-separated rows. */
  simple?: () => void;
}

export function printListing(context: Context, listing: Listing): void {
  const { format } = context.globals;
  if (format === 'table') printLines(context, formatTableLines(listing.head, listing.rows));
  else if (format === 'json') context.print(listing.json());
  else if (format === 'fields') printLines(context, listing.fields());
  else if (format === 'protobuf') throw unsupportedFormatError(format);
  else if (listing.simple !== undefined) listing.simple();
  else for (const row of listing.rows) context.print(row.join(', '));
}

export function unsupportedFormatError(format: string): CommandError {
  return new CommandError(`${format} not supported as output format`, Exit.BAD_FEATURE);
}

export function printLines(context: Context, lines: readonly string[]): void {
  for (const line of lines) context.print(line);
}
