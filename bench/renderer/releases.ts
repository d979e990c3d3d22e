/**
 * `npm run bench -- releases`: runs thousands of applications that watch one configuration. Measures how long a release
 * takes to reach all of them, and how many writes they make during a release and while idle.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Client } from '../../client/index.ts';
import { run } from '../../ctl/cli/run.ts';
import { parseSubscriberReport, SUBSCRIBERS_PREFIX } from '../../model/releases/report.ts';
import { Histogram } from '../support/histogram.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { type ClusterUnderTest, type ServerName, startServers } from '../support/servers.ts';

const help = `npm run bench -- releases [options]
  --programs 5000     programs that follow the configuration, each with its own connection
  --processes 4       processes that run them
  --idle 10           seconds without a change, to count writes
  --elsewhere 20      releases of another configuration, for the cost of watching all numbers
  --server roster     or etcd`;

const PREFIX = '/config/web/';
const POLL_MS = 50;

interface WorkerResponse {
  times: number[];
  events: number;
}

export async function benchReleases(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      programs: { type: 'string', default: '5000' },
      processes: { type: 'string', default: '4' },
      idle: { type: 'string', default: '10' },
      elsewhere: { type: 'string', default: '20' },
      server: { type: 'string', default: 'roster' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const cluster = await startServers(values.server as ServerName, 1);
  const fleet = new Fleet(cluster, Number(values.programs));
  try {
    await fleet.publish(PREFIX, 'version=1', 'pool=10');
    const startMs = performance.now();
    await fleet.start(Number(values.processes));
    await fleet.waitForReports(1, fleet.programs);
    const { residentBytes } = await readMemory(fleet.pid);
    console.log(`${fleet.programs} programs on ${values.server} started within ${formatElapsedSeconds(startMs)} s`);
    console.log(`  the store has ${Math.round(residentBytes / 2 ** 20)} MiB`);
    await fleet.measureIdle(Number(values.idle));
    await fleet.release(2, fleet.programs, 'version=2');
    const canaryCount = Math.ceil(fleet.programs / 10);
    await fleet.release(3, canaryCount, 'version=3', '--canary', '10%');
    await fleet.promote(3, fleet.programs - canaryCount);
    await fleet.measureUnrelatedReleases(Number(values.elsewhere));
  } finally {
    await fleet.stop();
    await cluster.stop();
  }
}

const formatElapsedSeconds = (sinceMs: number): string => ((performance.now() - sinceMs) / 1_000).toFixed(1);

class Fleet {
  readonly programs: number;
  readonly pid: number;
  readonly #endpoint: string;
  readonly #client: Client;
  readonly #children: ChildProcess[] = [];

  constructor(cluster: ClusterUnderTest, size: number) {
    const [member] = cluster.members;
    this.programs = size;
    this.pid = member!.pid;
    this.#endpoint = `127.0.0.1:${member!.port}`;
    this.#client = new Client({ endpoints: [this.#endpoint], timeoutMs: 60_000 });
  }

  async start(processes: number): Promise<void> {
    const perProcess = Math.ceil(this.programs / processes);
    for (let first = 0; first < this.programs; first += perProcess) {
      const count = Math.min(perProcess, this.programs - first);
      const script = fileURLToPath(new URL('release-programs.js', import.meta.url));
      this.#children.push(fork(script, [this.#endpoint, PREFIX, String(first), String(count)]));
    }
    await Promise.all(this.#children.map((child) => once(child, 'message')));
  }

  async stop(): Promise<void> {
    await Promise.all(
      this.#children.map((child) => {
        const exited = once(child, 'exit');
        child.kill('SIGKILL');
        return exited;
      }),
    );
    this.#client.close();
  }

  async publish(...args: string[]): Promise<void> {
    const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough().resume(), new PassThrough()];
    const flags = ['--endpoints', this.#endpoint, '--command-timeout', '60s', 'config', 'publish'];
    const io = { stdin, stdout, stderr, env: {}, signal: new AbortController().signal };
    if ((await run([...flags, ...args, '-m', 'bench'], io)) !== 0) throw new Error(String(stderr.read()));
  }

  /** Waits until `count` applications report that they are running the release. */
  async waitForReports(release: number, count: number): Promise<void> {
    for (;;) {
      const { kvs } = await this.#client.getPrefix(SUBSCRIBERS_PREFIX + PREFIX);
      const records = kvs.map(({ value }) => parseSubscriberReport(Buffer.from(value).toString()));
      if (records.filter((record) => record?.runs === release).length >= count) return;
      await sleep(POLL_MS * 4);
    }
  }

  async measureIdle(seconds: number): Promise<void> {
    const [revision, cpu] = [await this.#readRevision(), await readCpuSeconds(this.pid)];
    await sleep(seconds * 1_000);
    const share = ((await readCpuSeconds(this.pid)) - cpu) / seconds;
    const writes = (await this.#readRevision()) - revision;
    console.log(`  idle for ${seconds} s: ${writes} writes, ${(share * 100).toFixed(1)} % of a core`);
  }

  /** Publishes and measures a release that `count` applications receive. */
  async release(number: number, count: number, ...args: string[]): Promise<void> {
    await this.#measurePublish(`release ${number} for ${count}`, number, count, () => this.publish(PREFIX, ...args));
  }

  /** Promotes the canary and measures it. `count` is the number of applications that were not in the canary. */
  async promote(number: number, count: number): Promise<void> {
    const total = this.programs;
    await this.#measurePublish(
      `release ${number} for all others`,
      number,
      total,
      () => this.publish(`${PREFIX}@${number}`),
      count,
    );
  }

  async #measurePublish(name: string, release: number, count: number, publish: () => Promise<void>, changed = count) {
    const [revision, cpu] = [await this.#readRevision(), await readCpuSeconds(this.pid)];
    const startMs = Date.now();
    await publish();
    const doneMs = Date.now() - startMs;
    let times: number[] = [];
    while (times.length < count) {
      await sleep(POLL_MS);
      times = (await this.#broadcast({ arrivals: String(release) })).flatMap((response) => response.times);
    }
    const latencies = new Histogram();
    for (const time of times) if (time >= startMs) latencies.record(time - startMs);
    await this.waitForReports(release, count);
    const reportedMs = Date.now() - startMs;
    const writes = (await this.#readRevision()) - revision - 1;
    const [p50, longest] = [latencies.percentile(0.5), latencies.maxMs].map((ms) => ms.toFixed(0));
    console.log(`  ${name}: published after ${doneMs} ms`);
    console.log(`    ${changed} programs have it after ${p50} ms (p50), the last one after ${longest} ms`);
    console.log(`    all have told so after ${reportedMs} ms, with ${writes} writes`);
    console.log(`    ${((await readCpuSeconds(this.pid)) - cpu).toFixed(2)} s of the store's processor time`);
  }

  /**
   * Measures the cost of releases to another configuration, with applications watching either their own release number
   * or all release numbers.
   */
  async measureUnrelatedReleases(releases: number): Promise<void> {
    const measure = async (label: string, from: number, expected: number) => {
      const cpu = await readCpuSeconds(this.pid);
      for (let i = 0; i < releases; i++) await this.publish('/config/other/', `version=${from + i}`);
      for (let events = -1; events < expected;) {
        events = (await this.#broadcast({})).reduce((sum, response) => sum + response.events, 0);
      }
      const cpuMsPerRelease = (((await readCpuSeconds(this.pid)) - cpu) * 1_000) / releases;
      console.log(`  a release elsewhere, ${label}: ${cpuMsPerRelease.toFixed(1)} ms of the store's processor time`);
    };
    await measure('programs watch their own number', 0, 0);
    await this.#broadcast({ watchAll: true });
    await measure('programs watch all numbers', releases, releases * this.programs);
  }

  async #readRevision(): Promise<number> {
    return (await this.#client.range({ key: 'x' })).header!.revision;
  }

  #broadcast(message: { arrivals?: string; watchAll?: true }): Promise<WorkerResponse[]> {
    return Promise.all(
      this.#children.map(async (child) => {
        const response = once(child, 'message');
        child.send(message);
        return (await response)[0] as WorkerResponse;
      }),
    );
  }
}
