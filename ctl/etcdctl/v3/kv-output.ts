/** Prints the responses to put, get, del and txn. */

import type { Author } from '../../../client/index.ts';
import {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  type ResponseOp,
  TxnResponse,
} from '../../../core/wire/messages.ts';
import type { Context } from '../../context/context.ts';
import { formatAuthorFields, formatFieldLine, formatHeaderFields, formatKeyValueFields } from '../../output/fields.ts';
import { printResponse } from '../../output/print.ts';
import { printKeyValue } from '../../output/text.ts';

export function printPut(context: Context, message: PutResponse): void {
  const simple = () => printPutSimple(context, message);
  printResponse(context, { type: PutResponse, message, simple, fields: () => formatPutFields(message) });
}

/** `authors` has one entry per key and is used by the `fields` format. */
export function printRange(
  context: Context,
  message: RangeResponse,
  { valueOnly = false, authors = [] }: { valueOnly?: boolean | undefined; authors?: readonly Author[] } = {},
): void {
  const simple = () => printRangeSimple(context, message, valueOnly);
  printResponse(context, { type: RangeResponse, message, simple, fields: () => formatRangeFields(message, authors) });
}

export function printDelete(context: Context, message: DeleteRangeResponse): void {
  const simple = () => printDeleteSimple(context, message);
  printResponse(context, { type: DeleteRangeResponse, message, simple, fields: () => formatDeleteFields(message) });
}

export function printTxn(context: Context, message: TxnResponse): void {
  const simple = () => printTxnSimple(context, message);
  printResponse(context, { type: TxnResponse, message, simple, fields: () => formatTxnFields(message) });
}

function printPutSimple(context: Context, message: PutResponse): void {
  context.print('OK');
  if (message.prev_kv !== undefined) printKeyValue(context, message.prev_kv);
}

function formatPutFields({ header, prev_kv }: PutResponse): string[] {
  return [...formatHeaderFields(header), ...(prev_kv === undefined ? [] : formatKeyValueFields(prev_kv, 'Prev'))];
}

function printRangeSimple(context: Context, { kvs }: RangeResponse, valueOnly: boolean): void {
  for (const pair of kvs) printKeyValue(context, pair, valueOnly);
}

function formatRangeFields({ header, kvs, more, count }: RangeResponse, authors: readonly Author[] = []): string[] {
  const pairs = kvs.flatMap((pair, index) => [...formatKeyValueFields(pair), ...formatAuthorFields(authors[index])]);
  return [...formatHeaderFields(header), ...pairs, formatFieldLine('More', more), formatFieldLine('Count', count)];
}

function printDeleteSimple(context: Context, message: DeleteRangeResponse): void {
  context.print(String(message.deleted));
  for (const pair of message.prev_kvs) printKeyValue(context, pair);
}

function formatDeleteFields({ header, deleted, prev_kvs }: DeleteRangeResponse): string[] {
  const previous = prev_kvs.flatMap((pair) => formatKeyValueFields(pair, 'Prev'));
  return [...formatHeaderFields(header), formatFieldLine('Deleted', deleted), ...previous];
}

function printTxnSimple(context: Context, message: TxnResponse): void {
  context.print(message.succeeded ? 'SUCCESS' : 'FAILURE');
  for (const { response_put, response_range, response_delete_range } of message.responses) {
    context.print('');
    if (response_put !== undefined) printPutSimple(context, response_put);
    else if (response_range !== undefined) printRangeSimple(context, response_range, false);
    else if (response_delete_range !== undefined) printDeleteSimple(context, response_delete_range);
  }
}

function formatTxnFields(message: TxnResponse): string[] {
  const lines = [...formatHeaderFields(message.header), formatFieldLine('Succeeded', message.succeeded)];
  return lines.concat(message.responses.flatMap(formatOpFields));
}

function formatOpFields({ response_put, response_range, response_delete_range }: ResponseOp): string[] {
  if (response_put !== undefined) return formatPutFields(response_put);
  if (response_range !== undefined) return formatRangeFields(response_range);
  return response_delete_range === undefined ? [] : formatDeleteFields(response_delete_range);
}
