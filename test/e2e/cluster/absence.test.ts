import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Ledger } from '../../support/ledger.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { type RejoinResult, runAbsenceRound } from './absence.ts';
import { Cluster } from './cluster.ts';

/**
 * Tests a member that rejoins a cluster whose current leader it has never seen. The test prints the timings, but only
 * asserts a limit generous enough for slow machines.
 * To benchmark: `ABSENCE_ROUNDS=20 ABSENCE_LIMIT_MS=10000 npx vitest run test/e2e/cluster/absence.test.ts`.
 */
const rounds = readEnvInteger('ABSENCE_ROUNDS', byTier({ ci: 1, soak: 20 }));
const limitMs = readEnvInteger('ABSENCE_LIMIT_MS', 60_000);
const ROUND_MS = 60_000;

describe('a member that restarts after other members were replaced', () => {
  let cluster: Cluster;
  const results: RejoinResult[] = [];
  const ledger = new Ledger();
  beforeAll(async () => {
    // With one of three members down, the strict reconfiguration check would reject replacing another member.
    cluster = await Cluster.start({ kind: 'roster', size: 3, flags: ['--strict-reconfig-check=false'] });
  }, ROUND_MS);
  afterAll(async () => {
    await cluster?.stop();
    const formatMax = (field: 'backMs' | 'sinceListeningMs') =>
      Math.max(...results.map((result) => result[field])).toFixed(0);
    console.log(
      `${results.length} returns to strangers: longest ${formatMax('backMs')} ms from the start of the process, ${formatMax('sinceListeningMs')} ms from when it listens; ${ledger.acknowledged.length} writes acknowledged`,
    );
  });

  it(`rejoins with every acknowledged write, ${rounds} times`, { timeout: rounds * ROUND_MS }, async () => {
    for (let round = 0; round < rounds; round++) {
      // Stop the oldest member, and replace one or both of the others.
      const absent = cluster.members[0]!;
      const result = await runAbsenceRound(cluster, absent, 1 + (round % 2), ledger);
      results.push(result);
      if (rounds > 2) process.stderr.write(`round ${round + 1}: ${JSON.stringify(result)}\n`);
      expect(result.problems).toEqual([]);
      expect(result.backMs).toBeLessThan(limitMs);
      cluster.members.push(cluster.members.shift()!);
    }
    expect(ledger.acknowledged.length).toBeGreaterThan(rounds * 10);
  });
});
