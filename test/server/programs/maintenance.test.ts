import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { readServeFlags } from '../../../server/config/serve-flags.ts';
import { type RunningServer, startServer } from '../../../server/programs/serve/serve.ts';
import { runSnapshotCommand } from '../../../server/programs/snapshot/snapshot.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';

/** Tests maintenance, locks and elections against an in-process member, and compares etcdctl output with etcd's. */

const execute = promisify(execFile);

let directory: string;
let servers: RunningServer[];
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-maintenance-'));
  servers = [];
});
afterEach(async () => {
  for (const server of servers) await server.stop();
  await rm(directory, { recursive: true, force: true });
});

async function start(dataDir: string, ...extraArgs: string[]): Promise<RunningServer> {
  const url = `http://127.0.0.1:${await freePort()}`;
  const args = ['--data-dir', join(directory, dataDir), '--listen-client-urls', url, '--advertise-client-urls', url];
  args.push('--listen-peer-urls', 'http://127.0.0.1:0', '--heartbeat-interval', '20', '--election-timeout', '200');
  const server = await startServer(readServeFlags([...args, ...extraArgs], {}), pino({ level: 'silent' }));
  servers.push(server);
  return server;
}

async function stop(server: RunningServer): Promise<void> {
  servers = servers.filter((other) => other !== server);
  await server.stop();
}

const clientUrl = (server: RunningServer) => server.clientUrls[0]!;
const base64 = (text: string) => Buffer.from(text).toString('base64');

// biome-ignore lint/suspicious/noExplicitAny: JSON
async function postJson(server: RunningServer, path: string, body: object, signal?: AbortSignal): Promise<any> {
  const options = { method: 'POST', body: JSON.stringify(body), ...(signal === undefined ? {} : { signal }) };
  return (await fetch(`${clientUrl(server)}/v3/${path}`, options)).json();
}

describe('space quota', () => {
  it('rejects writes when exceeded with compaction turned off, and accepts them again after compaction', async () => {
    const server = await start('data', '--quota-backend-bytes', '200000', '--auto-compaction-retention', '0');
    const client = new Client({ endpoints: server.clientUrls });
    const value = 'v'.repeat(1000);
    let quotaError: Error | undefined;
    for (let i = 0; i < 300 && quotaError === undefined; i++) {
      await client.put('k', value).catch((error: Error) => {
        quotaError = error;
      });
    }
    expect(quotaError?.message).toBe('etcdserver: mvcc: database space exceeded');
    const status = await postJson(server, 'maintenance/status', {});
    expect(status).toMatchObject({
      dbSizeQuota: '200000',
      errors: [expect.stringMatching(/^memberID:\d+ alarm:NOSPACE$/)],
    });
    expect((await client.alarms()).map(({ alarm }) => alarm)).toEqual([1]);
    const metrics = await (await fetch(`${clientUrl(server)}/metrics`)).text();
    expect(metrics).toContain('etcd_server_quota_backend_bytes 200000');
    expect(metrics).toMatch(/etcd_debugging_server_alarms\{server_id="[0-9a-f]+",alarm_type="NOSPACE"\} 1/);
    expect(metrics).toMatch(/roster_store_history_bytes 1\d{5}/);
    const { revision } = await client.getPrefix('k');
    await client.compact(revision);
    await expect.poll(() => client.alarms(), { timeout: 20_000 }).toEqual([]);
    await client.put('k', value);
    client.close();
  });

  it('is never exceeded by overwriting keys while auto-compaction is enabled', async () => {
    const flags = [
      '--quota-backend-bytes',
      '300000',
      '--auto-compaction-retention',
      '1',
      '--quota-compaction-floor',
      '50',
    ];
    const server = await start('data', ...flags);
    const client = new Client({ endpoints: server.clientUrls });
    const value = 'v'.repeat(1000);
    const readBytesInUse = async () => (await client.status(server.clientUrls[0]!)).dbSizeInUse;
    for (let round = 0; round < 8; round++) {
      // Compaction starts at 60% of the quota (180 kB), which leaves room for another 80 kB before the next check.
      await expect.poll(readBytesInUse, { timeout: 20_000 }).toBeLessThan(180_000);
      for (let i = 0; i < 80; i++) await client.put(`k${i % 3}`, value);
    }
    expect(await client.alarms()).toEqual([]);
    expect((await client.getPrefix('k')).kvs).toHaveLength(3);
    client.close();
  });
});

