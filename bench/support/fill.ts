/** Fills a store with numbered keys, batched into transactions. */
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { TxnRequest } from '../../core/wire/messages.ts';
import { Load } from './load.ts';
import type { MemberUnderTest } from './servers.ts';

/** etcd limits a transaction to 128 operations and 1.5 MiB. */
const OPERATIONS_MAX = 100;
const REQUEST_BYTES_MAX = 512 * 1024;
const FILL_CLIENTS = 10;

export interface FillOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** Prefix of all keys. Default: `fill-`. */
  readonly prefix?: string;
  /** Number of times each key is written, in separate passes. Default: 1. */
  readonly versions?: number;
}

/** Returns the prefix followed by the zero-based index, padded to eight digits. */
export function formatFillKey(i: number, prefix = 'fill-'): string {
  return `${prefix}${String(i).padStart(8, '0')}`;
}

/** Calls `progress` periodically with the completed fraction (0..1). */
export async function populateStore(
  member: MemberUnderTest,
  { keys, valueBytes, prefix, versions = 1 }: FillOptions,
  progress: (fraction: number) => void = () => {},
): Promise<void> {
  const value = Buffer.alloc(valueBytes, 'v');
  const putsPerTxn = Math.max(1, Math.min(OPERATIONS_MAX, Math.floor(REQUEST_BYTES_MAX / (valueBytes + 64))));
  const passCalls = Math.ceil(keys / putsPerTxn);
  let requestCount = 0;
  const request = (): Uint8Array => {
    const from = (requestCount++ % passCalls) * putsPerTxn;
    const count = Math.min(putsPerTxn, keys - from);
    const success = Array.from({ length: count }, (_, i) => ({
      request_put: {
        key: formatFillKey(from + i, prefix),
        value,
        lease: 0n,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
      },
    }));
    return encode(TxnRequest, { compare: [], success, failure: [] });
  };
  const load = await Load.open({
    ports: [member.port],
    clients: FILL_CLIENTS,
    connections: FILL_CLIENTS,
    kinds: [{ path: rpcs.txn.path, request }],
  });
  const calls = passCalls * versions;
  try {
    await load.run((sent) => {
      if (sent % 100 === 0) progress(sent / calls);
      return sent < calls;
    });
  } finally {
    load.close();
  }
}
