/** Linearizable and serializable range reads of 1, 100 and 10,000 keys. */

import { setTimeout as sleep } from 'node:timers/promises';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';
import { formatFillKey, populateStore } from '../support/fill.ts';
import type { CallKind } from '../support/load.ts';
import { createWorkload } from '../support/measurement.ts';
import { VALUE_BYTES } from '../support/puts.ts';
import { type Comparison, runComparison } from './compare.ts';
import { prepareUnaryLoad } from './put.ts';
import type { BenchmarkSection, SectionRun } from './section.ts';
import { estimateLoadSeconds, withAllClusters } from './section.ts';

const STORED_KEYS = 100_000;
const FILL_SECONDS = 10;
/** Time allowed for the keys to replicate to all members. */
const SETTLE_MS = 2000;

/** Reads `keys` consecutive keys at a random position in the store. */
export function createRangeCalls(keys: number, serializable: boolean, stored = STORED_KEYS): CallKind {
  const replyBytesMin = keys * VALUE_BYTES;
  const request = (): Uint8Array => {
    const from = Math.floor(Math.random() * (stored - keys + 1));
    const range_end = keys === 1 ? '' : formatFillKey(from + keys);
    return encode(RangeRequest, { key: formatFillKey(from), range_end, serializable });
  };
  return { path: rpcs.range.path, request, replyBytesMin };
}

interface RangeCase {
  /** Number of keys per range. */
  readonly keys: number;
  readonly clients: number;
  readonly serializable: boolean;
}

const ONE_NODE_CASES: readonly RangeCase[] = [
  { keys: 1, clients: 1, serializable: false },
  { keys: 1, clients: 100, serializable: false },
  { keys: 1, clients: 1000, serializable: false },
  { keys: 1, clients: 100, serializable: true },
  { keys: 1, clients: 1000, serializable: true },
  { keys: 100, clients: 100, serializable: false },
  { keys: 100, clients: 100, serializable: true },
  { keys: 10_000, clients: 10, serializable: false },
  { keys: 10_000, clients: 10, serializable: true },
];
const THREE_NODE_CASES: readonly RangeCase[] = [
  { keys: 1, clients: 100, serializable: false },
  { keys: 1, clients: 1000, serializable: false },
  { keys: 1, clients: 1000, serializable: true },
];

function createRangeComparison(nodes: number, { keys, clients, serializable }: RangeCase): Comparison {
  const name = `${serializable ? 'serializable' : 'linearizable'} range`;
  return {
    what: createWorkload(name, { nodes, keys, clients, valueBytes: VALUE_BYTES }),
    prepare: (cluster) => prepareUnaryLoad(cluster, clients, [createRangeCalls(keys, serializable)]),
  };
}

function createRangeSection(nodes: number, cases: readonly RangeCase[]): BenchmarkSection {
  return {
    name: nodes === 1 ? 'range' : `range-${nodes}`,
    estimateSeconds: (scale) => estimateLoadSeconds(scale, cases.length, nodes) + 2 * nodes * FILL_SECONDS,
    run: (run: SectionRun) =>
      withAllClusters(run, nodes, async (clusters) => {
        for (const { members } of clusters)
          await populateStore(members[0]!, { keys: STORED_KEYS, valueBytes: VALUE_BYTES });
        await sleep(SETTLE_MS);
        for (const rangeSpec of cases) await runComparison(run, clusters, createRangeComparison(nodes, rangeSpec));
      }),
  };
}

export const rangeSections: readonly BenchmarkSection[] = [
  createRangeSection(1, ONE_NODE_CASES),
  createRangeSection(3, THREE_NODE_CASES),
];
