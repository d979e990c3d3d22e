import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Done } from '../../../../core/log/disk.ts';
import { formatSegmentName } from '../../../../core/log/format.ts';
import { createWal, openWal } from '../../../../core/log/open.ts';
import { type RecoveryResult, recover } from '../../../../core/log/recover.ts';
import type { Wal, WalOptions } from '../../../../core/log/wal.ts';
import { crc32 } from '../../../../core/util/crc32.ts';
import { diskError } from '../../../../server/storage/disk/disk-error.ts';
import { LogFiles } from '../../../../server/storage/disk/log-files.ts';
import { entries, entry, formatEntries, IDENTITY, makeHardState, runToCompletion } from '../../../core/log/harness.ts';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'roster-wal-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }));

function fromAsyncCallback(operation: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    let returned = false;
    operation((error) => {
      if (!returned) reject(new Error('called back before it returned'));
      else if (error === undefined) resolve();
      else reject(error);
    });
    returned = true;
  });
}

function openLog(disk: LogFiles, options: WalOptions = { segmentBytes: 65536 }): Promise<Wal> {
  const found = runToCompletion(recover(disk));
  return new Promise((resolve, reject) => {
    const onOpened = (error: Error | undefined, wal: Wal | undefined) =>
      wal === undefined ? reject(error ?? new Error('no log')) : resolve(wal);
    if (found.kind === 'damaged') reject(new Error(found.message));
    else if (found.kind === 'empty') createWal(disk, found, IDENTITY, options, onOpened);
    else openWal(disk, found, options, onOpened);
  });
}

function recoverLog(): RecoveryResult {
  const found = runToCompletion(recover(new LogFiles(directory)));
  if (found.kind !== 'recovered') throw new Error(`expected a log, found ${found.kind}`);
  return found;
}

