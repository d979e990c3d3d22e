import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConvertCommand } from '../../../server/programs/convert.ts';
import { readLogHead } from '../../../server/storage/etcd/log.ts';
import { type TakeOverOptions, takeOver } from '../../../server/storage/etcd/take-over.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { createRosterServer } from '../../support/roster.ts';
import { createAuthCaller, readStoreState } from '../../support/store-state.ts';

/** Covers etcd data directories in states that killed.test.ts does not, and directories that are rejected. */
const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');
const etcdctl = findPeer('etcdctl');

const cleanups: (() => Promise<void> | void)[] = [];
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-etcd-files-'));
  cleanups.push(() => rmSync(directory, { recursive: true, force: true }));
});
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const buildOptions = (dataDir: string): TakeOverOptions => ({
  dataDir,
  walDir: '',
  forceNewCluster: false,
  warn() {},
  onRead() {},
});

function createClient(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint], timeoutMs: 30_000 });
  cleanups.push(() => client.close());
  return client;
}

async function launchEtcd(args: readonly string[] = []) {
  const server = await startEtcd(binary, args);
  cleanups.push(() => server.stop());
  return server;
}

async function launchRoster(dataDir: string, args: readonly string[] = []): Promise<string> {
  const endpoint = `127.0.0.1:${await freePort()}`;
  const server = createRosterServer(dataDir, endpoint, args);
  cleanups.push(() => server.kill());
  await server.start();
  return endpoint;
}

/** Maps every file in a directory, except locks, to a hash of its content. */
function hashFiles(path: string): Map<string, string> {
  const files = readdirSync(path, { recursive: true, encoding: 'utf8' }).filter((name) =>
    statSync(join(path, name)).isFile(),
  );
  return new Map(
    files.sort().map((name) => [
      name,
      createHash('sha1')
        .update(readFileSync(join(path, name)))
        .digest('hex'),
    ]),
  );
}

