import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { findPeer, requirePeers } from '../../support/peers.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { authSequence, unaryAuthSequence } from './auth-generators.ts';
import { differences } from './differences.ts';
import { DifferentialRunner } from './differential.ts';
import { largeResponses, operation, unaryOperation } from './generators.ts';
import type { Operation } from './operations.ts';
import type { Transport } from './server-client.ts';

/**
 * Sends the same operations to a real etcd and to Roster. `ROSTER_DIFF_OPS` sets the approximate number of operations,
 * and `ROSTER_DIFF_SEED` makes the sequences reproducible.
 */
const OPERATION_COUNT = readEnvInteger('ROSTER_DIFF_OPS', byTier({ ci: 400, soak: 20_000 }));
const SEED = readEnvInteger('ROSTER_DIFF_SEED', 20_261_122);
// Set `ROSTER_DIFF_SHRINK=0` to report the first failing sequence without shrinking it. Each shrink attempt starts new
// servers.
/** Number of JSON over HTTP/1.1 operations, as a fraction of the gRPC operations. */
const JSON_SHARE = 0.2;
/** Number of operations with auth enabled, as a fraction of those without auth. */
const AUTH_SHARE = 0.5;
const SEQUENCE_MAX = 100;
/** The mean length of the sequences that fast-check generates, including the operations that set up auth. */
const SHORT_SEQUENCES = { mean: 36, examples: [] };
const LONG_SEQUENCES = { mean: 70, examples: [] };
const buildSequence = (operations: fc.Arbitrary<Operation>): fc.Arbitrary<Operation[]> =>
  fc.array(operations, { minLength: 1, maxLength: SEQUENCE_MAX, size: 'max' });
/** Servers are replaced after this many operations to reset compaction and history. */
const OPERATIONS_PER_SERVER_PAIR = 5_000;
/** After this time, no new sequences start and shrinking stops, so a slow machine runs fewer comparisons. */
const TIME_LIMIT_MS = 60_000 + OPERATION_COUNT * 60;

const INVALID_JSON_BODIES = [
  '{"key": 5}',
  '{"key": ["YQ=="]}',
  '{"key": "YQ=="',
  '{"key": "%%%"}',
  '{"key": null}',
  '{"key": "YQ==", "limit": "x"}',
  '{"key": "YQ==", "limit": "0x1"}',
  '{"key": "YQ==", "limit": 1.5}',
  '{"key": "YQ==", "limit": true}',
  '{"key": "YQ==", "limit": 99999999999999999999}',
  '{"key": "YQ==", "keys_only": "yes"}',
  '[]',
  '"key"',
  'null',
  'key=a',
  '',
];

/** Reuses a pair of servers as long as they agree. After a mismatch, their stores have diverged. */
class SequenceRunner {
  operationCount = 0;
  readonly explained = new Map<string, number>();
  readonly operationCounts = new Map<string, number>();
  readonly #etcd: string;
  readonly #transport: Transport;
  #pair: DifferentialRunner | undefined;
  #operationsOnPair = 0;
  /** The sequence in progress. fast-check does not wait for it when the time limit expires. */
  #currentRun: Promise<void> = Promise.resolve();

  constructor(etcd: string, transport: Transport) {
    this.#etcd = etcd;
    this.#transport = transport;
  }

  /** Counts how often the named table entry has explained a difference. */
  countExplained(name: string): number {
    return (this.explained.get(name) ?? 0) + (this.#pair?.explained.get(name) ?? 0);
  }

  run(sequence: readonly Operation[]): Promise<void> {
    const result = this.#run(sequence);
    this.#currentRun = result.catch(() => {});
    return result;
  }

  async close(): Promise<void> {
    await this.#currentRun;
    await this.#stop();
  }

  async #run(sequence: readonly Operation[]): Promise<void> {
    if (this.#operationsOnPair > OPERATIONS_PER_SERVER_PAIR) await this.#stop();
    this.#pair ??= await DifferentialRunner.start(this.#etcd, this.#transport);
    this.#operationsOnPair += sequence.length;
    this.operationCount += sequence.length;
    try {
      await this.#pair.run(sequence);
    } catch (error) {
      await this.#stop();
      throw error;
    }
  }

  async #stop(): Promise<void> {
    const pair = this.#pair;
    this.#pair = undefined;
    this.#operationsOnPair = 0;
    if (pair === undefined) return;
    addCounts(this.explained, pair.explained);
    addCounts(this.operationCounts, pair.operationCounts);
    await pair.close();
  }
}

