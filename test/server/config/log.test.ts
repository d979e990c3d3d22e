import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { UsageError } from '../../../core/util/usage-error.ts';
import { createLogger } from '../../../server/config/log.ts';

const directory = mkdtempSync(join(tmpdir(), 'roster-log-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

describe('--log-outputs', () => {
  it('appends to every file', async () => {
    const [one, two] = [join(directory, 'one'), join(directory, 'two')];
    createLogger({ level: 'info', format: 'json', outputs: [one] }).info('first');
    const readLastLine = (path: string) => readFileSync(path, 'utf8').trimEnd().split('\n').at(-1)!;
    await expect.poll(() => readLastLine(one), { timeout: 20_000 }).toContain('"msg":"first"');
    createLogger({ level: 'warn', format: 'json', outputs: [one, two] }).warn({ a: 1 }, 'second');
    for (const path of [one, two]) {
      await expect.poll(() => readLastLine(path), { timeout: 20_000 }).toContain('"msg":"second"');
      expect(JSON.parse(readLastLine(path))).toMatchObject({ level: 'warn', ts: expect.any(String), a: 1 });
      expect(statSync(path).mode & 0o777).toBe(0o600);
    }
    expect(readFileSync(one, 'utf8').split('\n')).toHaveLength(3);
  });

  it('writes text with --log-format console', async () => {
    const path = join(directory, 'text');
    createLogger({ level: 'info', format: 'console', outputs: [path] }).info({ a: 'b' }, 'hello');
    await expect.poll(() => readFileSync(path, 'utf8'), { timeout: 20_000 }).toMatch(/^\S+Z info hello a="b"\n$/);
  });

  it('rejects a file that cannot be opened', () => {
    const write = () => createLogger({ level: 'info', format: 'json', outputs: [join(directory, 'no', 'file')] });
    expect(write).toThrow(UsageError);
    expect(write).toThrow('--log-outputs: ENOENT');
  });
});
