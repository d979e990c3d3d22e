/** Key and range reads. */
import { type Bytes, prefixEnd } from './bytes.ts';
import { rpc } from './session.ts';

export interface Pair {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** Lease ID in decimal, or '0' for no lease. */
  readonly lease: string;
}

export interface WirePair {
  readonly key?: string;
  readonly value?: string;
  readonly create_revision?: string;
  readonly mod_revision?: string;
  readonly version?: string;
  readonly lease?: string;
}

export function decodeKeyValue(wire: WirePair): Pair {
  return {
    key: atob(wire.key ?? ''),
    value: atob(wire.value ?? ''),
    createRevision: Number(wire.create_revision ?? 0),
    modRevision: Number(wire.mod_revision ?? 0),
    version: Number(wire.version ?? 0),
    lease: wire.lease ?? '0',
  };
}

export interface WireRange {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly WirePair[];
  readonly count?: string;
  readonly more?: boolean;
}

/** Reads one key, optionally at an earlier revision. Also returns the store's current revision. */
export async function readKey(key: Bytes, at = 0): Promise<{ pair: Pair | undefined; revision: number }> {
  const { kvs, header } = await rpc<WireRange>('kv/range', { key: btoa(key), revision: String(at) });
  return { pair: kvs?.[0] === undefined ? undefined : decodeKeyValue(kvs[0]), revision: Number(header.revision) };
}

export interface Range {
  readonly pairs: readonly Pair[];
  readonly count: number;
  readonly revision: number;
}

export async function readPrefix(prefix: Bytes, overrides: object = {}): Promise<Range> {
  const request = { key: btoa(prefix === '' ? '\0' : prefix), range_end: btoa(prefixEnd(prefix)), ...overrides };
  const { kvs, count, header } = await rpc<WireRange>('kv/range', request);
  return { pairs: (kvs ?? []).map(decodeKeyValue), count: Number(count ?? 0), revision: Number(header.revision) };
}

export interface ReadAllOptions {
  readonly onRead?: (keys: number) => void;
  /**
   * Uses serializable reads, which work without quorum. A watch from the returned revision delivers the changes that
   * this member has not received yet.
   */
  readonly local?: boolean;
  /** The revision to read at. Defaults to the current revision. */
  readonly at?: number;
  readonly keysOnly?: boolean;
}

/** Reads all keys under a prefix at a single revision, in pages of `limit` keys. */
export async function readAll(
  prefix: Bytes,
  limit: number,
  { onRead, local, at: wanted = 0, keysOnly = false }: ReadAllOptions = {},
): Promise<Range> {
  const pairs: Pair[] = [];
  let revision = wanted;
  for (let more = true; more;) {
    const last = pairs.at(-1);
    const from = last === undefined ? {} : { key: btoa(`${last.key}\0`) };
    const paging = { limit: String(limit), revision: String(revision), serializable: local === true };
    const page = await readPrefix(prefix, { ...from, ...paging, keys_only: keysOnly });
    revision ||= page.revision;
    for (const pair of page.pairs) pairs.push(pair);
    more = page.pairs.length < page.count;
    onRead?.(pairs.length);
  }
  return { pairs, count: pairs.length, revision };
}
