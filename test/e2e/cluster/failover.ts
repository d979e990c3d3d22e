/**
 * Measures how long writers stall when the leader is killed or stopped. Writers connect only to the other members, so
 * client-side failover time is excluded.
 */
import { Client } from '../../../client/etcd/client.ts';
import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Cluster } from './cluster.ts';
import type { Member } from './processes.ts';

/** Interval between write attempts on each surviving member, regardless of whether earlier attempts have finished. */
const ATTEMPT_INTERVAL_MS = 5;
const ATTEMPT_TIMEOUT_MS = 10_000;
const FAILOVER_TIMEOUT_MS = 60_000;
/** Duration of steady-state writes before and after a handover. */
const STEADY_STATE_MS = 500;
/** Number of writers per surviving member. Each makes one call at a time. */
const WRITERS_PER_MEMBER = 2;

export interface Handover {
  /** Longest gap between two consecutive acknowledgments for a single writer. */
  readonly longestGapMs: number;
  /** Longest period in which no writer received an acknowledgment. */
  readonly longestOutageMs: number;
  readonly acknowledged: number;
  readonly failed: number;
  /** The leader's log output between SIGTERM and its exit. */
  readonly log: string;
}

/**
 * Kills the leader and restarts it. Once it is healthy again, resolves with the milliseconds from the kill until the
 * first write sent after it was acknowledged.
 */
export async function killLeader(cluster: Cluster): Promise<number> {
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader);
  const client = new Client({ endpoints: others.map(({ endpoint }) => endpoint) });
  try {
    // Connect before the kill, as a long-running client already would have.
    for (const { endpoint } of others) await client.put('/failover/before', '', { endpoint });
    const killedMs = performance.now();
    const exited = leader.kill();
    const acknowledgedMs = await waitForFirstAck(client, others);
    await exited;
    leader.start();
    await leader.waitUntilHealthy();
    return acknowledgedMs - killedMs;
  } finally {
    client.close();
  }
}

function waitForFirstAck(client: Client, members: readonly Member[]): Promise<number> {
  const cancellation = new AbortController();
  return new Promise<number>((resolve, reject) => {
    const finish = (settle: () => void): void => {
      clearInterval(timer);
      clearTimeout(deadlineTimer);
      cancellation.abort();
      settle();
    };
    let n = 0;
    const attempt = (): void => {
      for (const { endpoint } of members) {
        const options = { endpoint, timeoutMs: ATTEMPT_TIMEOUT_MS, signal: cancellation.signal };
        client.put('/failover/after', `${n++}`, options).then(
          () => finish(() => resolve(performance.now())),
          (error: unknown) => {
            if (!(error instanceof RosterError)) finish(() => reject(error));
          },
        );
      }
    };
    const timer = setInterval(attempt, ATTEMPT_INTERVAL_MS);
    const deadlineTimer = setTimeout(() => {
      finish(() => reject(new Error(`no write acknowledged within ${FAILOVER_TIMEOUT_MS} ms`)));
    }, FAILOVER_TIMEOUT_MS);
    attempt();
  });
}

/** Stops the leader with SIGTERM while clients write. Resolves once the member is healthy again. */
export async function terminateLeader(cluster: Cluster): Promise<Handover> {
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader);
  const client = new Client({ endpoints: others.map(({ endpoint }) => endpoint) });
  const stop = new AbortController();
  try {
    const writers = others.flatMap((member) =>
      Array.from({ length: WRITERS_PER_MEMBER }, (_, i) =>
        runWriter(client, member, `/handover/${member.name}/${i}`, stop.signal),
      ),
    );
    await sleep(STEADY_STATE_MS);
    const logOffset = leader.tailLog(Infinity).length;
    await leader.terminate();
    const log = leader.tailLog(Infinity).slice(logOffset);
    await sleep(STEADY_STATE_MS);
    leader.start();
    await leader.waitUntilHealthy();
    stop.abort();
    const results = await Promise.all(writers);
    const all = results.flatMap(({ ackTimesMs }) => ackTimesMs).sort((a, b) => a - b);
    return {
      log,
      longestOutageMs: findLongestGap(all),
      longestGapMs: Math.max(...results.map(({ longestGapMs }) => longestGapMs)),
      acknowledged: all.length,
      failed: results.reduce((sum, { failed }) => sum + failed, 0),
    };
  } finally {
    stop.abort();
    client.close();
  }
}

interface WriterResult {
  readonly longestGapMs: number;
  readonly ackTimesMs: readonly number[];
  readonly failed: number;
}

/** Writes values sequentially until `stop` is aborted. Failed writes count toward the gap. */
async function runWriter(client: Client, member: Member, key: string, stop: AbortSignal): Promise<WriterResult> {
  const acknowledgedMs: number[] = [];
  let failed = 0;
  for (let n = 0; !stop.aborted; n++) {
    try {
      await client.put(key, `${n}`, { endpoint: member.endpoint });
      acknowledgedMs.push(performance.now());
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      failed++;
      await sleep(1);
    }
  }
  return { longestGapMs: findLongestGap([...acknowledgedMs, performance.now()]), ackTimesMs: acknowledgedMs, failed };
}

function findLongestGap(times: readonly number[]): number {
  return times.reduce((longest, time, i) => Math.max(longest, time - (times[i - 1] ?? time)), 0);
}
