/** Measures one reader, or one `rosterctl` command, on a filled store. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { sleep } from '../../lib/async/wait.ts';
import { waitForIdle } from '../agents/wait-until.ts';
import { median } from '../support/histogram.ts';
import { readMemory, readPreciseCpuMs } from '../support/proc.ts';
import { resolveEntryPoint } from '../support/programs.ts';
import type { SyntheticCatalog } from './catalog.ts';
import type { StartReader } from './readers.ts';
import type { BenchmarkedStore } from './stores.ts';

export interface CatalogCost {
  /** From the start of the process to its first complete output. */
  readonly startMs: number;
  /** From sending a change to the output that reflects it. */
  readonly changeMs?: number;
  readonly cpuMsPerChange?: number;
  readonly mib?: number;
  readonly storeMib?: number;
}

/** The renderer paces changes that follow each other within a second. */
const PAUSE_MS = 1_200;

/** Leaves the store with the catalog that it had before. */
export async function measureReader(
  start: StartReader,
  store: BenchmarkedStore,
  catalog: SyntheticCatalog,
): Promise<CatalogCost> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-bench-catalog-'));
  const cleanups = [() => rm(directory, { recursive: true, force: true }), () => store.remove(catalog.additions)];
  try {
    const instances = [...catalog.instances];
    const startedMs = performance.now();
    const { pid, stop, waitFor } = await start(directory, store.endpoint);
    cleanups.push(stop);
    const startMs = (await waitFor(instances)) - startedMs;
    await sleep(PAUSE_MS);
    await waitForIdle(pid);

    const cpuBeforeMs = await readPreciseCpuMs(pid);
    const times: number[] = [];
    for (const addition of catalog.additions) {
      instances.push(addition);
      const send = async (): Promise<number> => {
        await sleep(PAUSE_MS);
        const sentMs = performance.now();
        await store.add([addition]);
        return sentMs;
      };
      const [seenMs, sentMs] = await Promise.all([waitFor(instances), send()]);
      times.push(seenMs - sentMs);
    }
    // Work that follows the output, such as garbage collection, is part of the last change.
    await waitForIdle(pid);
    const cpuMsPerChange = ((await readPreciseCpuMs(pid)) - cpuBeforeMs) / times.length;
    const [mib, storeMib] = [await readResidentMib(pid), await readResidentMib(store.pid)];
    return { startMs, changeMs: median(times), cpuMsPerChange, mib, storeMib };
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

export async function measureCommand(
  checkout: string | undefined,
  args: readonly string[],
  { endpoint }: BenchmarkedStore,
): Promise<CatalogCost> {
  const startedMs = performance.now();
  const command = [resolveEntryPoint('ctl', checkout), '--endpoints', endpoint, ...args];
  await promisify(execFile)(process.execPath, command, { maxBuffer: Number.POSITIVE_INFINITY });
  return { startMs: performance.now() - startedMs };
}

async function readResidentMib(pid: number): Promise<number> {
  return (await readMemory(pid)).residentBytes / 2 ** 20;
}
