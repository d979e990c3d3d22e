/**
 * `npm run bench -- cores`: evaluates whether dedicated connection threads would pay off. Runs the production code in
 * front of a simulated state machine (cores-server.ts), alternating between a single thread and worker threads.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { median } from '../support/histogram.ts';
import { Load } from '../support/load.ts';
import { readCpuSeconds } from '../support/proc.ts';
import { CONNECTIONS_MAX, randomPuts } from '../support/puts.ts';

const help = `npm run bench -- cores [options]
  --workers 0,1,2    threads for connections; 0: everything on one thread
  --work 0,15        microseconds that a put takes in the state machine
  --clients 1,1000
  --seconds 4        length of one run
  --rounds 3         runs of each, alternating`;

interface Measurement {
  readonly perSecond: number;
  readonly p99Ms: number;
  /** CPU time per call across all server threads, in microseconds. */
  readonly cpuMicros: number;
  /** Main thread time per call, in microseconds. Its reciprocal caps throughput regardless of core count. */
  readonly mainThreadMicros: number;
}

export async function benchCores(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      workers: { type: 'string', default: '0,1,2' },
      work: { type: 'string', default: '0,15' },
      clients: { type: 'string', default: '1,1000' },
      seconds: { type: 'string', default: '4' },
      rounds: { type: 'string', default: '3' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const parseNumbers = (text: string): number[] => text.split(',').map(Number);
  const [seconds, rounds] = [Number(values.seconds), Number(values.rounds)];
  console.log(`${availableParallelism()} cores, the load generator on one of them; medians of ${rounds} rounds\n`);
  for (const micros of parseNumbers(values.work)) {
    for (const clients of parseNumbers(values.clients)) {
      console.log(`a put takes ${micros} us in the state machine; ${clients} client${clients === 1 ? '' : 's'}`);
      const all = new Map<number, Measurement[]>(parseNumbers(values.workers).map((workers) => [workers, []]));
      for (let round = 0; round < rounds; round++) {
        for (const [workers, runs] of all) runs.push(await measure(workers, micros, clients, seconds));
      }
      for (const [workers, runs] of all) printResults(workers, runs);
      console.log();
    }
  }
}

async function measure(workers: number, micros: number, clients: number, seconds: number): Promise<Measurement> {
  const program = fileURLToPath(new URL('./cores-server.js', import.meta.url));
  const server = spawn(process.execPath, [program, String(workers), String(micros)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface({ input: server.stdout! })[Symbol.asyncIterator]();
  try {
    const ports = JSON.parse((await lines.next()).value!) as number[];
    const connections = Math.min(clients, CONNECTIONS_MAX);
    const load = await Load.open({ ports, clients, connections, kinds: [randomPuts] });
    try {
      await load.run(1000);
      await readBusyMs(server, lines);
      const cpuBefore = await readCpuSeconds(server.pid!);
      const { perSecond, latencyMs } = await load.run(seconds * 1000);
      const [busyMs, cpu] = [await readBusyMs(server, lines), (await readCpuSeconds(server.pid!)) - cpuBefore];
      const calls = latencyMs.count;
      return {
        perSecond,
        p99Ms: latencyMs.percentile(0.99),
        cpuMicros: (cpu * 1e6) / calls,
        mainThreadMicros: (busyMs * 1e3) / calls,
      };
    } finally {
      load.close();
    }
  } finally {
    server.kill();
  }
}

/** Returns the main thread's busy time since the previous call, in milliseconds. */
async function readBusyMs(server: ChildProcess, lines: AsyncIterator<string>): Promise<number> {
  server.stdin!.write('\n');
  return Number((await lines.next()).value!);
}

function printResults(workers: number, runs: readonly Measurement[]): void {
  const computeMedian = (select: (figures: Measurement) => number): number => median(runs.map(select));
  const name = workers === 0 ? 'one thread' : `${workers} worker${workers === 1 ? '' : 's'}`;
  const main = computeMedian(({ mainThreadMicros }) => mainThreadMicros);
  console.log(
    `  ${name.padEnd(11)} ${computeMedian(({ perSecond }) => perSecond).toFixed(0)}/s, p99 ${computeMedian(({ p99Ms }) => p99Ms).toFixed(2)} ms; ` +
      `a call: ${computeMedian(({ cpuMicros }) => cpuMicros).toFixed(1)} us of all threads, ${main.toFixed(1)} us of the main one ` +
      `(alone it would reach ${(1e6 / main).toFixed(0)}/s)`,
  );
}
