import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { LmdbBackend } from '../../../../server/storage/disk/lmdb-backend.ts';
import { openError } from '../../../../server/storage/disk/lmdb-check.ts';
import { backendConformance } from '../../../conformance/backend.ts';

backendConformance('LmdbBackend', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-lmdb-'));
  return {
    open: () => new LmdbBackend({ directory }),
    remove: () => rmSync(directory, { recursive: true }),
  };
});

describe('LmdbBackend', () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-lmdb-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  function close(backend: LmdbBackend): Promise<void> {
    return new Promise((resolve, reject) => {
      backend.close((error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  it('creates its directory, including parents', async () => {
    await close(new LmdbBackend({ directory: join(directory, 'member', 'snap') }));
  });

  it('grows beyond its initial address space', async () => {
    const backend = new LmdbBackend({ directory, mapBytesInitial: 2 ** 20 });
    for (let round = 0; round < 8; round++) {
      for (let i = 0; i < 1000; i++) backend.put('key', `${round}-${i}`, Buffer.alloc(1000, round));
      await new Promise<void>((resolve, reject) => {
        backend.commit((error) => (error === undefined ? resolve() : reject(error)));
      });
      expect(backend.get('key', `0-${round}`)).toEqual(Buffer.alloc(1000, 0));
    }
    expect(backend.size().inUse).toBeGreaterThan(8_000_000);
    await close(backend);
    const reopened = new LmdbBackend({ directory, mapBytesInitial: 2 ** 20 });
    expect(reopened.get('key', '7-999')).toEqual(Buffer.alloc(1000, 7));
    await close(reopened);
  });

  it('reuses the space of deleted rows', async () => {
    const backend = new LmdbBackend({ directory });
    const commit = () =>
      new Promise<void>((resolve, reject) => {
        backend.commit((error) => (error === undefined ? resolve() : reject(error)));
      });
    let peak = 0;
    for (let round = 0; round < 40; round++) {
      for (let i = 0; i < 500; i++) {
        backend.put('key', `${round}-${i}`, Buffer.alloc(1000));
        backend.delete('key', `${round - 1}-${i}`);
      }
      await commit();
      if (round === 9) peak = backend.size().total;
    }
    expect(backend.size().total).toBeLessThan(peak * 1.5);
    await close(backend);
  });

  function captureOpenError(path: string): RosterError {
    try {
      new LmdbBackend({ directory: path });
    } catch (error) {
      expect(error).toBeInstanceOf(RosterError);
      return error as RosterError;
    }
    throw new Error('it opened');
  }

  it('rejects a path that is a file or is under a file', () => {
    const file = join(directory, 'file');
    writeFileSync(file, 'text');
    expect(captureOpenError(file).message).toBe(`cannot open the store in ${file}: it is not a directory`);
    expect(captureOpenError(join(file, 'below')).message).toContain('it is not a directory');
  });

  it.each([
    ['text', Buffer.alloc(16384, 'not a store'), 'damaged or is not a Roster database'],
    ['a few bytes', Buffer.from('abc'), 'damaged or is not a Roster database'],
    ['zeros', Buffer.alloc(16384), 'damaged or is not a Roster database'],
  ])('rejects a file that contains %s', (_what, content, message) => {
    writeFileSync(join(directory, 'data.mdb'), content);
    expect(captureOpenError(directory).message).toContain(message);
  });

  it('rejects a truncated file and a file in another format', async () => {
    await close(new LmdbBackend({ directory }));
    const file = join(directory, 'data.mdb');
    const whole = readFileSync(file);
    writeFileSync(file, whole.subarray(0, 8191));
    expect(captureOpenError(directory).message).toContain('is truncated');
    whole.writeUInt16LE(1, 28);
    writeFileSync(file, whole);
    expect(captureOpenError(directory).message).toContain('has format 1, but this version of Roster reads format 2');
  });

  it('reinitializes a file whose creation was interrupted', async () => {
    writeFileSync(join(directory, 'data.mdb'), '');
    const backend = new LmdbBackend({ directory });
    expect(backend.get('meta', 'a')).toBeUndefined();
    await close(backend);
  });

  it('translates system errors into readable messages', () => {
    const formatError = (code: string) => openError('/data', Object.assign(new Error(code), { code })).message;
    expect(formatError('EACCES')).toMatch(/^cannot open the store in \/data: permission denied/);
    expect(formatError('EROFS')).toContain('read-only');
    expect(formatError('ENOSPC')).toContain('no space left');
    expect(formatError('EIO')).toContain('EIO');
  });
});
