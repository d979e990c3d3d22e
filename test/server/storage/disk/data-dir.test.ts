import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openDataDir } from '../../../../server/storage/disk/data-dir.ts';
import { DATA_FORMAT } from '../../../../server/storage/disk/marker.ts';

let root: string;
let path: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'roster-data-'));
  path = join(root, 'a', 'data');
});
afterEach(() => fs.rmSync(root, { recursive: true, force: true }));

describe('openDataDir', () => {
  it('creates a private directory with its layout and marker', async () => {
    const dir = await openDataDir(path);
    expect(dir).toMatchObject({ path, walPath: join(path, 'member', 'wal'), dbPath: join(path, 'member', 'db') });
    for (const directory of [path, dir.walPath, dir.dbPath]) expect(fs.statSync(directory).mode & 0o777).toBe(0o700);
    expect(JSON.parse(fs.readFileSync(join(path, 'roster.json'), 'utf8'))).toEqual({ format: DATA_FORMAT });
    dir.close();
    expect(fs.readdirSync(path).sort()).toEqual(['member', 'roster.json']);
    (await openDataDir(path)).close();
  });

  it('warns about a directory that other users can read but still opens it', async () => {
    fs.mkdirSync(path, { recursive: true });
    fs.chmodSync(path, 0o755);
    const warnings: string[] = [];
    (await openDataDir(path, { warn: (message) => warnings.push(message) })).close();
    expect(warnings).toEqual([
      `the data directory ${path} is accessible to other users (mode 755); run chmod 700 ${path}`,
    ]);
    fs.chmodSync(path, 0o700);
    (await openDataDir(path, { warn: (message) => warnings.push(message) })).close();
    expect(warnings).toHaveLength(1);
  });

  it('does not warn about the group access that Kubernetes grants with fsGroup', async () => {
    fs.mkdirSync(path, { recursive: true });
    fs.chownSync(path, process.geteuid!(), process.getegid!());
    const warnings: string[] = [];
    for (const mode of [0o2770, 0o2775, 0o770]) {
      fs.chmodSync(path, mode);
      (await openDataDir(path, { warn: (message) => warnings.push(message) })).close();
    }
    expect(warnings).toEqual([expect.stringContaining('mode 775'), expect.stringContaining('mode 770')]);
  });

  it('finishes an interrupted first start', async () => {
    fs.mkdirSync(join(path, 'member', 'wal'), { recursive: true });
    fs.writeFileSync(join(path, 'roster.json.tmp'), '{"for');
    fs.mkdirSync(join(path, 'lost+found'));
    (await openDataDir(path)).close();
    expect(fs.existsSync(join(path, 'roster.json'))).toBe(true);
  });

  it('rejects invalid data directories without modifying them', async () => {
    const expectRejected = async (prepare: () => void, message: string) => {
      fs.rmSync(path, { recursive: true, force: true });
      fs.mkdirSync(path, { recursive: true });
      prepare();
      const before = fs.readdirSync(path, { recursive: true });
      await expect(openDataDir(path)).rejects.toThrow(message);
      expect(fs.readdirSync(path, { recursive: true })).toEqual(before);
    };
    await expectRejected(() => fs.writeFileSync(join(path, 'notes.txt'), ''), 'is not empty (found notes.txt)');
    await expectRejected(
      () => fs.mkdirSync(join(path, 'member', 'snap'), { recursive: true }),
      'is an etcd data directory',
    );
    await expectRejected(() => {
      fs.mkdirSync(join(path, 'member', 'wal'), { recursive: true });
      fs.writeFileSync(join(path, 'member', 'wal', '0.wal'), '');
    }, 'roster.json is missing');
    await expectRejected(
      () => fs.writeFileSync(join(path, 'roster.json'), '{"format":2}'),
      'written by a newer version of Roster',
    );
    for (const text of ['', '{', '{"format":"1"}', '{"format":0}', 'null', '{}']) {
      await expectRejected(() => fs.writeFileSync(join(path, 'roster.json'), text), 'is damaged');
    }
  });

  it('rejects a path that is a file or is under a file', async () => {
    fs.writeFileSync(join(root, 'file'), '');
    await expect(openDataDir(join(root, 'file'))).rejects.toThrow('is not a directory');
    await expect(openDataDir(join(root, 'file', 'data'))).rejects.toThrow(/cannot open .*ENOTDIR/);
  });
});

describe('data directory lock', () => {
  it('prevents this process from opening the directory twice', async () => {
    const dir = await openDataDir(path);
    await expect(openDataDir(path)).rejects.toThrow(`the data directory ${path} is in use by this process`);
    dir.close();
    (await openDataDir(path)).close();
  });

  it('ignores a leftover PID lock file', async () => {
    fs.mkdirSync(path, { recursive: true });
    fs.writeFileSync(join(path, 'lock.1.1.0'), '');
    (await openDataDir(path)).close();
    expect(fs.readdirSync(path)).toContain('roster.json');
  });
});
