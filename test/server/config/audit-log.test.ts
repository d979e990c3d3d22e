import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { UsageError } from '../../../core/util/usage-error.ts';
import { AuditLog, BUFFERED_CHARS_MAX } from '../../../server/config/audit-log.ts';

const directory = mkdtempSync(join(tmpdir(), 'roster-audit-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const readLines = (path: string) =>
  readFileSync(path, 'utf8')
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));

describe('the --audit-log file', () => {
  it('receives every line, including across a rotation', async () => {
    const path = join(directory, 'rotated');
    const audit = await AuditLog.open(path, { warn: () => {} });
    for (let n = 0; n < 1000; n++) audit.add({ n });
    await expect.poll(() => readLines(path).length).toBe(1000);
    renameSync(path, `${path}.1`);
    audit.add({ n: 1000 });
    audit.reopen();
    await expect.poll(() => existsSync(path)).toBe(true);
    audit.add({ n: 1001 });
    await audit.close();
    const all = [...readLines(`${path}.1`), ...readLines(path)];
    expect(all.map(({ n }) => n)).toEqual(Array.from({ length: 1002 }, (_, n) => n));
    expect(all[0]).toEqual({ ts: expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/), n: 0 });
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it.runIf(existsSync('/dev/full'))(
    'buffers lines while the disk is full and reports how many were dropped',
    async () => {
      const path = join(directory, 'full');
      symlinkSync('/dev/full', path);
      const warnings: string[] = [];
      const audit = await AuditLog.open(path, {
        warn: (_fields: object, text: string) => warnings.push(text),
      } as never);
      const text = 'x'.repeat(BUFFERED_CHARS_MAX / 8);
      for (let n = 0; n < 20; n++) audit.add({ n, text });
      await expect.poll(() => warnings).toEqual(['cannot write the audit log; retrying']);
      rmSync(path);
      audit.reopen();
      await expect.poll(() => existsSync(path) && readLines(path).length).toBe(7);
      audit.add({ n: 20 });
      await audit.close();
      const lines = readLines(path);
      expect(lines.map(({ n, lost }) => n ?? { lost })).toEqual([0, 1, 2, 3, 4, 5, 6, { lost: 13 }, 20]);
      expect(warnings).toHaveLength(1);
    },
  );

  it('is rejected if it cannot be opened', async () => {
    const opened = AuditLog.open(join(directory, 'no', 'file'), { warn: () => {} });
    await expect(opened).rejects.toThrow(UsageError);
    await expect(opened).rejects.toThrow('--audit-log: ENOENT');
  });
});