describe('LogFiles', () => {
  it('computes the same checksum as core', () => {
    const bytes = new Uint8Array(1000).map((_, i) => (i * i) & 0xff);
    expect(new LogFiles(directory).crc32(bytes, 7)).toBe(crc32(bytes, 7));
  });

  it('completes a write whose file is evicted from the descriptor cache meanwhile', async () => {
    const disk = new LogFiles(directory);
    const contents = Object.entries({ 'a.wal': 2 ** 20, 'b.wal': 8, 'c.wal': 8, 'd.wal': 8 }).map(
      ([name, size]) => [name, Buffer.alloc(size, name)] as const,
    );
    for (const [name] of contents) fs.writeFileSync(join(directory, name), '');
    await Promise.all(
      contents.map(([name, bytes]) =>
        fromAsyncCallback((done) => disk.write(name, 0, bytes, { isSingleEntry: false }, done)),
      ),
    );
    await fromAsyncCallback((done) => disk.close(done));
    for (const [name, bytes] of contents) expect(fs.readFileSync(join(directory, name)).equals(bytes), name).toBe(true);
  });

  it('fails writes after the file, its directory or its companion file is removed', async () => {
    const companion = `${directory}-companion`;
    const cases: Record<string, () => void> = {
      'a.wal': () => fs.rmSync(join(directory, 'a.wal')),
      wal: () => fs.renameSync(directory, `${directory}-moved`),
      companion: () => fs.rmSync(companion),
    };
    for (const [name, remove] of Object.entries(cases)) {
      for (const alone of [true, false]) {
        fs.mkdirSync(directory, { recursive: true });
        fs.writeFileSync(companion, '');
        const disk = new LogFiles(directory, { companion: () => companion });
        await fromAsyncCallback((done) => disk.create('a.wal', 4096, [], done));
        const write = () =>
          fromAsyncCallback((done) => disk.write('a.wal', 0, new Uint8Array(8), { isSingleEntry: alone }, done));
        await write();
        expect(disk.lostFile).toBeUndefined();
        remove();
        // LogFiles checks for the companion file ten times per second.
        await expect
          .poll(() => write().then(String, String), { interval: 20 })
          .toContain('removed, moved, or unmounted');
        expect(disk.lostFile).toContain(name);
        await fromAsyncCallback((done) => disk.close(done));
        fs.rmSync(`${directory}-moved`, { recursive: true, force: true });
      }
    }
    fs.rmSync(companion, { force: true });
  });

  it('creates complete, private, zero-padded files', async () => {
    const disk = new LogFiles(directory);
    const content = [new Uint8Array([1, 2]), new Uint8Array([3])];
    await fromAsyncCallback((done) => disk.create('a.wal', 600_000, content, done));
    const bytes = fs.readFileSync(join(directory, 'a.wal'));
    expect(bytes.length).toBe(600_000);
    expect([...bytes.subarray(0, 3)]).toEqual([1, 2, 3]);
    expect(bytes.subarray(3).every((byte) => byte === 0)).toBe(true);
    const stat = fs.statSync(join(directory, 'a.wal'));
    expect(stat.mode & 0o777).toBe(0o600);
    expect(stat.blocks * 512).toBeGreaterThanOrEqual(600_000);
    expect(disk.list()).toEqual(['a.wal']);
    await fromAsyncCallback((done) => disk.close(done));
  });

  it('replaces a file only when the new one is complete', async () => {
    const disk = new LogFiles(directory);
    await fromAsyncCallback((done) => disk.create('a.wal', 16, [new Uint8Array([1])], done));
    function* generateThenFail() {
      yield new Uint8Array([2]);
      throw new Error('the source is gone');
    }
    await expect(fromAsyncCallback((done) => disk.create('a.wal', 16, generateThenFail(), done))).rejects.toThrow(
      'the source is gone',
    );
    expect(disk.list()).toEqual(['a.wal']);
    expect(fs.readFileSync(join(directory, 'a.wal'))[0]).toBe(1);
    await fromAsyncCallback((done) => disk.write('a.wal', 1, new Uint8Array([9]), { isSingleEntry: true }, done));
    await fromAsyncCallback((done) => disk.create('a.wal', 32, [new Uint8Array([3])], done));
    // The write must not use the descriptor of the replaced file.
    await fromAsyncCallback((done) => disk.write('a.wal', 20, new Uint8Array([4]), { isSingleEntry: true }, done));
    const bytes = fs.readFileSync(join(directory, 'a.wal'));
    expect({ bytesCount: bytes.length, bytes0: bytes[0], bytes1: bytes[1], bytes20: bytes[20] }).toEqual({
      bytesCount: 32,
      bytes0: 3,
      bytes1: 0,
      bytes20: 4,
    });
    await fromAsyncCallback((done) => disk.close(done));
  });

  it('writes, reads, renames and removes files', async () => {
    const disk = new LogFiles(directory);
    for (const alone of [true, false]) {
      await fromAsyncCallback((done) => disk.create('a.wal', 4096, [], done));
      await fromAsyncCallback((done) =>
        disk.write('a.wal', 100, new Uint8Array([5, 6, 7]), { isSingleEntry: alone }, done),
      );
      await fromAsyncCallback((done) => disk.rename('a.wal', 'b.wal', done));
      await fromAsyncCallback((done) => disk.write('b.wal', 103, new Uint8Array([8]), { isSingleEntry: alone }, done));
      const into = new Uint8Array(6);
      expect(disk.read('b.wal', 99, into)).toBe(6);
      expect([...into]).toEqual([0, 5, 6, 7, 8, 0]);
      expect(disk.read('b.wal', 4094, into)).toBe(2);
      expect(disk.size('b.wal')).toBe(4096);
      await fromAsyncCallback((done) => disk.remove('b.wal', done));
      expect(disk.list()).toEqual([]);
    }
    await fromAsyncCallback((done) => disk.syncNames(done));
    await fromAsyncCallback((done) => disk.close(done));
  });

  it('includes the failed operation and the path in errors', async () => {
    const disk = new LogFiles(directory);
    const path = join(directory, 'a.wal');
    await expect(
      fromAsyncCallback((done) => disk.write('a.wal', 0, new Uint8Array(1), { isSingleEntry: true }, done)),
    ).rejects.toMatchObject({
      name: 'RosterError',
      message: expect.stringContaining(`cannot write ${path}: ${path} was removed`),
    });
    await expect(fromAsyncCallback((done) => disk.remove('a.wal', done))).rejects.toThrow(`cannot remove ${path}`);
    await expect(fromAsyncCallback((done) => disk.rename('a.wal', 'b.wal', done))).rejects.toThrow(
      `cannot rename ${path}`,
    );
    const missing = new LogFiles(join(directory, 'none'));
    await expect(fromAsyncCallback((done) => missing.create('a.wal', 1, [], done))).rejects.toThrow('cannot create');
    await expect(fromAsyncCallback((done) => missing.syncNames(done))).rejects.toThrow('cannot sync');
    await fromAsyncCallback((done) => disk.close(done));
  });

  it.runIf(fs.existsSync('/dev/full'))('fails writes to a full disk with NoSpace', async () => {
    for (const alone of [true, false]) {
      const disk = new LogFiles('/dev');
      await expect(
        fromAsyncCallback((done) => disk.write('full', 0, new Uint8Array(8), { isSingleEntry: alone }, done)),
      ).rejects.toMatchObject({
        code: 'NoSpace',
        message: 'cannot write /dev/full: no space left on the disk',
      });
      await fromAsyncCallback((done) => disk.close(done));
    }
  });

  it('distinguishes a full disk and an exceeded quota from other errors', () => {
    const error = (code: string) => Object.assign(new Error(`${code}: it failed`), { code });
    expect(diskError('create', '/x', error('ENOSPC')).code).toBe('NoSpace');
    expect(diskError('create', '/x', error('EDQUOT'))).toMatchObject({
      code: 'NoSpace',
      message: 'cannot create /x: disk quota exceeded',
    });
    expect(diskError('write', '/x', error('EIO'))).toMatchObject({
      code: 'Other',
      message: 'cannot write /x: EIO: it failed',
    });
  });

  it('throttles preallocation until the file is needed or abandoned', async () => {
    const disk = new LogFiles(directory);
    const sizeBytes = 64 * 1024 * 1024;
    let room: number | undefined = sizeBytes;
    let callCount = 0;
    const created = fromAsyncCallback((done) =>
      disk.create('a.wal', sizeBytes, [new Uint8Array([1])], done, () => {
        if (++callCount === 3) room = 0;
        return room;
      }),
    );
    await created;
    expect(disk.size('a.wal')).toBe(sizeBytes);
    expect(callCount).toBeLessThan(sizeBytes / (64 * 1024));

    const abandoned = fromAsyncCallback((done) => disk.create('b.wal', sizeBytes, [], done, () => undefined));
    await abandoned;
    expect(disk.list()).toEqual(['a.wal']);
  });

  it('waits for pending operations in close()', async () => {
    const disk = new LogFiles(directory);
    const order: string[] = [];
    disk.create('a.wal', 1_000_000, [], () => order.push('created'));
    await fromAsyncCallback((done) => disk.close(done));
    order.push('closed');
    expect(order).toEqual(['created', 'closed']);
  });

  it('does not wait for throttled preallocation in close()', async () => {
    const disk = new LogFiles(directory);
    const sizeBytes = 512 * 2 ** 20;
    const created = fromAsyncCallback((done) => disk.create('a.wal', sizeBytes, [], done, () => sizeBytes));
    await fromAsyncCallback((done) => disk.close(done));
    await created;
    expect(fs.readdirSync(directory)).toEqual([]);
  });

  it('keeps at most two files open', async () => {
    if (!fs.existsSync('/proc/self/fd')) return;
    const disk = new LogFiles(directory);
    const countOpenFiles = () =>
      fs.readdirSync('/proc/self/fd').filter((fd) => {
        try {
          return fs.readlinkSync(`/proc/self/fd/${fd}`).startsWith(directory);
        } catch {
          return false;
        }
      }).length;
    for (let i = 0; i < 10; i++) {
      await fromAsyncCallback((done) => disk.create(`${i}.wal`, 8, [], done));
      await fromAsyncCallback((done) => disk.write(`${i}.wal`, 0, new Uint8Array(8), { isSingleEntry: true }, done));
    }
    await expect.poll(countOpenFiles).toBe(2);
    await fromAsyncCallback((done) => disk.close(done));
    await expect.poll(countOpenFiles).toBe(0);
  });
});

