import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import { startServer } from '../../../../server/programs/serve/serve.ts';
import { openDataDir } from '../../../../server/storage/disk/data-dir.ts';
import { freePort } from '../../../support/ports.ts';

let root: string;
let data: string;
let walDir: string;
beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'roster-wal-dir-')));
  data = join(root, 'data');
  walDir = join(root, 'disk', 'wal');
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const open = (dir?: string) => openDataDir(data, dir === undefined ? {} : { walDir: dir });

describe('--wal-dir', () => {
  it('creates the directory and reopens it with or without the flag', async () => {
    (await open(walDir)).close();
    expect(lstatSync(join(data, 'member', 'wal')).isSymbolicLink()).toBe(true);
    for (const flagValue of [walDir, undefined]) {
      const dir = await open(flagValue);
      writeFileSync(join(dir.walPath, 'x'), '');
      dir.close();
    }
    expect(readdirSync(walDir)).toEqual(['x']);
  });

  it('requires an empty directory for a new log', async () => {
    mkdirSync(join(walDir, 'other'), { recursive: true });
    await expect(open(walDir)).rejects.toThrow(`--wal-dir ${walDir} is not empty`);
    rmSync(join(walDir, 'other'), { recursive: true });
    (await open(walDir)).close();
  });

  it('rejects a directory other than the one in use', async () => {
    (await open(walDir)).close();
    const other = join(root, 'other');
    await expect(open(other)).rejects.toThrow(`--wal-dir is ${other}, but the log is in ${walDir}`);
    expect(existsSync(other)).toBe(false);
    rmSync(data, { recursive: true });
    (await open()).close();
    await expect(open(walDir)).rejects.toThrow(
      `--wal-dir is ${walDir}, but the log is in ${join(data, 'member', 'wal')}`,
    );
  });

  it('suggests checking the mount when the directory is missing', async () => {
    (await open(walDir)).close();
    renameSync(walDir, `${walDir}-gone`);
    for (const dir of [walDir, undefined])
      await expect(open(dir)).rejects.toThrow('which does not exist; check that its disk is mounted');
    renameSync(`${walDir}-gone`, walDir);
    (await open()).close();
  });

  it("stores the member's log and prevents startup if the directory is emptied", {
    timeout: 120_000,
  }, async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    const args = ['--data-dir', data, '--listen-client-urls', url, '--advertise-client-urls', url];
    args.push('--listen-peer-urls', 'http://127.0.0.1:0', '--wal-dir', walDir);
    const start = () => startServer(readServeFlags(args, {}), pino({ level: 'silent' }));
    const server = await start();
    const client = new Client({ endpoints: server.clientUrls });
    await client.put('a', '1');
    client.close();
    await server.stop();
    expect(readdirSync(walDir).some((name) => name.endsWith('.wal'))).toBe(true);
    const restarted = await start();
    const reader = new Client({ endpoints: restarted.clientUrls });
    expect((await reader.get('a'))?.version).toBe(1);
    reader.close();
    await restarted.stop();
    for (const name of readdirSync(walDir)) rmSync(join(walDir, name));
    await expect(start()).rejects.toThrow();
  });
});
