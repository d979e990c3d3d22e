import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { readMemoryLimit } from '../../../lib/host/memory-limit.ts';

it.each<[string, string, Record<string, string>, number]>([
  ['no control group', '', {}, totalmem()],
  ['no limit', '0::/a\n', { 'a/memory.max': 'max\n' }, totalmem()],
  ['a container', '0::/\n', { 'memory.max': '1000\n' }, 1_000],
  ['a lower limit on an ancestor', '0::/a/b\n', { 'a/memory.max': '1000\n', 'a/b/memory.max': '2000\n' }, 1_000],
  ['a version 1 container', '4:memory:/docker/1\n0::/\n', { 'memory/memory.limit_in_bytes': '1000\n' }, 1_000],
  ['no version 1 limit', '4:memory:/\n', { 'memory/memory.limit_in_bytes': '9223372036854771712\n' }, totalmem()],
])('finds the memory limit with %s', (_name, groups, files, expected) => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'roster-limit-'));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), text);
  };
  write('proc/7/cgroup', groups);
  for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text);
  expect(readMemoryLimit(7, root.path)).toBe(expected);
});
