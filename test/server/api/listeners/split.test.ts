import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/etcd/client.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

/** A server with a config file and separate ports for gRPC and HTTP. */
let directory: string;
let grpcUrl: string;
let httpUrl: string;
let child: ChildProcess;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-split-'));
  grpcUrl = `http://127.0.0.1:${await freePort()}`;
  httpUrl = `http://127.0.0.1:${await freePort()}`;
  const path = join(directory, 'etcd.conf.yml');
  await writeFile(
    path,
    [
      'name: filed',
      `data-dir: ${join(directory, 'data')}`,
      `wal-dir: ${join(directory, 'wal')}`,
      `listen-client-urls: ${grpcUrl}`,
      `advertise-client-urls: ${grpcUrl}`,
      `listen-client-http-urls: [${httpUrl}]`,
      'listen-peer-urls: http://127.0.0.1:0',
      `log-outputs: [${join(directory, 'log')}, stderr]`,
      'warning-unary-request-duration: 1',
    ].join('\n'),
  );
  const env = { ...process.env, ETCD_NAME: 'ignored' };
  child = spawn(process.execPath, [rosterMain, `--config-file=${path}`], { env, stdio: 'ignore' });
  const isHealthy = () =>
    fetch(`${httpUrl}/health`).then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await isHealthy())) {
    if (child.exitCode !== null) throw new Error(`it did not start: exit code ${child.exitCode}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
});
afterAll(async () => {
  const exited = new Promise((resolve) => child.once('exit', resolve));
  if (child.kill('SIGKILL')) await exited;
  await rm(directory, { recursive: true, force: true });
});

const readLog = () => readFile(join(directory, 'log'), 'utf8');

describe('--config-file and --listen-client-http-urls', () => {
  it('serve gRPC on one port and HTTP on the other', async () => {
    const client = new Client({ endpoints: [grpcUrl] });
    try {
      await client.put('/split/key', '1');
    } finally {
      client.close();
    }
    await expect(fetch(`${grpcUrl}/health`), 'HTTP on the port of gRPC').rejects.toThrow();
    const range = await fetch(`${httpUrl}/v3/kv/range`, {
      method: 'POST',
      body: JSON.stringify({ key: Buffer.from('/split/key').toString('base64') }),
    });
    expect(await range.json()).toMatchObject({ count: '1' });
  });

  it('apply the file and log the environment variables that it overrides', async () => {
    expect(await readLog()).toContain('overrides all flags and environment variables; ignoring ETCD_NAME');
    const members = await fetch(`${httpUrl}/v3/cluster/member/list`, { method: 'POST', body: '{}' });
    expect(await members.json()).toMatchObject({ members: [{ name: 'filed' }] });
  });

  it('log slow requests with client, method and key', async () => {
    // The threshold is one nanosecond, so every request exceeds it.
    await expect.poll(readLog, { timeout: 20_000 }).toContain('request took too long');
    const line = (await readLog())
      .split('\n')
      .find((entry) => entry.includes('KV/Put') && entry.includes('took too long'));
    expect(JSON.parse(line ?? '{}')).toMatchObject({
      method: '/etcdserverpb.KV/Put',
      key: '/split/key',
      code: 'OK',
      remote: expect.stringContaining('127.0.0.1'),
    });
  });
});
