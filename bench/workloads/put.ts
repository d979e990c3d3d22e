/** Put workloads: throughput by client count, value size and cluster size, and latency at a fixed rate. */
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { type CallKind, Load } from '../support/load.ts';
import { createWorkload } from '../support/measurement.ts';
import { CONNECTIONS_MAX, KEY_SPACE, PUT_PATH, VALUE_BYTES, WARM_UP, warmUp } from '../support/puts.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import { type Comparison, type PreparedLoad, runComparison } from './compare.ts';
import { type BenchmarkSection, estimateLoadSeconds, type SectionRun, withAllClusters } from './section.ts';

const CLIENTS = 100;
/** Open-loop rate, low enough for both servers to sustain easily. */
const OPEN_LOOP_RATE = 2000;
export const OPEN_LOOP_PUTS = `put at ${OPEN_LOOP_RATE}/s, open loop`;
/** Caps the warm-up at this multiple of the run length, so that quick runs stay quick. */
const WARM_UP_RUNS_MAX = 4;
/** A smaller key space for large values, to avoid filling the disk. */
const LARGE_KEY_SPACE = 1000;

export function randomKey(keys: number): string {
  return `key-${String(Math.floor(Math.random() * keys)).padStart(6, '0')}`;
}

export function createPutCalls(valueBytes: number, keys = KEY_SPACE): CallKind {
  const value = Buffer.alloc(valueBytes, 'v');
  return { path: PUT_PATH, request: () => encode(PutRequest, { key: randomKey(keys), value }) };
}

/** Prepares unary calls of the given kinds to all members. */
export async function prepareUnaryLoad(
  cluster: ClusterUnderTest,
  clients: number,
  kinds: readonly [CallKind, ...CallKind[]],
  perSecond?: number,
): Promise<PreparedLoad> {
  const ports = cluster.members.map(({ port }) => port);
  const load = await Load.open({ ports, clients, connections: CONNECTIONS_MAX, kinds });
  return {
    run: (ms) => load.run(ms, perSecond === undefined ? {} : { perSecond }),
    close: () => load.close(),
  };
}

function createPutComparison(nodes: number, clients: number, valueBytes: number): Comparison {
  const keys = valueBytes > VALUE_BYTES ? LARGE_KEY_SPACE : KEY_SPACE;
  return {
    what: createWorkload('put', { nodes, clients, valueBytes }),
    prepare: (cluster) => prepareUnaryLoad(cluster, clients, [createPutCalls(valueBytes, keys)]),
  };
}

async function warmUpAll({ scale }: SectionRun, clusters: readonly ClusterUnderTest[]): Promise<void> {
  const seconds = Math.min(WARM_UP.seconds, WARM_UP_RUNS_MAX * scale.seconds);
  for (const cluster of clusters) await warmUp(cluster, seconds);
}

function createPutSection(nodes: number): BenchmarkSection {
  return {
    name: nodes === 1 ? 'put' : `put-${nodes}`,
    estimateSeconds: (scale) => estimateLoadSeconds(scale, scale.clients.length, nodes) + 2 * WARM_UP.seconds,
    run: (run) =>
      withAllClusters(run, nodes, async (clusters) => {
        await warmUpAll(run, clusters);
        for (const clients of run.scale.clients)
          await runComparison(run, clusters, createPutComparison(nodes, clients, VALUE_BYTES));
      }),
  };
}

const valueSizeSection: BenchmarkSection = {
  name: 'put-values',
  estimateSeconds: (scale) => estimateLoadSeconds(scale, scale.valueBytes.length),
  run: (run) =>
    withAllClusters(run, 1, async (clusters) => {
      for (const valueBytes of run.scale.valueBytes) {
        if (valueBytes !== VALUE_BYTES) await runComparison(run, clusters, createPutComparison(1, CLIENTS, valueBytes));
      }
    }),
};

const openLoopSection: BenchmarkSection = {
  name: 'put-open',
  estimateSeconds: (scale) => estimateLoadSeconds({ ...scale, seconds: scale.openSeconds }, 1) + 2 * WARM_UP.seconds,
  run: (run) =>
    withAllClusters(run, 1, async (clusters) => {
      await warmUpAll(run, clusters);
      await runComparison({ ...run, scale: { ...run.scale, seconds: run.scale.openSeconds } }, clusters, {
        what: createWorkload(OPEN_LOOP_PUTS, { clients: CLIENTS, valueBytes: VALUE_BYTES }),
        prepare: (cluster) => prepareUnaryLoad(cluster, CLIENTS, [createPutCalls(VALUE_BYTES)], OPEN_LOOP_RATE),
      });
    }),
};

export const putSections: readonly BenchmarkSection[] = [
  createPutSection(1),
  createPutSection(3),
  valueSizeSection,
  openLoopSection,
];
