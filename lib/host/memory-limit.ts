import { totalmem } from 'node:os';
import { join } from 'node:path';
import { readFileOrEmpty } from '../files/read-file.ts';

/**
 * The bytes that a process may use: the host's memory, or the lowest limit of its control group and that group's ancestors.
 * `process.constrainedMemory()` covers neither other processes nor ancestors. `root` is the root of the file system.
 */
export function readMemoryLimit(pid: number, root = '/'): number {
  const groups = readFileOrEmpty(join(root, `proc/${pid}/cgroup`));
  const [, v1] = /^\d+:memory:(.*)$/m.exec(groups) ?? [];
  const [, v2 = ''] = /^0::(.*)$/m.exec(groups) ?? [];
  const [mount, file] = v1 === undefined ? ['', 'memory.max'] : ['memory', 'memory.limit_in_bytes'];
  const names = (v1 ?? v2).split('/');
  const limits = names.map((_, index) =>
    Number(readFileOrEmpty(join(root, 'sys/fs/cgroup', mount, ...names.slice(0, index + 1), file))),
  );
  return Math.min(totalmem(), ...limits.filter((limit) => limit > 0));
}
