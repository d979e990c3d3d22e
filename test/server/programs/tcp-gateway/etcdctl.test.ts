import { execFile, spawn } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { requirePeers } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { rosterMain } from '../../../support/roster.ts';

const run = promisify(execFile);

let store: EmbeddedStore;
beforeAll(async () => {
  store = await startEmbedded();
});
afterAll(() => store.stop());

it('etcdctl works through roster gateway start, which exits with status 0 on SIGTERM', async (context) => {
  const { etcdctl } = requirePeers(context, 'etcdctl');
  const deadPort = await freePort();
  const address = `127.0.0.1:${await freePort()}`;
  const flags = ['--listen-addr', address, '--endpoints', `127.0.0.1:${deadPort},http://${store.endpoint}`];
  const child = spawn(process.execPath, [rosterMain, 'gateway', 'start', ...flags], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const exited = new Promise((resolve) => void child.once('exit', resolve));
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    stderr += chunk;
  });
  try {
    await expect.poll(() => stderr, { timeout: 60_000 }).toContain('gateway: accepting connections');
    const ctl = (...args: string[]) =>
      run(etcdctl, ['--endpoints', address, ...args], { env: { ...process.env, ETCDCTL_API: '3' } });
    expect((await ctl('put', 'a', 'b')).stdout).toBe('OK\n');
    expect((await ctl('get', 'a')).stdout).toBe('a\nb\n');
    await expect.poll(() => stderr).toContain(`"endpoint":"127.0.0.1:${deadPort}","reason":"connect ECONNREFUSED`);
    child.kill('SIGTERM');
    expect(await exited).toBe(0);
  } finally {
    child.kill('SIGKILL');
    await exited;
  }
});
