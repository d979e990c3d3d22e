import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readSnapshotStatus } from '../../../../server/storage/snapshot/status.ts';
import { type RunningEtcd, startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, rosterMain, startRoster } from '../../../support/roster.ts';
import { startTestProxy, type TestProxy } from './start.ts';

const run = promisify(execFile);
const etcd = findPeer('etcd-oldest');
const etcdctl = findPeer('etcdctl');
/** On a busy machine, checking a password may take longer than the default of five seconds. */
const LONG_TIMEOUT_FLAGS = ['--command-timeout', '40s', '--dial-timeout', '20s'];

async function ctl(endpoint: string, ...args: string[]): Promise<string> {
  const env = { PATH: process.env.PATH, ETCDCTL_API: '3' };
  const { stdout, stderr } = await run(etcdctl!, ['--endpoints', endpoint, ...LONG_TIMEOUT_FLAGS, ...args], {
    env,
  }).catch((error: { stdout: string; stderr: string }) => error);
  return `${stdout}${stderr}`;
}

describe
  .skipIf(etcdctl === undefined)
  .each([
    ['Roster', () => startRoster()],
    ...(etcd === undefined ? [] : [['etcd', () => startEtcd(etcd)] as const]),
  ] as const)('etcdctl through a proxy in front of %s', (_, start: () => Promise<RunningRoster | RunningEtcd>) => {
  let store: RunningRoster | RunningEtcd;
  let proxy: TestProxy;
  const directory = mkdtempSync(join(tmpdir(), 'roster-proxy-'));
  beforeAll(async () => {
    store = await start();
    // Use a long max age so that only changes evict responses from the cache during the test.
    proxy = await startTestProxy(store.endpoint, '--advertise-client-url', '', '--cache-max-age', '10m');
  });
  afterAll(async () => {
    await proxy?.close();
    await store?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it('prints the same output as without the proxy', async () => {
    const viaProxy = (...args: string[]) => ctl(proxy.endpoint, ...args);
    expect(await viaProxy('put', 'a/1', 'one')).toBe('OK\n');
    expect(await viaProxy('put', 'a/2', 'two', '--prev-kv')).toBe('OK\n');
    for (const args of [
      ['get', 'a/', '--prefix'],
      ['get', 'a/', '--prefix', '--consistency=s'],
      ['get', 'a/1', '--print-value-only'],
      ['get', 'none'],
      ['get', 'a/1', '--rev', '99999'],
      ['member', 'list'],
      ['alarm', 'list'],
      ['lease', 'list'],
      ['user', 'list'],
      ['role', 'get', 'none'],
      ['lease', 'revoke', '123'],
      ['compaction', '99999'],
      ['auth', 'enable'],
      ['move-leader', '1'],
    ]) {
      const direct = await ctl(store.endpoint, ...args);
      const mask = (text: string) =>
        text
          .replaceAll(store.endpoint, 'EP')
          .replaceAll(proxy.endpoint, 'EP')
          .replace(/"ts":"[^"]*"|client-[0-9a-f-]+/g, '');
      expect({ args, through: mask(await viaProxy(...args)) }).toEqual({ args, through: mask(direct) });
    }
    expect(await viaProxy('endpoint', 'status', '-w', 'fields')).toContain('"Revision"');
    expect(await viaProxy('endpoint', 'health')).toContain('is healthy');
    expect(await viaProxy('del', 'a/1', '--prev-kv')).toBe('1\na/1\none\n');
    const granted = await viaProxy('lease', 'grant', '60');
    const id = /lease (\S+) granted/.exec(granted)![1]!;
    expect(await viaProxy('put', 'leased', 'x', '--lease', id)).toBe('OK\n');
    expect(await viaProxy('lease', 'timetolive', id, '--keys')).toContain('attached keys([leased])');
    expect(await viaProxy('lease', 'keep-alive', id, '--once')).toBe(`lease ${id} keepalived with TTL(60)\n`);
    expect(await viaProxy('get', 'leased', '--consistency=s')).toBe('leased\nx\n');
    expect(await viaProxy('lease', 'revoke', id)).toBe(`lease ${id} revoked\n`);
    expect(await viaProxy('get', 'leased', '--consistency=s')).toBe('');
    expect(await viaProxy('snapshot', 'save', join(directory, 'db'))).toContain('Snapshot saved at');
    // Roster snapshot files and etcd databases need different tools.
    if ('dataDir' in store) expect((await readSnapshotStatus(join(directory, 'db'))).totalKeys).toBeGreaterThan(0);
    else expect(await viaProxy('snapshot', 'status', join(directory, 'db'))).toMatch(/^[0-9a-f]+, \d+, \d+, /);
  });

  it('supports locks, elections and watches', async () => {
    expect(await ctl(proxy.endpoint, 'lock', 'l', 'echo', 'held')).toBe('held\n');
    const env = { PATH: process.env.PATH, ETCDCTL_API: '3' };
    const watch = spawn(etcdctl!, ['--endpoints', proxy.endpoint, 'watch', 'w/', '--prefix', '--rev', '1'], { env });
    const elect = spawn(etcdctl!, ['--endpoints', proxy.endpoint, 'elect', 'e', 'me'], { env });
    try {
      let seen = '';
      watch.stdout.setEncoding('utf8').on('data', (chunk: string) => {
        seen += chunk;
      });
      let elected = '';
      elect.stdout.setEncoding('utf8').on('data', (chunk: string) => {
        elected += chunk;
      });
      await ctl(store.endpoint, 'put', 'w/1', 'x');
      await ctl(proxy.endpoint, 'del', 'w/1');
      await expect.poll(() => seen, { timeout: 30_000 }).toBe('PUT\nw/1\nx\nDELETE\nw/1\n\n');
      await expect.poll(() => elected, { timeout: 30_000 }).toMatch(/^e\/[0-9a-f]+\nme\n$/);
    } finally {
      for (const child of [watch, elect]) {
        child.kill('SIGKILL');
        await once(child, 'close');
      }
    }
  });

  it('enforces user permissions, including on cached reads', async () => {
    const viaProxy = (...args: string[]) => ctl(proxy.endpoint, ...args);
    for (const args of [
      ['user', 'add', 'root:r'],
      ['user', 'grant-role', 'root', 'root'],
      ['user', 'add', 'u:p'],
      ['role', 'add', 'reader'],
      ['role', 'grant-permission', 'reader', 'read', 'mine/', '--prefix=true'],
      ['user', 'grant-role', 'u', 'reader'],
      ['put', 'mine/1', 'x'],
      ['put', 'yours/1', 'secret'],
      ['get', 'yours/1', '--consistency=s'],
      ['auth', 'enable'],
    ]) {
      await viaProxy(...args);
    }
    try {
      const asUser = (...args: string[]) => viaProxy('--user', 'u:p', ...args);
      expect(await asUser('get', 'mine/1')).toBe('mine/1\nx\n');
      expect(await asUser('get', 'mine/1', '--consistency=s')).toBe('mine/1\nx\n');
      expect(await asUser('get', 'yours/1')).toContain('etcdserver: permission denied');
      expect(await asUser('put', 'mine/1', 'y')).toContain('etcdserver: permission denied');
      expect(await asUser('watch', 'yours/', '--prefix')).toContain('permission denied');
      // A cached response is not returned to a user without permission.
      expect(await viaProxy('--user', 'root:r', 'get', 'yours/1', '--consistency=s')).toBe('yours/1\nsecret\n');
      expect(await asUser('get', 'yours/1', '--consistency=s')).toContain('etcdserver: permission denied');
      expect(await viaProxy('get', 'yours/1', '--consistency=s')).toContain('etcdserver: user name is empty');
      expect(await viaProxy('--user', 'u:wrong', 'get', 'mine/1')).toContain('authentication failed');
      // Revoking a permission takes effect immediately, even for cached responses.
      await viaProxy('--user', 'root:r', 'role', 'revoke-permission', 'reader', 'mine/', '--prefix=true');
      expect(await asUser('get', 'mine/1', '--consistency=s')).toContain('etcdserver: permission denied');
    } finally {
      await viaProxy('--user', 'root:r', 'auth', 'disable');
    }
  });
});

describe.skipIf(etcdctl === undefined)('roster grpc-proxy start', () => {
  it('serves clients, health and metrics, and exits with status 0 on SIGTERM', async () => {
    const store = await startRoster();
    const address = `127.0.0.1:${await freePort()}`;
    const args = [
      'grpc-proxy',
      'start',
      '--listen-addr',
      address,
      '--endpoints',
      store.endpoint,
      '--dial-keepalive-time',
      '5s',
    ];
    const child = spawn(process.execPath, [rosterMain, ...args], { stdio: ['ignore', 'ignore', 'pipe'] });
    const exited = once(child, 'exit');
    let stderr = '';
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      stderr += chunk;
    });
    try {
      await expect.poll(() => stderr, { timeout: 60_000 }).toContain('grpc-proxy: serving clients');
      expect(stderr).toContain('"flags":["--dial-keepalive-time"],"msg":"ignoring flags that have no effect in Roster');
      expect(await ctl(address, 'put', 'a', 'b')).toBe('OK\n');
      for (let i = 0; i < 2; i++) expect(await ctl(address, 'get', 'a', '--consistency=s')).toBe('a\nb\n');
      expect(await ctl(address, 'member', 'list')).toContain(', 127.0.0.1:23790, ');
      expect(await (await fetch(`http://${address}/health`)).json()).toEqual({ health: 'true', reason: '' });
      const metrics = await (await fetch(`http://${address}/proxy/metrics`)).text();
      expect(metrics).toMatch(/^etcd_grpc_proxy_cache_misses_total [12]$/m);
      expect(metrics).toContain('etcd_grpc_proxy_watchers_coalescing_total 0');
      await store.kill();
      const unhealthy = await fetch(`http://${address}/proxy/health`);
      expect([unhealthy.status, await unhealthy.json()]).toMatchObject([503, { health: 'false' }]);
      child.kill('SIGTERM');
      expect(await exited).toEqual([0, null]);
    } finally {
      child.kill('SIGKILL');
      await exited;
      await store.stop();
    }
  });
});