describe('a snapshot', () => {
  it('saved by etcdctl can be restored as a new cluster', async (context) => {
    const { etcdctl } = requirePeers(context, 'etcdctl');
    const server = await start('data');
    const client = new Client({ endpoints: server.clientUrls });
    for (let i = 0; i < 200; i++) await client.put(`k${i % 50}`, `${i} ${'x'.repeat(1000)}`);
    const file = join(directory, 'saved.db');
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: clientUrl(server) };
    const { stdout } = await execute(etcdctl, ['snapshot', 'save', file], { env });
    expect(stdout).toContain(`Snapshot saved at ${file}`);
    expect((await stat(file)).size % 512).toBe(32);
    const before = await client.getPrefix('k');
    client.close();
    await stop(server);
    const status = await runSnapshotCommand(['status', file]);
    expect(status).toMatch(/^[0-9a-f]+, 201, \d+, \d+ kB, \n$/);
    await runSnapshotCommand([
      'restore',
      file,
      '--data-dir',
      join(directory, 'restored'),
      '--initial-cluster-token',
      'two',
    ]);
    const restored = await start('restored');
    const restoredClient = new Client({ endpoints: restored.clientUrls });
    const after = await restoredClient.getPrefix('k');
    expect(after.revision).toBe(before.revision);
    expect(after.kvs.map(({ key, value, mod_revision }) => [key, Buffer.from(value).toString(), mod_revision])).toEqual(
      before.kvs.map(({ key, value, mod_revision }) => [key, Buffer.from(value).toString(), mod_revision]),
    );
    expect((await restoredClient.put('new', 'x')).header?.revision).toBe(202);
    restoredClient.close();
    // Restart again, this time with entries in the log.
    await stop(restored);
    const third = new Client({ endpoints: (await start('restored')).clientUrls });
    expect((await third.getPrefix('new')).kvs).toHaveLength(1);
    third.close();
  });

  it('can be downloaded through the JSON gateway', async () => {
    const server = await start('data');
    const response = await fetch(`${clientUrl(server)}/v3/maintenance/snapshot`, { method: 'POST', body: '{}' });
    const lines = (await response.text()).trim().split('\n');
    const blobs = lines.map((line) => Buffer.from(JSON.parse(line).result.blob, 'base64'));
    expect(Buffer.concat(blobs).length % 512).toBe(32);
    expect(blobs.at(-1)).toHaveLength(32);
  });
});

describe('locks and elections', () => {
  /** The number of callers that hold or wait for the lock `l`. */
  const readQueueLength = async (server: RunningServer): Promise<string> =>
    (await postJson(server, 'kv/range', { key: base64('l/'), range_end: base64('l0'), keys_only: true })).count;

  it('block over HTTP and leave the queue when the connection closes', async () => {
    const server = await start('data');
    await postJson(server, 'lease/grant', { ID: 1, TTL: 60 });
    await postJson(server, 'lease/grant', { ID: 2, TTL: 60 });
    await postJson(server, 'lease/grant', { ID: 3, TTL: 60 });
    const name = base64('l');
    expect(await postJson(server, 'lock/lock', { name, lease: 1 })).toMatchObject({ key: base64('l/1') });
    const controller = new AbortController();
    const aborted = postJson(server, 'lock/lock', { name, lease: 2 }, controller.signal).catch(
      (error: Error) => error.name,
    );
    const waiting = postJson(server, 'lock/lock', { name, lease: 3 });
    await expect.poll(() => readQueueLength(server)).toBe('3');
    controller.abort();
    expect(await aborted).toBe('AbortError');
    await expect.poll(() => readQueueLength(server)).toBe('2');
    await postJson(server, 'lock/unlock', { key: base64('l/1') });
    expect(await waiting).toMatchObject({ key: base64('l/3') });
    const leader = await postJson(server, 'election/campaign', { name: base64('e'), lease: 1, value: base64('one') });
    expect(leader.leader).toMatchObject({ key: base64('e/1'), lease: '1' });
    expect(await postJson(server, 'election/leader', { name: base64('none') })).toMatchObject({
      code: 2,
      message: 'election: no leader',
    });
  });

  it('do not delay shutdown', async () => {
    const server = await start('data');
    await postJson(server, 'lease/grant', { ID: 1, TTL: 60 });
    await postJson(server, 'lease/grant', { ID: 2, TTL: 60 });
    await postJson(server, 'lock/lock', { name: base64('l'), lease: 1 });
    const waiting = postJson(server, 'lock/lock', { name: base64('l'), lease: 2 });
    await expect.poll(() => readQueueLength(server)).toBe('2');
    const [response] = await Promise.all([waiting, stop(server)]);
    expect(response).toMatchObject({ message: 'etcdserver: server stopped' });
  });
});