function addCounts(to: Map<string, number>, from: ReadonlyMap<string, number>): void {
  for (const [name, times] of from) to.set(name, (to.get(name) ?? 0) + times);
}

const formatCounts = (counts: ReadonlyMap<string, number>): string =>
  [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, times]) => `\n  ${times} x ${name}`)
    .join('');

async function compare(
  etcd: string,
  transport: Transport,
  sequences: fc.Arbitrary<Operation[]>,
  { total, mean, examples }: { total: number; mean: number; examples: readonly Operation[] },
): Promise<void> {
  const servers = new SequenceRunner(etcd, transport);
  try {
    await fc.assert(
      fc.property(sequences, (sequence) => servers.run(sequence)),
      {
        seed: SEED,
        examples: examples.length === 0 ? [] : [[[...examples]]],
        numRuns: Math.ceil(total / mean),
        plugins: [fc.interruptAfterTimeLimit(TIME_LIMIT_MS)],
        endOnFailure: process.env.ROSTER_DIFF_SHRINK === '0',
      },
    );
  } finally {
    await servers.close();
    console.log(
      `${servers.operationCount} operations over ${transport} have been compared${formatCounts(servers.operationCounts)}\nexplained differences:${formatCounts(servers.explained)}`,
    );
  }
  expect(servers.operationCount).toBeGreaterThan(0);
}

describe('Roster responds like etcd', () => {
  const timeout = TIME_LIMIT_MS + 60_000;

  it('over gRPC', { timeout }, async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    await compare(etcd, 'grpc', buildSequence(operation), {
      ...SHORT_SEQUENCES,
      total: OPERATION_COUNT,
      examples: largeResponses,
    });
  });

  it('as JSON over HTTP/1.1', { timeout }, async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    await compare(etcd, 'json', buildSequence(unaryOperation), {
      ...SHORT_SEQUENCES,
      total: OPERATION_COUNT * JSON_SHARE,
    });
  });

  it('over gRPC with authentication', { timeout }, async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    await compare(etcd, 'grpc', authSequence, { ...LONG_SEQUENCES, total: OPERATION_COUNT * AUTH_SHARE });
  });

  it('as JSON over HTTP/1.1 with authentication', { timeout }, async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    await compare(etcd, 'json', unaryAuthSequence, {
      ...LONG_SEQUENCES,
      total: OPERATION_COUNT * AUTH_SHARE * JSON_SHARE,
    });
  });

  it('except for unknown enum names, which etcd has treated as the default since 3.6', async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    const pair = await DifferentialRunner.start(etcd, 'json');
    try {
      const body = '{"key": "YQ==", "sort_order": "SIDEWAYS"}';
      expect((await pair.etcd.post('/v3/kv/range', body)).status).toBe(400);
      expect((await pair.roster.post('/v3/kv/range', body)).status).toBe(200);
    } finally {
      await pair.close();
    }
  });

  it('to invalid JSON requests', async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    const pair = await DifferentialRunner.start(etcd, 'json');
    try {
      for (const body of INVALID_JSON_BODIES) {
        const [expected, actual] = await Promise.all(
          [pair.etcd, pair.roster].map(async (side) => {
            const response = await side.post('/v3/kv/range', body);
            // Each parser words its errors differently, so only the codes are compared.
            return { body, status: response.status, code: (JSON.parse(response.body) as { code: number }).code };
          }),
        );
        expect(actual).toEqual(expected);
        expect(expected!.status).toBe(400);
      }
    } finally {
      await pair.close();
    }
  });
});

describe('differences from etcd 3.4', () => {
  const etcd = findPeer('etcd-oldest') ?? '';
  // All tests share the servers because every sequence cleans up after itself.
  const servers = { grpc: new SequenceRunner(etcd, 'grpc'), json: new SequenceRunner(etcd, 'json') };
  afterAll(async () => {
    await servers.grpc.close();
    await servers.json.close();
  });

  it.skipIf(etcd === '').each(differences)('$name', async ({ name, reproSteps, transport }) => {
    const pair = servers[transport ?? 'grpc'];
    const before = pair.countExplained(name);
    await pair.run(reproSteps);
    expect(pair.countExplained(name)).toBeGreaterThan(before);
  });
});
