/** Measures resource use, and decides whether it has leveled off. */
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { vi } from 'vitest';

const PROBE = fileURLToPath(new URL('memory-probe.cjs', import.meta.url));
const MIB = 2 ** 20;

/**
 * The tolerated growth for each unit. A leak of one key or lease per cycle exceeds it within an hour. The heap's allows
 * for the agent's change logs, which fill and halve in turn.
 */
const TOLERANCES = { keys: 60, leases: 30, watchers: 5, descriptors: 2, 'heap MiB': 6, 'resident MiB': 32 } as const;

export interface Measurement {
  readonly subject: string;
  readonly unit: keyof typeof TOLERANCES;
  readonly value: number;
}

/** The processes that `start` spawns can be passed to {@link measureProcess}. */
export async function withMemoryProbe<T>(directory: string, start: () => Promise<T>): Promise<T> {
  vi.stubEnv('NODE_OPTIONS', `--require ${JSON.stringify(PROBE)}`);
  vi.stubEnv('ROSTER_PROBE_DIRECTORY', directory);
  try {
    return await start();
  } finally {
    vi.unstubAllEnvs();
  }
}

export async function measureProcess(directory: string, subject: string, pid: number): Promise<Measurement[]> {
  const descriptors = readdirSync(`/proc/${pid}/fd`).length;
  const { heapUsed, external } = (await json(connect(join(directory, `${pid}.sock`)))) as NodeJS.MemoryUsage;
  // Leaves out mapped files, which the kernel can evict.
  const residentKib = Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]);
  return [
    { subject, unit: 'descriptors', value: descriptors },
    { subject, unit: 'heap MiB', value: (heapUsed + external) / MIB },
    { subject, unit: 'resident MiB', value: residentKib / 1_024 },
  ];
}

export interface Trend {
  readonly name: string;
  readonly earlier: number;
  readonly later: number;
  readonly isLevel: boolean;
}

/** Compares the medians of the two halves of `samples`, which ignores work in flight. Every sample has the same order. */
export function computeTrends(samples: readonly (readonly Measurement[])[]): Trend[] {
  const half = Math.floor(samples.length / 2);
  return samples[0]!.map(({ subject, unit }, index) => {
    const values = samples.map((sample) => sample[index]!.value);
    const [earlier, later] = [findMedian(values.slice(0, half)), findMedian(values.slice(half))];
    return { name: `${subject} ${unit}`, earlier, later, isLevel: later - earlier <= TOLERANCES[unit] };
  });
}

const findMedian = (values: number[]): number =>
  Number(values.sort((a, b) => a - b)[Math.floor(values.length / 2)]!.toFixed(1));
