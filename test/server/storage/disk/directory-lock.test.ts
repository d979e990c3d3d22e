import { spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openDataDir } from '../../../../server/storage/disk/data-dir.ts';
import { type DirectoryLock, lockDirectory } from '../../../../server/storage/disk/directory-lock.ts';
import { claimDirectory } from '../../../../server/storage/disk/owner-socket.ts';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'roster-lock-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }));

const warnings: string[] = [];
const lock = (wait?: AbortSignal, path = directory): Promise<DirectoryLock> =>
  lockDirectory(path, { what: 'data directory', warn: (message) => warnings.push(message), wait });

describe('directory lock', () => {
  it('has a single owner when several callers claim it concurrently', async () => {
    for (let round = 0; round < 20; round++) {
      const claims = await Promise.all(Array.from({ length: 8 }, () => claimDirectory(directory)));
      const owners = claims.filter((claim) => claim !== undefined && 'release' in claim);
      expect(owners).toHaveLength(1);
      for (const owner of owners) owner.release();
      expect(fs.readdirSync(directory)).toEqual([]);
    }
  });

  it('passes to a waiting caller when the owner releases it', async () => {
    const owner = await lock();
    warnings.length = 0;
    const order: string[] = [];
    const next = lock(new AbortController().signal).then((acquired) => {
      order.push('taken');
      return acquired;
    });
    await expect
      .poll(() => warnings)
      .toEqual([`the data directory ${directory} is in use by this process; waiting for it to exit`]);
    order.push('released');
    owner.release();
    (await next).release();
    expect(order).toEqual(['released', 'taken']);
  });

  it('stops waiting when the signal is aborted', async () => {
    const owner = await lock();
    const stop = new AbortController();
    const waiting = lock(stop.signal);
    stop.abort();
    await expect(waiting).rejects.toThrow('stopped while the data directory');
    owner.release();
  });

  it('is held until the owning process is killed, even if the path is too long for a socket', {
    timeout: 60_000,
  }, async () => {
    const longPath = join(directory, 'x'.repeat(120));
    fs.mkdirSync(longPath);
    const module = new URL('../../../../dist/server/storage/disk/owner-socket.js', import.meta.url).href;
    const script = `import('${module}').then((m) => m.claimDirectory(process.argv[1])).then(() => {
      console.log('owner');
      setInterval(() => {}, 1000);
    });`;
    const child = spawn(process.execPath, ['-e', script, longPath], { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = new Promise((resolve) => child.once('exit', resolve));
    try {
      await new Promise((resolve) => child.stdout.once('data', resolve));
      await expect(lock(undefined, longPath)).rejects.toThrow(`in use by process ${child.pid}`);
      // A stopped process cannot respond but still holds the lock.
      child.kill('SIGSTOP');
      await expect(lock(undefined, longPath)).rejects.toThrow('in use by an unresponsive process');
      child.kill('SIGKILL');
      await exited;
      (await lock(undefined, longPath)).release();
      expect(fs.readdirSync(longPath)).toEqual([]);
    } finally {
      child.kill('SIGKILL');
    }
  });

  it('protects an external WAL from being opened by a copy of the data directory', async () => {
    const [data, copy, walDir] = [join(directory, 'data'), join(directory, 'copy'), join(directory, 'wal')];
    (await openDataDir(data, { walDir })).close();
    fs.cpSync(data, copy, { recursive: true, verbatimSymlinks: true });
    const owner = await openDataDir(data);
    await expect(openDataDir(copy)).rejects.toThrow(`the WAL directory ${walDir} is in use by this process`);
    owner.close();
    (await openDataDir(copy)).close();
  });
});

describe('on a file system without Unix sockets', () => {
  beforeEach(() => {
    const listen = vi.spyOn(net.Server.prototype, 'listen').mockImplementation(function (this: net.Server) {
      this.emit('error', Object.assign(new Error('listen EPERM'), { code: 'EPERM' }));
      return this;
    });
    return () => listen.mockRestore();
  });

  const lockBackups = (): Promise<DirectoryLock> =>
    lockDirectory(directory, { what: 'backup directory', warn: () => {}, allowsPidLock: true });
  const findOwnLockName = async (): Promise<string> => {
    const owner = await lockBackups();
    const [name] = fs.readdirSync(directory);
    owner.release();
    return name!;
  };

  it('a data directory is rejected and left unchanged', async () => {
    await expect(openDataDir(directory)).rejects.toThrow(
      `cannot lock the data directory ${directory}: its file system does not support Unix sockets; move the directory`,
    );
    expect(fs.readdirSync(directory)).toEqual([]);
  });

  it('a PID lock excludes other processes until the owner exits, whatever its command name', async () => {
    const boot = (await findOwnLockName()).split('.')[3];
    const program = join(directory, ') S 1 (x');
    fs.symlinkSync('/bin/sleep', program);
    const child = spawn(program, ['60'], { stdio: 'ignore' });
    const exited = new Promise((resolve) => child.once('exit', resolve));
    try {
      fs.rmSync(program);
      const started = spawnSync('sh', ['-c', `sed 's/.*) //' /proc/${child.pid}/stat | cut -d' ' -f20`]);
      const theirs = `lock.${child.pid}.${String(started.stdout).trim()}.${boot}`;
      fs.writeFileSync(join(directory, theirs), '');
      await expect(lockBackups()).rejects.toThrow(`in use by process ${child.pid}`);
      expect(fs.readdirSync(directory)).toEqual([theirs]);
      child.kill('SIGKILL');
      await exited;
      (await lockBackups()).release();
      expect(fs.readdirSync(directory)).toEqual([]);
    } finally {
      child.kill('SIGKILL');
    }
  });

  it('a PID lock replaces stale locks from a previous boot, a reused PID or a missing process', async () => {
    const own = await findOwnLockName();
    const [, pid, started, boot] = own.split('.');
    const dead = [
      `lock.${pid}.${Number(started) + 1}.${boot}`,
      `lock.${pid}.${started}.00000000-0000-0000-0000-000000000000`,
      `lock.1.1.${boot}`,
      `lock.999999999.5.${boot}`,
    ];
    for (const name of dead) fs.writeFileSync(join(directory, name), '');
    const owner = await lockBackups();
    expect(fs.readdirSync(directory)).toEqual([own]);
    owner.release();
  });
});