describe('a Wal on LogFiles', () => {
  it('keeps its entries across clean and abrupt restarts', async () => {
    const log = entries(1, 60, 1, 1000);
    for (let round = 0; round < 6; round++) {
      const disk = new LogFiles(directory, { inline: round % 2 === 0 });
      const wal = await openLog(disk);
      expect(wal.lastIndex).toBe(round * 10);
      const next = log.slice(round * 10, round * 10 + 10);
      await Promise.all(
        next.map((item) =>
          fromAsyncCallback((done) => wal.append([item], item.index === 1 ? makeHardState(1, 0) : undefined, done)),
        ),
      );
      await fromAsyncCallback((done) => wal.append([], makeHardState(1, wal.lastIndex), done));
      // Every other round ends without closing the Wal, as if the process had been killed.
      if (round % 2 === 0) await fromAsyncCallback((done) => wal.close(done));
      await fromAsyncCallback((done) => disk.close(done));
      expect(formatEntries(recoverLog().entries)).toEqual(formatEntries(log.slice(0, round * 10 + 10)));
      expect(recoverLog().tail.trusted).toBe(round % 2 === 0);
    }
    expect(recoverLog().hardState.commit).toBe(60);
  });

  it('creates new segments and recycles released ones', async () => {
    const disk = new LogFiles(directory);
    const wal = await openLog(disk);
    const inodes = new Set<number>();
    for (let i = 1; i <= 400; i++) {
      await fromAsyncCallback((done) => wal.append([entry(i, 1, 2000)], undefined, done));
      if (i % 20 === 0) wal.release(i - 3);
      for (const name of disk.list()) {
        // Files are renamed and removed in the background, so one may be missing here.
        const stat = fs.statSync(join(directory, name), { throwIfNoEntry: false });
        if (stat !== undefined && !name.endsWith('.tmp')) inodes.add(stat.ino);
      }
    }
    await fromAsyncCallback((done) => wal.close(done));
    await fromAsyncCallback((done) => disk.close(done));
    const found = recoverLog();
    expect(found.lastIndex).toBe(400);
    expect(found.firstIndex).toBeGreaterThan(300);
    const segmentCount = Number.parseInt(disk.list().at(-1)!, 16);
    expect(segmentCount).toBeGreaterThan(12);
    expect(inodes.size).toBeLessThan(segmentCount - 2);
  });

  it('reports a truncated file as damaged', async () => {
    const disk = new LogFiles(directory);
    const wal = await openLog(disk);
    await fromAsyncCallback((done) => wal.append(entries(1, 5, 1), undefined, done));
    await fromAsyncCallback((done) => wal.close(done));
    await fromAsyncCallback((done) => disk.close(done));
    fs.truncateSync(join(directory, formatSegmentName(1)), 5000);
    const found = runToCompletion(recover(new LogFiles(directory)));
    expect(found).toMatchObject({ kind: 'damaged', reason: 'wrong-size', file: formatSegmentName(1) });
  });
});
