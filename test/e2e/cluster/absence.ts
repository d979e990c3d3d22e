/**
 * Stops a member, replaces other members and transfers leadership to a new one, all under client writes. Then restarts
 * the stopped member, measures how long it takes to rejoin, and checks that it has every acknowledged write.
 */
import { Client } from '../../../client/etcd/client.ts';
import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Ledger } from '../../support/ledger.ts';
import type { Cluster } from './cluster.ts';
import type { Member } from './processes.ts';

export const PREFIX = '/absence/';
const WRITERS_PER_MEMBER = 4;
const WRITE_TIMEOUT_MS = 2_000;
const CHANGE_TIMEOUT_MS = 60_000;

export interface RejoinResult {
  readonly name: string;
  /** Time from process start until the member serves a linearizable read. */
  readonly backMs: number;
  /** Like `backMs`, but measured from when the member starts listening for peers. */
  readonly sinceListeningMs: number;
  /** Acknowledged writes that are missing or incorrect on the member. */
  readonly problems: readonly string[];
}

/**
 * Runs one round: while `absent` is stopped, `replaced` of its peers are replaced, and one of the new members is the
 * leader by the time it restarts.
 */
export async function runAbsenceRound(
  cluster: Cluster,
  absent: Member,
  replaced: number,
  ledger: Ledger,
): Promise<RejoinResult> {
  const originalPeers = cluster.members.filter((member) => member !== absent);
  await absent.kill();
  const stop = new AbortController();
  const clients: Client[] = [];
  const writers = originalPeers.flatMap((member) => {
    const client = new Client({ endpoints: [member.endpoint] });
    clients.push(client);
    return Array.from({ length: WRITERS_PER_MEMBER }, (_, i) =>
      runWriter(client, `${PREFIX}${absent.name}/${member.name}/${i}`, ledger, stop.signal),
    );
  });
  try {
    let newMember: Member | undefined;
    for (const old of originalPeers.slice(0, replaced)) {
      // Add it as a learner, because an additional voter would raise the quorum size while a member is down.
      newMember = await cluster.addMember(true);
      await cluster.removeMember(old);
    }
    await transferLeadership(cluster, newMember!);
    const startedMs = performance.now();
    absent.start();
    const listeningMs = await waitUntilListening(absent);
    await absent.waitUntilHealthy();
    const backMs = performance.now();
    stop.abort();
    await Promise.all(writers);
    const reader = new Client({ endpoints: [absent.endpoint] });
    clients.push(reader);
    const { kvs, revision } = await reader.getPrefix(PREFIX);
    return {
      name: absent.name,
      backMs: backMs - startedMs,
      sinceListeningMs: backMs - listeningMs,
      problems: ledger.findProblems(kvs, revision),
    };
  } finally {
    stop.abort();
    await Promise.all(writers);
    for (const client of clients) client.close();
  }
}

/** Transfers leadership to `member` and waits until it is the leader. */
async function transferLeadership(cluster: Cluster, member: Member): Promise<void> {
  const { header } = await cluster
    .admin(member)
    .status()
    .catch((error: Error) => {
      throw new Error(`${error.message}; ${member.name}:\n${member.tailLog()}`);
    });
  const deadline = Date.now() + CHANGE_TIMEOUT_MS;
  for (;;) {
    const leader = await cluster.leader();
    if (leader === member) return;
    if (Date.now() > deadline) throw new Error(`${member.name} does not become the leader:\n${cluster.tailLogs()}`);
    await cluster
      .admin(leader)
      .moveLeader(header!.member_id)
      .catch(() => sleep(50));
  }
}

async function waitUntilListening(member: Member): Promise<number> {
  while (member.running) {
    const signal = AbortSignal.timeout(1_000);
    const isListening = await fetch(`${member.peerUrl}/version`, { signal }).then(
      ({ ok }) => ok,
      () => false,
    );
    if (isListening) return performance.now();
    await sleep(10);
  }
  throw new Error(`${member.name} has ended:\n${member.tailLog()}`);
}

async function runWriter(client: Client, key: string, ledger: Ledger, stop: AbortSignal): Promise<void> {
  for (let n = 0; !stop.aborted; n++) {
    const value = `${key}#${n}`;
    ledger.recordAttempt(key, value);
    try {
      const { header } = await client.put(key, value, { timeoutMs: WRITE_TIMEOUT_MS });
      ledger.acknowledge(key, value, header!.revision);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      await sleep(20);
    }
  }
}