describe('etcdctl', () => {
  /** Returns etcdctl's output without addresses, IDs, timestamps and lease IDs, which differ between runs. */
  async function runSession(etcdctl: string, url: string): Promise<string[]> {
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: url };
    const file = join(directory, `snapshot-${url.replace(/\W/g, '')}.db`);
    const run = async (...args: string[]) => {
      const { stdout, stderr } = await execute(etcdctl, args, { env }).catch(
        (error: { stdout: string; stderr: string }) => error,
      );
      return `$ ${args.join(' ')}\n${stdout}${stderr}`
        .replaceAll(url, 'URL')
        .replaceAll(file, 'FILE')
        .replace(/\{"level".*\n/g, '')
        .replace(/memberID:\d+/g, 'memberID:N')
        .replace(/\/[0-9a-f]{12,16}\b/g, '/LEASE')
        .replace(/ \n/g, '\n');
    };
    const { header } = (await (await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })).json()) as {
      header: { member_id: string };
    };
    const alarm = (action: string) =>
      fetch(`${url}/v3/maintenance/alarm`, {
        method: 'POST',
        body: JSON.stringify({ action, memberID: header.member_id, alarm: 'NOSPACE' }),
      });
    const outputs = [
      await run('put', 'k', 'v'),
      await run('lock', 'l', 'echo', 'held'),
      await run('lock', 'l', '--ttl', '5', 'sh', '-c', 'echo $ETCD_LOCK_REV'),
      await run('defrag'),
      await run('alarm', 'list'),
    ];
    await alarm('ACTIVATE');
    outputs.push(
      await run('alarm', 'list'),
      await run('put', 'k', 'w'),
      await run('lease', 'grant', '60'),
      await run('del', 'k'),
      await run('compaction', '2'),
      await run('alarm', 'disarm'),
      await run('alarm', 'list'),
      await run('put', 'k', 'w'),
      await run('snapshot', 'save', file),
    );
    expect((await readFile(file)).length % 512).toBe(32);
    return outputs;
  }

  it('prints the same output as against etcd for locks, alarms, defrag and snapshots', async (context) => {
    const { 'etcd-oldest': etcd, etcdctl } = requirePeers(context, 'etcd-oldest', 'etcdctl');
    const reference = await startEtcd(etcd);
    try {
      const expected = await runSession(etcdctl, `http://${reference.endpoint}`);
      const actual = await runSession(etcdctl, clientUrl(await start('data')));
      expect(expected.join('\n')).toContain('alarm:NOSPACE');
      expect(expected.join('\n')).toContain('held');
      expect(actual).toEqual(expected);
    } finally {
      await reference.stop();
    }
  });

  it('gets the same lock and election responses as from etcd', async (context) => {
    const { 'etcd-oldest': etcd } = requirePeers(context, 'etcd-oldest');
    /** Sends the requests and returns the response fields that must match. */
    const collectResponses = async (url: string) => {
      const responses: unknown[] = [];
      const call = async (path: string, body: object) => {
        const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
        const { header, key, leader, kv, code, message } = (await response.json()) as Record<
          string,
          { revision?: string }
        >;
        responses.push([path, response.status, header?.revision, key, leader, kv, code, message]);
      };
      const [name, value] = [base64('e'), base64('one')];
      await call('lease/grant', { ID: 5, TTL: 60 });
      await call('lease/grant', { ID: -255, TTL: 60 });
      await call('lock/lock', { name: base64('l'), lease: 77 });
      await call('lock/lock', { name: base64('l'), lease: 5 });
      await call('lock/lock', { name: base64('l'), lease: 5 });
      await call('lock/unlock', { key: base64('none') });
      await call('lock/unlock', {});
      await call('lock/unlock', { key: base64('l/5') });
      await call('lock/lock', { name: base64('m'), lease: -255 });
      await call('lock/lock', { lease: 5 });
      await call('election/leader', { name });
      await call('election/proclaim', { value });
      await call('election/resign', {});
      await call('election/campaign', { name, lease: 99, value });
      await call('election/campaign', { name, lease: 5, value });
      await call('election/campaign', { name, lease: 5, value: base64('two') });
      await call('election/leader', { name });
      const leader = { name, key: base64('e/5'), rev: 2, lease: 5 };
      await call('election/proclaim', { leader, value });
      await call('election/resign', { leader });
      await call('election/proclaim', { leader: { ...leader, rev: 9 }, value });
      await call('election/leader', { name });
      return responses;
    };
    const reference = await startEtcd(etcd);
    try {
      const expected = await collectResponses(`http://${reference.endpoint}`);
      expect(await collectResponses(clientUrl(await start('data')))).toEqual(expected);
      expect(expected).toHaveLength(21);
    } finally {
      await reference.stop();
    }
  });

  it('can campaign in an election and observe it', async (context) => {
    const { etcdctl } = requirePeers(context, 'etcdctl');
    const url = clientUrl(await start('data'));
    const env = { ...process.env, ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: url };
    const candidate = execFile(etcdctl, ['elect', 'e', 'me'], { env });
    const observer = execFile(etcdctl, ['elect', '-l', 'e'], { env });
    let output = '';
    observer.stdout!.on('data', (chunk: Buffer) => {
      output += chunk.toString();
    });
    try {
      await expect.poll(() => output, { timeout: 20_000 }).toMatch(/^e\/[0-9a-f]+\nme\n$/);
    } finally {
      observer.kill('SIGKILL');
      candidate.kill('SIGKILL');
    }
  });
});
