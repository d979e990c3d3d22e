/**
 * Pagination cursors. A cursor holds the first key of the next page and the revision at which all pages are read.
 * Cursors are opaque to clients.
 */
import type { ByteString } from '../../../core/util/bytes.ts';
import { badRequest } from './errors.ts';
import type { Parameters } from './parameters.ts';

export interface PageStart {
  /** 0 means the current revision. */
  readonly revision: number;
  /** First key of the page, or '' to start at the beginning. */
  readonly from: ByteString;
}

export function encodeCursor(revision: number, from: ByteString): string {
  return `${revision}.${Buffer.from(from, 'latin1').toString('base64url')}`;
}

/**
 * Returns where a list under `prefix` starts, based on `cursor` or `rev`. Throws a RosterError if the cursor belongs to
 * a different list.
 */
export function parsePageStart(parameters: Parameters, prefix: ByteString): PageStart {
  const cursor = parameters.text('cursor');
  const revision = parameters.number('rev');
  if (cursor === undefined) return { revision: revision ?? 0, from: '' };
  const match = /^([1-9][0-9]{0,15})\.([A-Za-z0-9_-]+)$/.exec(cursor);
  const from = match === null ? '' : Buffer.from(match[2]!, 'base64url').toString('latin1');
  if (match === null || !Number.isSafeInteger(Number(match[1])) || !from.startsWith(prefix)) {
    throw badRequest(
      'BadParameter',
      'the cursor is malformed or belongs to a different prefix',
      'Use the `next` value from the previous page, and keep the same path.',
    );
  }
  if (revision !== undefined) {
    throw badRequest(
      'BadParameter',
      'parameters "rev" and "cursor" cannot be combined',
      'Remove ?rev. The cursor already includes the revision.',
    );
  }
  return { revision: Number(match[1]), from };
}
