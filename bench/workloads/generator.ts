/** Measures the load generator against a no-op server, to confirm that it is not the bottleneck. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Load } from '../support/load.ts';
import { computeMetrics, createWorkload } from '../support/measurement.ts';
import { readCpuSeconds } from '../support/proc.ts';
import { CONNECTIONS_MAX, VALUE_BYTES } from '../support/puts.ts';
import { createPutCalls } from './put.ts';
import { type BenchmarkSection, computeWarmUpSeconds, measureAndRecord } from './section.ts';

export const generatorSection: BenchmarkSection = {
  name: 'generator',
  estimateSeconds: (scale) => 1 + scale.clients.length * (computeWarmUpSeconds(scale) + scale.seconds),
  async run(run) {
    const { seconds, clients: clientCounts } = run.scale;
    for (const clients of clientCounts) {
      run.progress(`${clients} clients, against a server that does nothing`);
      const workload = createWorkload('put', { clients, valueBytes: VALUE_BYTES });
      await measureAndRecord(run, workload, 'generator', 0, () =>
        withEmptyServer(async (port, pid) => {
          const ports = [port];
          const load = await Load.open({
            ports,
            clients,
            connections: CONNECTIONS_MAX,
            kinds: [createPutCalls(VALUE_BYTES)],
          });
          try {
            await load.run(computeWarmUpSeconds(run.scale) * 1000);
            const before = await readCpuSeconds(pid);
            const result = await load.run(seconds * 1000);
            return computeMetrics(result, (await readCpuSeconds(pid)) - before);
          } finally {
            load.close();
          }
        }),
      );
    }
  },
};

async function withEmptyServer<T>(use: (port: number, pid: number) => Promise<T>): Promise<T> {
  const program = fileURLToPath(new URL('../support/empty-server.js', import.meta.url));
  const child = spawn(process.execPath, [program], { stdio: ['pipe', 'pipe', 'inherit'] });
  try {
    const port = await new Promise<number>((resolve, reject) => {
      child.stdout.once('data', (text: Buffer) => resolve(Number(text.toString())));
      child.once('exit', () => reject(new Error('the empty server ended')));
    });
    return await use(port, child.pid!);
  } finally {
    child.kill();
  }
}
