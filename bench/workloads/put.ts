/** Put workloads: throughput by client count, value size and cluster size, and latency at a fixed rate. */
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { type CallKind, Load } from '../support/load.ts';
import { work } from '../support/measurement.ts';
import { CONNECTIONS_MAX, KEY_SPACE, PUT_PATH, VALUE_BYTES, WARM_UP, warmUp } from '../support/puts.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import { type Comparison, compare, type Prepared } from './compare.ts';
import { loadSeconds, type Section, type SectionRun, together } from './section.ts';

const CLIENTS = 100;
/** Open-loop rate, low enough for both servers to sustain easily. */
const OPEN_PER_SECOND = 2000;
export const OPEN_PUTS = `put at ${OPEN_PER_SECOND}/s, open loop`;
/** Caps the warm-up at this multiple of the run length, so that quick runs stay quick. */
const WARM_UP_RUNS_MAX = 4;
/** A smaller key space for large values, to avoid filling the disk. */
const LARGE_KEY_SPACE = 1000;

export function randomKey(keys: number): string {
  return `key-${String(Math.floor(Math.random() * keys)).padStart(6, '0')}`;
}

export function puts(valueBytes: number, keys = KEY_SPACE): CallKind {
  const value = Buffer.alloc(valueBytes, 'v');
  return { path: PUT_PATH, request: () => encode(PutRequest, { key: randomKey(keys), value }) };
}

/** Prepares unary calls of the given kinds to all members. */
export async function unary(
  cluster: ClusterUnderTest,
  clients: number,
  kinds: readonly [CallKind, ...CallKind[]],
  perSecond?: number,
): Promise<Prepared> {
  const ports = cluster.members.map(({ port }) => port);
  const load = await Load.open({ ports, clients, connections: CONNECTIONS_MAX, kinds });
  return {
    run: (ms) => load.run(ms, perSecond === undefined ? {} : { perSecond }),
    close: () => load.close(),
  };
}

function putCase(nodes: number, clients: number, valueBytes: number): Comparison {
  const keys = valueBytes > VALUE_BYTES ? LARGE_KEY_SPACE : KEY_SPACE;
  return {
    what: work('put', { nodes, clients, valueBytes }),
    prepare: (cluster) => unary(cluster, clients, [puts(valueBytes, keys)]),
  };
}

async function warmUpAll({ scale }: SectionRun, clusters: readonly ClusterUnderTest[]): Promise<void> {
  const seconds = Math.min(WARM_UP.seconds, WARM_UP_RUNS_MAX * scale.seconds);
  for (const cluster of clusters) await warmUp(cluster, seconds);
}

function putSection(nodes: number): Section {
  return {
    name: nodes === 1 ? 'put' : `put-${nodes}`,
    estimateSeconds: (scale) => loadSeconds(scale, scale.clients.length, nodes) + 2 * WARM_UP.seconds,
    run: (run) =>
      together(run, nodes, async (clusters) => {
        await warmUpAll(run, clusters);
        for (const clients of run.scale.clients) await compare(run, clusters, putCase(nodes, clients, VALUE_BYTES));
      }),
  };
}

const putValues: Section = {
  name: 'put-values',
  estimateSeconds: (scale) => loadSeconds(scale, scale.valueBytes.length),
  run: (run) =>
    together(run, 1, async (clusters) => {
      for (const valueBytes of run.scale.valueBytes) {
        if (valueBytes !== VALUE_BYTES) await compare(run, clusters, putCase(1, CLIENTS, valueBytes));
      }
    }),
};

const putOpen: Section = {
  name: 'put-open',
  estimateSeconds: (scale) => loadSeconds({ ...scale, seconds: scale.openSeconds }, 1) + 2 * WARM_UP.seconds,
  run: (run) =>
    together(run, 1, async (clusters) => {
      await warmUpAll(run, clusters);
      await compare({ ...run, scale: { ...run.scale, seconds: run.scale.openSeconds } }, clusters, {
        what: work(OPEN_PUTS, { clients: CLIENTS, valueBytes: VALUE_BYTES }),
        prepare: (cluster) => unary(cluster, CLIENTS, [puts(VALUE_BYTES)], OPEN_PER_SECOND),
      });
    }),
};

export const putSections: readonly Section[] = [putSection(1), putSection(3), putValues, putOpen];
