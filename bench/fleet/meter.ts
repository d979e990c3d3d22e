/** Collects cumulative counters from the cluster members. */
import { readCpuSeconds } from '../support/proc.ts';
import type { MemberUnderTest } from '../support/servers.ts';

const METRICS = {
  requests: /^grpc_server_msg_received_total\S* (\S+)$/gm,
  bytes: /^etcd_network_client_grpc_(?:sent|received)_bytes_total (\S+)$/gm,
  expiredLeases: /^etcd_debugging_server_lease_expired_total (\S+)$/gm,
} as const;

export type StoreCounts = Record<keyof typeof METRICS | 'storeCpuSeconds', number>;

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export async function readTotalCpuSeconds(pids: readonly number[]): Promise<number> {
  return sum(await Promise.all(pids.map(readCpuSeconds)));
}

export class Meter {
  readonly #members: readonly MemberUnderTest[];
  /** The latest reading of each process, so that totals continue across restarts. */
  readonly #readings = new Map<number, StoreCounts>();

  constructor(members: readonly MemberUnderTest[]) {
    this.#members = members;
  }

  async read(): Promise<StoreCounts> {
    for (const { pid, port } of this.#members) {
      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`, { headers: { connection: 'close' } })).text();
      const counts = collectMetrics((name) => sum([...text.matchAll(METRICS[name])].map(([, value]) => Number(value))));
      this.#readings.set(pid, { ...counts, storeCpuSeconds: await readCpuSeconds(pid) });
    }
    const total = (name: keyof StoreCounts): number => sum([...this.#readings.values()].map((counts) => counts[name]));
    return { ...collectMetrics(total), storeCpuSeconds: total('storeCpuSeconds') };
  }
}

function collectMetrics(read: (name: keyof typeof METRICS) => number): Record<keyof typeof METRICS, number> {
  return { requests: read('requests'), bytes: read('bytes'), expiredLeases: read('expiredLeases') };
}
