/** Transactions, deletes, and a mix of all unary calls. */
import { rpcs } from '../../core/rpc/table.ts';
import { createDefaultMessage, decode, encode } from '../../core/wire/binary.ts';
import {
  CompareResult,
  CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RangeResponse,
  TxnRequest,
} from '../../core/wire/messages.ts';
import { formatFillKey, populateStore } from '../support/fill.ts';
import { type CallKind, Load } from '../support/load.ts';
import { createWorkload } from '../support/measurement.ts';
import { CONNECTIONS_MAX, VALUE_BYTES } from '../support/puts.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import { callOnce } from '../support/status.ts';
import { type Comparison, type PreparedLoad, runComparison } from './compare.ts';
import { createPutCalls, prepareUnaryLoad, randomKey } from './put.ts';
import { createRangeCalls } from './range.ts';
import { type BenchmarkSection, estimateLoadSeconds, type Scale, withAllClusters } from './section.ts';

const TXN_PATH = rpcs.txn.path;
const CLIENTS = 100;
const STORED_KEYS = 20_000;
const FILL_SECONDS = 4;
/** Number of keys that a delete run removes, per second of configured run time. */
const DELETES_PER_SECOND = 10_000;

const value = Buffer.alloc(VALUE_BYTES, 'v');

function buildPutOperation(key: string): { request_put: PutRequest } {
  return { request_put: { ...createDefaultMessage(PutRequest), key, value } };
}

/** Each client overwrites its own key, provided that the version still matches the client's last write. */
async function prepareSwaps(cluster: ClusterUnderTest): Promise<PreparedLoad> {
  const versions = new Array<number>(CLIENTS).fill(0);
  const key = (client: number): string => `swap-${String(client).padStart(4, '0')}`;
  const swap: CallKind = {
    path: TXN_PATH,
    request: (client) => {
      const version = versions[client]!++;
      return encode(TxnRequest, {
        compare: [
          {
            result: CompareResult.values.EQUAL,
            target: CompareTarget.values.VERSION,
            key: key(client),
            version,
            range_end: '',
          },
        ],
        success: [buildPutOperation(key(client))],
        failure: [],
      });
    },
  };
  const load = await prepareUnaryLoad(cluster, CLIENTS, [swap]);
  const verify = async (): Promise<void> => {
    const everything = encode(RangeRequest, { key: 'swap-', range_end: 'swap.' });
    const { kvs } = decode(RangeResponse, await callOnce(cluster.members[0]!, rpcs.range, everything));
    const mismatches = kvs.filter((kv, client) => kv?.version !== versions[client]).length + CLIENTS - kvs.length;
    if (mismatches > 0) throw new Error(`${mismatches} of ${CLIENTS} clients had compare-and-swaps that failed`);
  };
  return { ...load, verify };
}

/** An even split of reads and writes, like etcd's `benchmark txn-mixed`. */
function createMixedTxnCalls(): [CallKind, CallKind] {
  const read = (): Uint8Array => {
    const key = formatFillKey(Math.floor(Math.random() * STORED_KEYS));
    return encode(TxnRequest, {
      compare: [],
      success: [{ request_range: { ...createDefaultMessage(RangeRequest), key } }],
      failure: [],
    });
  };
  const write = (): Uint8Array =>
    encode(TxnRequest, { compare: [], success: [buildPutOperation(randomKey(STORED_KEYS))], failure: [] });
  return [
    { path: TXN_PATH, request: read, replyBytesMin: VALUE_BYTES },
    { path: TXN_PATH, request: write },
  ];
}

/** A typical mix: mostly small reads, some lists, and writes. */
function createMixedCalls(): [CallKind, ...CallKind[]] {
  const [readTxn, writeTxn] = createMixedTxnCalls();
  return [
    { ...createRangeCalls(1, false, STORED_KEYS), weight: 10 },
    { ...createRangeCalls(1, true, STORED_KEYS), weight: 2 },
    { ...createRangeCalls(100, false, STORED_KEYS), weight: 1 },
    { ...createPutCalls(VALUE_BYTES), weight: 5 },
    { ...readTxn, weight: 1 },
    { ...writeTxn, weight: 1 },
  ];
}

async function prepareDeletes(cluster: ClusterUnderTest, keys: number): Promise<PreparedLoad> {
  const member = cluster.members[0]!;
  const prefix = 'delete-';
  await populateStore(member, { keys, valueBytes: VALUE_BYTES, prefix });
  let next = 0;
  const request = (): Uint8Array => encode(DeleteRangeRequest, { key: formatFillKey(next++, prefix) });
  const kinds = [{ path: rpcs.deleteRange.path, request }] as const;
  const load = await Load.open({
    ports: [member.port],
    clients: CLIENTS,
    connections: CONNECTIONS_MAX,
    kinds: [...kinds],
  });
  return {
    run: () => load.run((calls) => calls < keys),
    verify: async () => {
      const countRequest = encode(RangeRequest, { key: prefix, range_end: 'delete.', count_only: true });
      const { count } = decode(RangeResponse, await callOnce(member, rpcs.range, countRequest));
      if (count !== 0) throw new Error(`${count} of ${keys} deleted keys are still there`);
    },
    close: () => load.close(),
  };
}

function createComparisons(scale: Scale): Comparison[] {
  const parameters = { clients: CLIENTS, valueBytes: VALUE_BYTES };
  const deleted = DELETES_PER_SECOND * scale.seconds;
  return [
    { what: createWorkload('txn compare-and-swap', parameters), prepare: prepareSwaps },
    {
      what: createWorkload('txn mixed', parameters),
      prepare: (cluster) => prepareUnaryLoad(cluster, CLIENTS, createMixedTxnCalls()),
    },
    {
      what: createWorkload('mixed load', parameters),
      prepare: (cluster) => prepareUnaryLoad(cluster, CLIENTS, createMixedCalls()),
    },
    {
      what: createWorkload('delete', parameters),
      prepare: (cluster) => prepareDeletes(cluster, deleted),
      singleUse: true,
    },
  ];
}

export const txnSection: BenchmarkSection = {
  name: 'txn',
  estimateSeconds: (scale) => estimateLoadSeconds(scale, 5) + 2 * FILL_SECONDS,
  run: (run) =>
    withAllClusters(run, 1, async (clusters) => {
      for (const { members } of clusters)
        await populateStore(members[0]!, { keys: STORED_KEYS, valueBytes: VALUE_BYTES });
      for (const comparison of createComparisons(run.scale)) await runComparison(run, clusters, comparison);
    }),
};
