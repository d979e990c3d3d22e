/**
 * Canonicalizes responses so that the two servers can be compared. Removes server identity and anything the API leaves
 * unspecified (sort ties, the order of a lease's keys, timing). Differences between etcd 3.4 and 3.7 are listed in
 * differences.ts.
 */
import type * as m from '../../../core/wire/messages.ts';
import { SortTarget } from '../../../core/wire/messages.ts';
import type { ServerClient } from './server-client.ts';

const { KEY, VERSION, CREATE, MOD, VALUE } = SortTarget.values;

/**
 * Converts `value` to plain data: server IDs and server-assigned lease IDs become names, bytes become strings, and
 * undefined fields are dropped.
 */
export function toPlainData(side: ServerClient, value: unknown): unknown {
  const walk = (inner: unknown, name: string): unknown => {
    if (inner instanceof Uint8Array) return truncate(Buffer.from(inner).toString('latin1'));
    if (Array.isArray(inner)) return inner.map((item) => walk(item, name));
    if (typeof inner === 'object' && inner !== null) {
      const entries = Object.entries(inner).filter(([, field]) => field !== undefined);
      return Object.fromEntries(entries.map(([key, field]) => [key, walk(field, key)]));
    }
    // A simple token: 16 letters followed by a log index.
    if (name === 'token' && /^[A-Za-z]{16}\.\d+$/.test(inner as string)) return 'set';
    if (name === 'cluster_id' || name === 'member_id' || name === 'raft_term') return Number(inner) === 0 ? 0 : 'set';
    if (typeof inner === 'bigint') {
      return name === 'lease' || name === 'ID' ? (side.leaseNames.get(inner) ?? String(inner)) : String(inner);
    }
    return inner;
  };
  return walk(value, '');
}

/** Large values would make a report unreadable. */
function truncate(text: string): string {
  return text.length > 100 ? `${text.slice(0, 10)}... (${text.length} bytes)` : text;
}

/** Orders tied key-value pairs by key. A tie group that the limit may have truncated is reduced to its size. */
export function normalizeTies(request: Partial<m.RangeRequest>, response: m.RangeResponse): object {
  const { sort_target: target = KEY, keys_only: keysOnly = false } = request;
  if (target === KEY) return response;
  // Ties cannot be detected without the values.
  const hidden = target === VALUE && keysOnly;
  const groups: m.KeyValue[][] = [];
  let last: string | undefined;
  for (const kv of response.kvs) {
    const rank = hidden ? '' : getSortKey(kv, target);
    if (rank === last) groups.at(-1)!.push(kv);
    else groups.push([kv]);
    last = rank;
  }
  for (const group of groups) group.sort((a, b) => (a.key < b.key ? -1 : 1));
  const cut = response.more ? groups.pop() : undefined;
  return { ...response, kvs: groups.flat(), cut: cut === undefined ? undefined : { rank: last, size: cut.length } };
}

function getSortKey(kv: m.KeyValue, target: number): string {
  switch (target) {
    case VERSION:
      return String(kv.version);
    case CREATE:
      return String(kv.create_revision);
    case MOD:
      return String(kv.mod_revision);
    default:
      return Buffer.from(kv.value).toString('latin1');
  }
}

/** Applies `normalizeTies` to every range in a transaction, at any depth. */
export function normalizeTxn(request: Partial<m.TxnRequest>, response: m.TxnResponse): object {
  const ops = (response.succeeded ? request.success : request.failure) ?? [];
  const responses = response.responses.map((opResponse, index) => {
    const op = ops[index];
    if (opResponse.response_range !== undefined && op?.request_range !== undefined) {
      return { response_range: normalizeTies(op.request_range, opResponse.response_range) };
    }
    if (opResponse.response_txn !== undefined && op?.request_txn !== undefined) {
      return { response_txn: normalizeTxn(op.request_txn, opResponse.response_txn) };
    }
    return opResponse;
  });
  return { ...response, responses };
}

/** The remaining TTL depends on the clock, so only check that it is plausible. */
export function normalizeTimeToLive(response: m.LeaseTimeToLiveResponse): object {
  const { TTL, grantedTTL, keys } = response;
  return { ...response, TTL: TTL > 0 && TTL <= grantedTTL ? 'running' : TTL, keys: keys.toSorted() };
}

/** Leases are returned in order of remaining TTL, which may differ between the servers. */
export function normalizeLeases(leases: unknown[]): unknown[] {
  return leases.toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
}