describe.skipIf(binary === undefined || etcdctl === undefined)('an etcd data directory', () => {
  it('is converted after a snapshot restore', async () => {
    const server = await launchEtcd();
    const client = createClient(server.endpoint);
    const { ID } = await client.leaseGrant(600);
    for (let n = 0; n < 30; n++) await client.put(`key${n % 7}`, `${n}`, { lease: n % 3 === 0 ? ID : 0n });
    await client.compact(9);
    const snapshot = join(directory, 'snapshot.db');
    const restored = join(directory, 'restored');
    const env = { ...process.env, ETCDCTL_API: '3' };
    execFileSync(etcdctl!, ['--endpoints', server.endpoint, 'snapshot', 'save', snapshot], { env, stdio: 'ignore' });
    execFileSync(etcdctl!, ['snapshot', 'restore', snapshot, '--data-dir', restored], { env, stdio: 'ignore' });
    const endpoint = await launchRoster(restored);
    expect(await readStoreState(createClient(endpoint), endpoint)).toEqual(
      await readStoreState(client, server.endpoint),
    );
  });

  it('keeps its v2 keys when converted', async (context) => {
    const server = await launchEtcd(['--enable-v2', '--snapshot-count', '20']).catch(() => undefined);
    if (server === undefined) return context.skip('this etcd has no v2 API');
    const write = async (method: string, path: string, form: Record<string, string> = {}) => {
      const body = method === 'DELETE' ? null : new URLSearchParams(form);
      await (await fetch(`http://${server.endpoint}/v2/keys${path}`, { method, body })).arrayBuffer();
    };
    for (let n = 0; n < 30; n++) await write('PUT', `/many/${n}`, { value: `value ${n}` });
    await write('PUT', '/many/1?prevValue=value%201', { value: 'swapped' });
    await write('PUT', '/many/2?prevValue=wrong', { value: 'refused' });
    await write('PUT', '/many/3?prevExist=false', { value: 'refused' });
    await write('DELETE', '/many/4');
    await write('DELETE', '/many?dir=true');
    await write('POST', '/queue', { value: 'first' });
    await write('PUT', '/directory', { dir: 'true' });
    await write('PUT', '/brief', { value: 'leased', ttl: '1000' });
    const read = async (endpoint: string) => {
      const response = await fetch(`http://${endpoint}/v2/keys/?recursive=true&sorted=true`);
      return formatNodes(((await response.json()) as { node: V2Node }).node);
    };
    const expected = await read(server.endpoint);
    expect(expected).toContain('/many/1=swapped false');
    expect(expected).toContain('/brief=leased true');
    await server.kill();
    expect(await read(await launchRoster(server.dataDir, ['--enable-v2']))).toEqual(expected);
  });

  it('is rejected and left unchanged if etcd is running or the data is corrupt', async () => {
    const server = await launchEtcd();
    const client = createClient(server.endpoint);
    for (let n = 0; n < 50; n++) await client.put(`key${n}`, `value ${n}`);
    await expect(takeOver(buildOptions(server.dataDir))).rejects.toThrow('etcd is still running on');
    await server.kill();
    const wal = join('member', 'wal', '0000000000000000-0000000000000000.wal');
    const copyAndModify = (name: string, change: (bytes: Buffer) => Buffer) => {
      const copy = join(directory, name);
      cpSync(server.dataDir, copy, { recursive: true });
      writeFileSync(join(copy, name), change(readFileSync(join(copy, name))));
      return copy;
    };
    const log = copyAndModify(wal, (bytes) => {
      bytes[bytes.indexOf('value 20')]!++;
      return bytes;
    });
    const before = hashFiles(log);
    await expect(takeOver(buildOptions(log))).rejects.toThrow(
      /^the etcd log is damaged: .*\.wal: checksum mismatch in the record at/,
    );
    expect(hashFiles(log)).toEqual(before);
    const database = copyAndModify(join('member', 'snap', 'db'), (bytes) => bytes.subarray(0, 8192));
    await expect(takeOver(buildOptions(database))).rejects.toThrow(
      /^the etcd database is damaged: .*\/db: the file is truncated: found 8192 of \d+ bytes/,
    );
  });

  it('is summarized but not modified by a dry run', async () => {
    // etcd 3.4 can save a lease without advancing the database's index, and then rejects the grant when it is replayed.
    const server = await launchEtcd(['--backend-batch-interval=1h']);
    const client = createClient(server.endpoint);
    const { ID } = await client.leaseGrant(600);
    await client.put('leased', 'value', { lease: ID });
    await client.put('plain', 'value');
    await (await createAuthCaller(server.endpoint))('user/add', { name: 'ann', password: 'secret' });
    await server.kill();
    const before = hashFiles(server.dataDir);
    const { mtimeMs } = statSync(server.dataDir);
    vi.stubEnv('TMPDIR', directory);
    cleanups.push(() => void vi.unstubAllEnvs());
    expect(await runConvertCommand([server.dataDir, '--dry-run'], () => {})).toMatch(
      /^revision +3\n[\s\S]*^requests +\d+ replayed, 0 of them rejected by etcd\nkeys +2 v3, 0 v2\nleases +1\nusers +1, authentication disabled\nroles +0\nDry run/m,
    );
    expect(hashFiles(server.dataDir)).toEqual(before);
    expect(statSync(server.dataDir).mtimeMs).toBe(mtimeMs);
    expect(readdirSync(directory)).toEqual([]);
  });

  it('is read from the received database that the log references, regardless of other .snap files', async () => {
    const server = await launchEtcd(['--snapshot-count', '10']);
    const snap = join(server.dataDir, 'member', 'snap');
    await server.kill('SIGTERM');
    const outdated = readFileSync(join(snap, 'db'));
    await server.start();
    const client = createClient(server.endpoint);
    for (let n = 0; n < 50; n++) await client.put(`key${n}`, 'value');
    await server.kill('SIGTERM');
    // Simulate a follower that crashed before replacing its database with the leader's.
    const { snapshot } = await readLogHead(join(server.dataDir, 'member', 'wal'));
    const current = readFileSync(join(snap, 'db'));
    writeFileSync(join(snap, 'db'), outdated);
    await expect(takeOver(buildOptions(server.dataDir))).rejects.toThrow(
      `the log continues after entry ${snapshot.index}`,
    );
    writeFileSync(join(snap, `${snapshot.index.toString(16).padStart(16, '0')}.snap.db`), current);
    writeFileSync(join(snap, '00000000000000ff-000000000000ffff.snap'), 'not in the log');
    expect(await takeOver(buildOptions(server.dataDir))).toMatchObject({ revision: 51, keys: 50 });
  });
});

interface V2Node {
  readonly key?: string;
  readonly value?: string;
  readonly ttl?: number;
  readonly nodes?: readonly V2Node[];
}

/** Formats each node as `path=value`, followed by whether it expires. */
function formatNodes({ key = '/', value = '', ttl, nodes = [] }: V2Node): string[] {
  return [`${key}=${value} ${ttl !== undefined}`, ...nodes.flatMap(formatNodes)];
}
