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
import { type ApplicationReport, PROGRAMS_PREFIX } from '../../model/releases/report.ts';
import { Histogram } from '../support/histogram.ts';
import { cpuSecondsOf, memoryOf } from '../support/proc.ts';
import { type ClusterUnderTest, type ServerName, startServers } from '../support/servers.ts';

const help = `npm run bench -- releases [options]
  --programs 5000     programs that follow the configuration, each with its own connection
  --processes 4       processes that run them
  --idle 10           seconds without a change, to count writes
  --elsewhere 20      releases of another configuration, for the cost of watching all numbers
  --server roster     or etcd`;

const PREFIX = '/config/web/';
const LOOK_MS = 50;

interface Answer {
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
    await fleet.reported(1, fleet.programs);
    const { residentBytes } = await memoryOf(fleet.pid);
    console.log(`${fleet.programs} programs on ${values.server} started within ${seconds(startMs)} s`);
    console.log(`  the store has ${Math.round(residentBytes / 2 ** 20)} MiB`);
    await fleet.idle(Number(values.idle));
    await fleet.release(2, fleet.programs, 'version=2');
    const few = Math.ceil(fleet.programs / 10);
    await fleet.release(3, few, 'version=3', '--canary', '10%');
    await fleet.promote(3, fleet.programs - few);
    await fleet.elsewhere(Number(values.elsewhere));
  } finally {
    await fleet.stop();
    await cluster.stop();
  }
}

const seconds = (sinceMs: number): string => ((performance.now() - sinceMs) / 1_000).toFixed(1);

class Fleet {
  readonly programs: number;
  readonly pid: number;
  readonly #endpoint: string;
  readonly #client: Client;
  readonly #children: ChildProcess[] = [];

  constructor(cluster: ClusterUnderTest, programs: number) {
    const [member] = cluster.members;
    this.programs = programs;
    this.pid = member!.pid;
    this.#endpoint = `127.0.0.1:${member!.port}`;
    this.#client = new Client({ endpoints: [this.#endpoint], timeoutMs: 60_000 });
  }

  async start(processes: number): Promise<void> {
    const each = Math.ceil(this.programs / processes);
    for (let first = 0; first < this.programs; first += each) {
      const count = Math.min(each, this.programs - first);
      const script = fileURLToPath(new URL('release-programs.js', import.meta.url));
      this.#children.push(fork(script, [this.#endpoint, PREFIX, String(first), String(count)]));
    }
    await Promise.all(this.#children.map((child) => once(child, 'message')));
  }

  async stop(): Promise<void> {
    await Promise.all(
      this.#children.map((child) => {
        const gone = once(child, 'exit');
        child.kill('SIGKILL');
        return gone;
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
  async reported(release: number, count: number): Promise<void> {
    for (;;) {
      const { kvs } = await this.#client.getPrefix(PROGRAMS_PREFIX);
      const records = kvs.map(({ value }) => JSON.parse(Buffer.from(value).toString()) as ApplicationReport);
      if (records.filter((record) => record.runs[PREFIX] === release).length >= count) return;
      await sleep(LOOK_MS * 4);
    }
  }

  async idle(secondsMax: number): Promise<void> {
    const [revision, cpu] = [await this.#revision(), await cpuSecondsOf(this.pid)];
    await sleep(secondsMax * 1_000);
    const share = ((await cpuSecondsOf(this.pid)) - cpu) / secondsMax;
    const writes = (await this.#revision()) - revision;
    console.log(`  idle for ${secondsMax} s: ${writes} writes, ${(share * 100).toFixed(1)} % of a core`);
  }

  /** Publishes and measures a release that `count` applications receive. */
  async release(number: number, count: number, ...args: string[]): Promise<void> {
    await this.#measured(`release ${number} for ${count}`, number, count, () => this.publish(PREFIX, ...args));
  }

  /** Promotes the canary and measures it. `count` is the number of applications that were not in the canary. */
  async promote(number: number, count: number): Promise<void> {
    const total = this.programs;
    await this.#measured(
      `release ${number} for all others`,
      number,
      total,
      () => this.publish(`${PREFIX}@${number}`),
      count,
    );
  }

  async #measured(name: string, release: number, count: number, publish: () => Promise<void>, changed = count) {
    const [revision, cpu] = [await this.#revision(), await cpuSecondsOf(this.pid)];
    const startMs = Date.now();
    await publish();
    const doneMs = Date.now() - startMs;
    let times: number[] = [];
    while (times.length < count) {
      await sleep(LOOK_MS);
      times = (await this.#ask({ arrivals: String(release) })).flatMap((answer) => answer.times);
    }
    const latencies = new Histogram();
    for (const time of times) if (time >= startMs) latencies.record(time - startMs);
    await this.reported(release, count);
    const reportedMs = Date.now() - startMs;
    const writes = (await this.#revision()) - revision - 1;
    const [p50, longest] = [latencies.percentile(0.5), latencies.maxMs].map((ms) => ms.toFixed(0));
    console.log(`  ${name}: published after ${doneMs} ms`);
    console.log(`    ${changed} programs have it after ${p50} ms (p50), the last one after ${longest} ms`);
    console.log(`    all have told so after ${reportedMs} ms, with ${writes} writes`);
    console.log(`    ${((await cpuSecondsOf(this.pid)) - cpu).toFixed(2)} s of the store's processor time`);
  }

  /**
   * Measures the cost of releases to another configuration, with applications watching either their own release number
   * or all release numbers.
   */
  async elsewhere(releases: number): Promise<void> {
    const measure = async (which: string, from: number, expected: number) => {
      const cpu = await cpuSecondsOf(this.pid);
      for (let i = 0; i < releases; i++) await this.publish('/config/other/', `version=${from + i}`);
      for (let events = -1; events < expected; ) {
        events = (await this.#ask({})).reduce((sum, answer) => sum + answer.events, 0);
      }
      const each = (((await cpuSecondsOf(this.pid)) - cpu) * 1_000) / releases;
      console.log(`  a release elsewhere, ${which}: ${each.toFixed(1)} ms of the store's processor time`);
    };
    await measure('programs watch their own number', 0, 0);
    await this.#ask({ watchAll: true });
    await measure('programs watch all numbers', releases, releases * this.programs);
  }

  async #revision(): Promise<number> {
    return (await this.#client.range({ key: 'x' })).header!.revision;
  }

  #ask(question: { arrivals?: string; watchAll?: true }): Promise<Answer[]> {
    return Promise.all(
      this.#children.map(async (child) => {
        const answer = once(child, 'message');
        child.send(question);
        return (await answer)[0] as Answer;
      }),
    );
  }
}
