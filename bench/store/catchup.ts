/**
 * `npm run bench -- catchup`: a follower misses more writes than any log retains, then rejoins while the cluster serves
 * puts. Measures the catch-up time and the client latency on the other members during catch-up.
 */
import { parseArgs } from 'node:util';
import { Load, type LoadResult } from '../support/load.ts';
import { CONNECTIONS_MAX, randomPuts, VALUE_BYTES } from '../support/puts.ts';
import {
  type ClusterUnderTest,
  type MemberUnderTest,
  type ServerName,
  serverNames,
  startServers,
} from '../support/servers.ts';
import { fetchHash, findLeader, waitForCatchUp } from '../support/status.ts';

const help = `npm run bench -- catchup [options]
  --writes 200000     puts while the follower is down
  --clients 10        clients whose latency is measured; they call the two other members in turn
  --seconds 10        length of each measurement before the follower returns
  --folder DIR        folder for the data directories (default: the system's temporary folder)
  --only roster|etcd  measure only this server`;

/** Number of clients that write while the follower is down. */
const BACKLOG_CLIENTS = 200;

interface Settings {
  writes: number;
  clients: number;
  seconds: number;
}

export async function benchCatchup(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      writes: { type: 'string', default: '200000' },
      clients: { type: 'string', default: '10' },
      seconds: { type: 'string', default: '10' },
      folder: { type: 'string' },
      only: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const settings = {
    writes: Number(values.writes),
    clients: Number(values.clients),
    seconds: Number(values.seconds),
  };
  console.log(
    `3 nodes, ${settings.clients} clients put ${VALUE_BYTES}-byte values through two of them; the third is down for ${settings.writes} puts\n`,
  );
  for (const name of serverNames) {
    if (values.only !== undefined && values.only !== name) continue;
    const cluster = await startServers(name, 3, { folder: values.folder });
    try {
      await measureCatchUp(cluster, settings);
    } finally {
      await cluster.stop();
    }
  }
}

async function measureCatchUp(cluster: ClusterUnderTest, { writes, clients, seconds }: Settings): Promise<void> {
  const leader = await findLeader(cluster.members);
  const follower = cluster.members.find((member) => member !== leader)!;
  const ports = cluster.members.filter((member) => member !== follower).map(({ port }) => port);
  const put = { ports, kinds: [randomPuts] as const, connections: CONNECTIONS_MAX };
  const backlogLoad = await Load.open({ ...put, clients: BACKLOG_CLIENTS });
  const load = await Load.open({ ...put, clients });
  try {
    await load.run(2_000);
    const healthy = await load.run(seconds * 1000);
    printPhase(cluster.name, 'all three up', healthy);
    await follower.stop('SIGKILL');
    const filled = await backlogLoad.run((calls) => calls < writes);
    console.log(
      `  ${cluster.name.padEnd(7)} ${writes} puts at ${filled.perSecond.toFixed(0)}/s with the follower down`,
    );
    await load.run(2_000);
    const before = await load.run(seconds * 1000);
    printPhase(cluster.name, 'follower down', before);

    let caughtUp = false;
    const startedMs = performance.now();
    follower.start();
    const [during, tookMs] = await Promise.all([
      load.run(() => !caughtUp),
      waitForCatchUp(follower, leader)
        .then(
          () => performance.now() - startedMs,
          (error: unknown) => error,
        )
        .finally(() => {
          caughtUp = true;
        }),
    ]);
    if (typeof tookMs !== 'number') throw tookMs;
    printPhase(cluster.name, 'catching up', during);
    const formatSlowdown = (other: LoadResult): string =>
      `${(during.latencyMs.percentile(0.99) / other.latencyMs.percentile(0.99)).toFixed(2)}x`;
    console.log(
      `  ${cluster.name.padEnd(7)} caught up ${(tookMs / 1000).toFixed(1)} s after its start; p99 meanwhile ${formatSlowdown(before)} of that with the follower down, ${formatSlowdown(healthy)} of that with all three up; ${await verifyHashes(cluster.members)}\n`,
    );
  } finally {
    backlogLoad.close();
    load.close();
  }
}

function printPhase(name: ServerName, phase: string, { perSecond, latencyMs }: LoadResult): void {
  const at = (p: number) => latencyMs.percentile(p).toFixed(2);
  console.log(
    `  ${name.padEnd(7)} ${phase.padEnd(13)} ${perSecond.toFixed(0).padStart(7)}/s   p50 ${at(0.5)} ms   p99 ${at(0.99)} ms   p99.9 ${at(0.999)} ms`,
  );
}

async function verifyHashes(members: readonly MemberUnderTest[]): Promise<string> {
  const { header } = await fetchHash(members[0]!, 0);
  const hashes = await Promise.all(members.map((member) => fetchHash(member, header!.revision)));
  const same = hashes.every(({ hash }) => hash === hashes[0]!.hash);
  if (!same) throw new Error(`the members' hashes differ: ${hashes.map(({ hash }) => hash).join()}`);
  return 'all three have the same hash';
}
