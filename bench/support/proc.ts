/** Reads process memory, process CPU time and directory disk usage from the kernel. Linux only. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** The time unit in /proc/PID/stat (sysconf _SC_CLK_TCK). It is 100 on every Linux platform that Node supports. */
const TICKS_PER_SECOND = 100;
const STAT_BLOCK_BYTES = 512;

interface Memory {
  readonly residentBytes: number;
  /** Peak resident memory so far. */
  readonly peakBytes: number;
}

export async function readMemory(pid: number): Promise<Memory> {
  const status = await readFile(`/proc/${pid}/status`, 'latin1');
  const read = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]) * 1024;
  return { residentBytes: read('VmRSS'), peakBytes: read('VmHWM') };
}

/** Returns user plus system CPU time across all threads. */
export function readCpuSeconds(pid: number): Promise<number> {
  return readCpuFields(pid, 11);
}

/** Like {@link readCpuSeconds}, but for the children of this process that have exited. */
export function readChildrenCpuSeconds(): Promise<number> {
  return readCpuFields(process.pid, 13);
}

async function readCpuFields(pid: number, userField: number): Promise<number> {
  const text = await readFile(`/proc/${pid}/stat`, 'latin1');
  // The second field is the name, in parentheses, which may contain spaces.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[userField]) + Number(fields[userField + 1])) / TICKS_PER_SECOND;
}

/** Like {@link readCpuSeconds}, but not rounded to 10 ms. Excludes threads that have exited. */
export async function readPreciseCpuMs(pid: number): Promise<number> {
  let ns = 0;
  for (const thread of await readdir(`/proc/${pid}/task`))
    ns += Number.parseInt(await readFile(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').catch(() => '0'), 10);
  return ns / 1e6;
}

/** Returns the allocated size of all files under a directory. Ignores files that are deleted during the scan. */
export async function readDiskUsage(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [])) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) bytes += await readDiskUsage(path);
    else
      bytes +=
        STAT_BLOCK_BYTES *
        (await stat(path)
          .then(({ blocks }) => blocks)
          .catch(() => 0));
  }
  return bytes;
}
