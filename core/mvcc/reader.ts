/** Range reads at the latest or an earlier revision, including the check that the revision is readable. */
import type { ByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import type { KeyIndex } from './key-index.ts';
import type { KeySpace } from './key-space.ts';
import type {
  EncodedSlice,
  KeyMeta,
  MeasuredSlice,
  RangeOptions,
  RangeResult,
  RangeSlice,
  ReadErrorCode,
  SliceLimits,
} from './kv-store.ts';
import { decodePair, type Pairs, toOpaquePair } from './pairs.ts';
import { REVISION_BYTES, type Revision } from './revision.ts';

/** The state visible to a read: either the store between transactions, or a writer including its own changes. */
export interface ReadView {
  space: KeySpace;
  pairs: Pairs;
  /** The revision of the newest change in the index. */
  current: number;
  compacted: number;
}

/** See KvReader.range. */
export function readRange(
  view: ReadView,
  key: ByteString,
  rangeEnd: ByteString,
  options: RangeOptions,
): RangeResult | ReadErrorCode {
  const { current } = view;
  const requested = options.revision ?? 0;
  const revision = requested <= 0 ? current : requested;
  if (revision > current) return 'FutureRev';
  if (revision < view.compacted) return 'Compacted';
  const limit = resolveLimit(options);
  const toPair = options.opaque === true ? toOpaquePair : decodePair;
  const bytesMax = options.bytesMax ?? Number.POSITIVE_INFINITY;
  if (rangeEnd === '') return readSingleKey(view, key, revision, limit, toPair);
  const to = rangeEnd === '\0' ? undefined : rangeEnd;
  if (to !== undefined && to <= key) return { kvs: [], count: 0, revision: current };
  return revision === current
    ? readLatest(view, key, to, limit, bytesMax, toPair)
    : readHistorical(view, key, to, revision, limit, bytesMax, toPair);
}

/** See KvReader.meta. */
export function readMeta(space: KeySpace, key: ByteString): KeyMeta | undefined {
  const generation = space.findLive(key)?.last;
  if (generation === undefined) return undefined;
  return {
    create_revision: generation.created,
    mod_revision: generation.lastMain,
    version: generation.version,
  };
}

/** See KvStore.slice. */
export function readSlice(
  view: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  revision: number,
  limits: SliceLimits,
): RangeSlice {
  const { pairs } = view;
  const kvs: KeyValue[] = [];
  const { seenCount, next } = walkSlice(view, from, to, revision, limits, (entry, { main, sub }) => {
    const bytes = pairs.at(entry, main, sub);
    kvs.push(decodePair(bytes));
    return REVISION_BYTES + bytes.length;
  });
  return { kvs, seenCount, next };
}

/** See KvStore.encodedSlice. */
export function readEncodedSlice(
  view: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  revision: number,
  limits: SliceLimits,
  onPair: (pair: Uint8Array) => void,
): EncodedSlice {
  const { pairs } = view;
  return walkSlice(view, from, to, revision, limits, (entry, { main, sub }) => {
    const bytes = pairs.borrowAt(entry, main, sub);
    onPair(bytes);
    return REVISION_BYTES + bytes.length;
  });
}

/** `visit` is called for each pair and returns its row size. */
function walkSlice(
  { space }: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  revision: number,
  limits: SliceLimits,
  visit: (entry: KeyIndex, at: Revision) => number,
): EncodedSlice {
  let given = 0;
  let seen = 0;
  let bytesLeft = limits.bytes;
  const next = space.scanSlice(from, to, limits.looks, (entry) => {
    const at = entry.find(revision);
    if (at === undefined) return true;
    seen++;
    if (limits.pairs === 0) return true;
    bytesLeft -= visit(entry, at);
    given++;
    return given < limits.pairs && bytesLeft > 0;
  });
  return { emittedCount: given, seenCount: seen, next };
}

/** See KvStore.measure. */
export function measureSlice(
  { space, pairs }: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  revision: number,
  limits: SliceLimits,
): MeasuredSlice {
  const sizes: number[] = [];
  let keyBytes = 0;
  let seen = 0;
  const next = space.scanSlice(from, to, limits.looks, (entry) => {
    const at = entry.find(revision);
    if (at === undefined) return true;
    seen++;
    if (sizes.length === limits.pairs) return true;
    keyBytes += entry.key.length;
    const { lastMain, lastSub, lastBytes } = entry.last;
    // The index only has the size of rows that have not been overwritten.
    const isNewest = at.main === lastMain && at.sub === lastSub;
    sizes.push(isNewest ? lastBytes - REVISION_BYTES : pairs.borrowAt(entry, at.main, at.sub).length);
    return true;
  });
  return { sizes, keyBytes, seenCount: seen, next };
}

/** Builds a key-value pair from its encoding. */
type PairDecoder = (bytes: Uint8Array) => KeyValue;

function resolveLimit(options: RangeOptions): number {
  if (options.countOnly === true) return 0;
  const limit = options.limit ?? 0;
  return limit > 0 ? limit : Number.POSITIVE_INFINITY;
}

function readSingleKey(
  view: ReadView,
  key: ByteString,
  revision: number,
  limit: number,
  toPair: PairDecoder,
): RangeResult {
  const { current, pairs } = view;
  const entry = view.space.find(key);
  const at = entry?.find(revision);
  if (entry === undefined || at === undefined) return { kvs: [], count: 0, revision: current };
  if (limit === 0) return { kvs: [], count: 1, revision: current };
  const newest = entry.live && at.main === entry.last.lastMain;
  const bytes = newest ? pairs.readNewest(entry) : pairs.at(entry, at.main, at.sub);
  return { kvs: [toPair(bytes)], count: 1, revision: current };
}

/** The count comes from the tree, so the cost depends only on the number of pairs returned. */
function readLatest(
  view: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  limit: number,
  bytesMax: number,
  toPair: PairDecoder,
): RangeResult {
  const { space, pairs } = view;
  const kvs: KeyValue[] = [];
  let bytesLeft = bytesMax;
  if (limit > 0) {
    space.scanLive(from, to, (_key, entry) => {
      const { lastMain, lastSub } = entry.last;
      const bytes = pairs.at(entry, lastMain, lastSub);
      bytesLeft -= bytes.length;
      kvs.push(toPair(bytes));
      return kvs.length < limit && bytesLeft >= 0;
    });
    if (bytesLeft < 0) return { kvs: [], count: 0, revision: view.current, tooLarge: true };
  }
  const count = kvs.length < limit ? kvs.length : space.countLive(from, to);
  return { kvs, count, revision: view.current };
}

/** A read at an earlier revision must also examine keys that have since been deleted. */
function readHistorical(
  view: ReadView,
  from: ByteString,
  to: ByteString | undefined,
  revision: number,
  limit: number,
  bytesMax: number,
  toPair: PairDecoder,
): RangeResult {
  const { space, pairs } = view;
  const kvs: KeyValue[] = [];
  let bytesLeft = bytesMax;
  if (limit > 0) {
    space.scanAt(from, to, revision, (entry, at) => {
      const bytes = pairs.at(entry, at.main, at.sub);
      bytesLeft -= bytes.length;
      kvs.push(toPair(bytes));
      return kvs.length < limit && bytesLeft >= 0;
    });
    if (bytesLeft < 0) return { kvs: [], count: 0, revision: view.current, tooLarge: true };
  }
  const count = kvs.length < limit ? kvs.length : space.countAt(from, to, revision);
  return { kvs, count, revision: view.current };
}
