import { randomBytes } from 'node:crypto';
import { constants, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import {
  INLINE_BYTES_MAX,
  INLINE_OPERATIONS,
  POOLED_OPERATIONS,
  selectFileOperations,
} from '../../../lib/files/file-operations.ts';

const directory = mkdtempSync(join(tmpdir(), 'roster-file-calls-'));
afterAll(() => rmSync(directory, { recursive: true }));

describe.each([
  ['inline', INLINE_OPERATIONS],
  ['pooled', POOLED_OPERATIONS],
])('%s file calls', (_name, calls) => {
  it.each([0, 10, INLINE_BYTES_MAX + 1])('write, rename and read a file of %i bytes', async (size) => {
    const [staged, path, content] = [join(directory, 'staged'), join(directory, 'file'), randomBytes(size)];
    const output = await calls.open(staged, constants.O_WRONLY | constants.O_CREAT, 0o600);
    await calls.write(output, content);
    await calls.fchmod(output, 0o640);
    await calls.close(output);
    await calls.rename(staged, path);
    expect(await calls.lstat(staged)).toBeUndefined();
    const input = await calls.open(path, constants.O_RDONLY);
    const stats = await calls.fstat(input);
    expect(stats.mode & 0o777).toBe(0o640);
    for (const file of [input, path]) expect(content.equals(await calls.read(file, stats))).toBe(true);
    await calls.close(input);
  });

  it('report read and write errors, and leave the descriptor open', async () => {
    const fd = await calls.open(directory, constants.O_RDONLY);
    await expect(calls.read(fd, await calls.fstat(fd))).rejects.toThrow('EISDIR');
    await expect(calls.write(fd, Buffer.from('text'))).rejects.toThrow('EBADF');
    await calls.close(fd);
  });
});

it.runIf(process.platform === 'linux')('runs calls inline only on known local file systems', async () => {
  expect(await selectFileOperations('/dev/shm/file')).toBe(INLINE_OPERATIONS);
  expect(await selectFileOperations('/proc/file')).toBe(POOLED_OPERATIONS);
  expect(await selectFileOperations(join(directory, 'missing/file'))).toBe(POOLED_OPERATIONS);
});
