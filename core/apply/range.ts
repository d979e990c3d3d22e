/**
 * Builds the response to a Range request: reads the key-value pairs, then filters, sorts, and limits them as etcd does.
 */
import { type RosterError, rosterError } from '../errors.ts';
import type { KvReader, RangeResult } from '../mvcc/kv-store.ts';
import { compareBytes, EMPTY_BYTES } from '../util/bytes.ts';
import { type KeyValue, type RangeRequest, type RangeResponse, SortOrder, SortTarget } from '../wire/messages.ts';
import { createHeader } from './header.ts';

const { NONE, DESCEND } = SortOrder.values;
const { KEY, VERSION, CREATE, MOD, VALUE } = SortTarget.values;

/** `request` must have passed checkRange. Returns Compacted or FutureRev if the revision cannot be read. */
export function executeRange(reader: KvReader, request: RangeRequest): RangeResponse | RosterError {
  return executeBoundedRange(reader, request, Number.POSITIVE_INFINITY, false)!;
}

/**
 * Like {@link executeRange}, but returns undefined if the pairs exceed roughly `bytesMax` bytes. For `opaque`, see
 * RangeOptions; it is valid only for a request that satisfies {@link isStreamable} and includes values.
 */
export function executeBoundedRange(
  reader: KvReader,
  request: RangeRequest,
  bytesMax: number,
  opaque: boolean,
): RangeResponse | RosterError | undefined {
  const result = reader.range(request.key, request.range_end, {
    limit: computeReadLimit(request),
    revision: request.revision,
    countOnly: request.count_only,
    opaque,
    bytesMax,
  });
  if (typeof result === 'string') return rosterError(result);
  return result.tooLarge === true ? undefined : buildRangeResponse(request, result);
}

/**
 * Returns the number of pairs to read for `request`, or 0 for all. Reading one beyond the limit detects whether there
 * are more. Sorting and filtering need the whole range.
 */
export function computeReadLimit(request: RangeRequest): number {
  const { limit } = request;
  return limit > 0 && request.sort_order === NONE && !hasRevisionFilters(request) ? limit + 1 : 0;
}

/** Builds the response to `request` from pairs that were read with {@link computeReadLimit}. */
export function buildRangeResponse(request: RangeRequest, read: RangeResult): RangeResponse {
  const { limit } = request;
  let { kvs } = read;
  if (hasRevisionFilters(request)) kvs = kvs.filter((kv) => matchesRevisionFilters(kv, request));
  if (kvs.length > 1) kvs = sortPairs(kvs, request);
  const more = limit > 0 && kvs.length > limit;
  if (more) kvs = kvs.slice(0, limit);
  if (request.keys_only) kvs = kvs.map(withoutValue);
  return { header: createHeader(read.revision), kvs, more, count: read.count };
}

/**
 * Whether the pairs are returned in key order and unfiltered, so that the first can be sent before the last is read.
 */
export function isStreamable(request: RangeRequest): boolean {
  const { sort_order: order, sort_target: target } = request;
  return !hasRevisionFilters(request) && target === KEY && order !== DESCEND;
}

/** Returns the pair with only the requested fields. */
export function projectFields(kv: KeyValue, { keys_only }: RangeRequest): KeyValue {
  return keys_only ? withoutValue(kv) : kv;
}

export function hasRevisionFilters(request: RangeRequest): boolean {
  return (
    request.max_mod_revision !== 0 ||
    request.min_mod_revision !== 0 ||
    request.max_create_revision !== 0 ||
    request.min_create_revision !== 0
  );
}

/** Bounds are inclusive, and 0 means unbounded. A negative bound gets no special treatment. */
export function matchesRevisionFilters(
  kv: Pick<KeyValue, 'mod_revision' | 'create_revision'>,
  request: RangeRequest,
): boolean {
  const { max_mod_revision, min_mod_revision, max_create_revision, min_create_revision } = request;
  if (max_mod_revision !== 0 && kv.mod_revision > max_mod_revision) return false;
  if (min_mod_revision !== 0 && kv.mod_revision < min_mod_revision) return false;
  if (max_create_revision !== 0 && kv.create_revision > max_create_revision) return false;
  return min_create_revision === 0 || kv.create_revision >= min_create_revision;
}

/** `kvs` must be in key order, which breaks ties. The default sort order is ascending. */
function sortPairs(kvs: KeyValue[], { sort_order: order, sort_target: target }: RangeRequest): KeyValue[] {
  if (target === KEY) return order === DESCEND ? kvs.toReversed() : kvs;
  const compare = SORT_COMPARATORS[target]!;
  return kvs.toSorted(order === DESCEND ? (a, b) => compare(b, a) : compare);
}

const SORT_COMPARATORS: Readonly<Record<number, (a: KeyValue, b: KeyValue) => number>> = {
  [VERSION]: (a, b) => a.version - b.version,
  [CREATE]: (a, b) => a.create_revision - b.create_revision,
  [MOD]: (a, b) => a.mod_revision - b.mod_revision,
  [VALUE]: (a, b) => compareBytes(a.value, b.value),
};

/** Builds a new pair field by field, because the stored one may carry its encoding, which includes the value. */
function withoutValue(kv: KeyValue): KeyValue {
  const { key, create_revision, mod_revision, version, lease } = kv;
  return { key, create_revision, mod_revision, version, value: EMPTY_BYTES, lease };
}
