/**
 * `npm run bench -- console`: measures the load that open consoles put on the store, and whether the watch screen keeps
 * up.
 */
import { parseArgs } from 'node:util';
import { median } from '../support/histogram.ts';
import { Load } from '../support/load.ts';
import { CONNECTIONS_MAX, randomPuts, warmUp } from '../support/puts.ts';
import { type ClusterUnderTest, startServers } from '../support/servers.ts';
import { readClusterCpuSeconds } from '../workloads/section.ts';
import { ConsolePage, type Screen } from './console-page.ts';
import { measureWatchScreen } from './watch-screen.ts';

const help = `npm run bench -- console [options]
  --consoles 10       pages that are open beside the puts
  --clients 100       clients that put, each in a closed loop
  --rounds 5          runs without and with the pages, alternating
  --seconds 5         length of one run
  --changes 1000      changes per second that the watch screen shows
  --browser PATH      the browser that shows it (default: /usr/bin/chromium); '' leaves this part out`;

export async function benchConsole(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      consoles: { type: 'string', default: '10' },
      clients: { type: 'string', default: '100' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '5' },
      changes: { type: 'string', default: '1000' },
      browser: { type: 'string', default: '/usr/bin/chromium' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const seconds = Number(values.seconds);
  const cluster = await startServers('roster', 1);
  try {
    await warmUp(cluster);
    const settings = { clients: Number(values.clients), rounds: Number(values.rounds), seconds };
    for (const screen of ['overview', 'watch'] as const) {
      await comparePuts(cluster, screen, Number(values.consoles), settings);
    }
    if (values.browser === '') return;
    const perSecond = Number(values.changes);
    const { port } = cluster.members[0]!;
    const { changes, keystrokeLatencyMs } = await measureWatchScreen(port, values.browser, perSecond, 2 * seconds);
    const [p50, p99] = [0.5, 0.99].map((p) => keystrokeLatencyMs.percentile(p).toFixed(0));
    console.log(`the watch screen at ${perSecond} changes/s: all ${changes} were shown`);
    console.log(
      `  from a key to its letter: p50 ${p50} ms, p99 ${p99} ms, longest ${keystrokeLatencyMs.maxMs.toFixed(0)} ms`,
    );
  } finally {
    await cluster.stop();
  }
}

interface PutSettings {
  clients: number;
  rounds: number;
  seconds: number;
}

async function comparePuts(cluster: ClusterUnderTest, screen: Screen, consoles: number, settings: PutSettings) {
  const { port } = cluster.members[0]!;
  const { clients, rounds, seconds } = settings;
  const load = await Load.open({ ports: [port], clients, connections: CONNECTIONS_MAX, kinds: [randomPuts] });
  const run = async () => {
    const before = await readClusterCpuSeconds(cluster);
    const { perSecond, latencyMs } = await load.run(seconds * 1000);
    const cpuUs = (((await readClusterCpuSeconds(cluster)) - before) * 1e6) / latencyMs.count;
    return { perSecond, p99: latencyMs.percentile(0.99), cpuUs };
  };
  const baseline: Awaited<ReturnType<typeof run>>[] = [];
  const withPages: typeof baseline = [];
  let changes = 0;
  try {
    await run();
    for (let i = 0; i < rounds; i++) {
      baseline.push(await run());
      const pages = await Promise.all(Array.from({ length: consoles }, () => ConsolePage.open(port, screen)));
      withPages.push(await run());
      for (const page of pages) {
        changes += page.changes;
        page.close();
      }
    }
  } finally {
    load.close();
  }
  const report = (name: string, runs: typeof baseline) => {
    const computeMedian = (metric: 'perSecond' | 'p99' | 'cpuUs') => median(runs.map((result) => result[metric]));
    const [rate, p99, cpu] = [
      computeMedian('perSecond').toFixed(0),
      computeMedian('p99').toFixed(2),
      computeMedian('cpuUs').toFixed(0),
    ];
    console.log(`  ${name.padEnd(7)} ${rate.padStart(7)} puts/s   p99 ${p99} ms   ${cpu} us of processor time per put`);
  };
  console.log(`${clients} clients put, beside ${consoles} pages with the screen ${screen}`);
  report('alone', baseline);
  report('beside', withPages);
  const ratios = withPages.map(({ perSecond }, i) => perSecond / baseline[i]!.perSecond);
  const [low, high] = [Math.min(...ratios), Math.max(...ratios)].map((ratio) => ratio.toFixed(2));
  const changesPerPage = Math.round(changes / rounds / consoles / seconds);
  console.log(`  ratio ${median(ratios).toFixed(2)} (${low} to ${high}); each page got ${changesPerPage} changes/s\n`);
}
