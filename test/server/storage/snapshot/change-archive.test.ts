import { appendFile, mkdtemp, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { formatBackupPath, listBackupFiles } from '../../../../server/storage/snapshot/backup-directory.ts';
import { encodeArchiveRecord, readArchivedChanges } from '../../../../server/storage/snapshot/change-archive.ts';

describe('archived changes', () => {
  const START = Date.parse('2026-01-31T12:00:00Z');
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-archive-'));
  });
  afterEach(() => rm(directory, { recursive: true }));

  /**
   * Writes an archive file that starts after revision `after`, with one change per revision from `first` to `last`, one
   * second apart.
   */
  const writeArchive = async (after: number, first: number, last: number) => {
    const path = formatBackupPath(directory, 'changes', START + after * 1000, after);
    await writeFile(path, encodeArchiveRecord({ time_ms: START + after * 1000, revision: after, events: [] }));
    for (let revision = first; revision <= last; revision++) {
      const kv = { key: `k${revision}`, create_revision: revision, mod_revision: revision, version: 1, lease: 0n };
      const events = [{ type: 0, kv: { ...kv, value: Buffer.from('v') } }];
      await appendFile(path, encodeArchiveRecord({ time_ms: START + revision * 1000, revision, events }));
    }
    return path;
  };
  const read = async (after: number, untilMs = Number.POSITIVE_INFINITY) => {
    const revisions: number[] = [];
    for await (const { revision } of readArchivedChanges(directory, after, untilMs)) revisions.push(revision);
    return revisions;
  };

  it('are read from all required files, up to the given time', async () => {
    await writeArchive(1, 2, 5);
    await writeArchive(5, 6, 9);
    expect((await listBackupFiles(directory, 'changes')).map(({ timeMs }) => timeMs)).toEqual([
      START + 1000,
      START + 5000,
    ]);
    expect(await read(3)).toEqual([4, 5, 6, 7, 8, 9]);
    expect(await read(7)).toEqual([8, 9]);
    expect(await read(20)).toEqual([]);
    expect(await read(3, START + 6500)).toEqual([4, 5, 6]);
    expect(await read(3, START + 4000)).toEqual([4]);
  });

  it('continue in the next file after a truncated record', async () => {
    const path = await writeArchive(1, 2, 5);
    const { size } = await stat(path);
    await truncate(path, size - 3);
    expect(await read(1)).toEqual([2, 3, 4]);
    await writeArchive(4, 5, 6);
    expect(await read(1)).toEqual([2, 3, 4, 5, 6]);
  });

  it('are rejected if required revisions are missing', async () => {
    await writeArchive(1, 2, 3);
    await writeArchive(5, 6, 7);
    await expect(read(1)).rejects.toThrow(
      `${directory} is missing revisions 4 to 5; use --until 2026-01-31T12:00:03.000Z to restore to the last point before the gap`,
    );
    expect(await read(1, START + 3000)).toEqual([2, 3]);
    expect(await read(5)).toEqual([6, 7]);
  });
});
