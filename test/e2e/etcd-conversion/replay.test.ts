import { afterEach, describe, expect, it, type TestContext } from 'vitest';
import { runConvertCommand } from '../../../server/programs/convert.ts';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { type RunningEtcd, startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { callV2, callV3, listV2Nodes, login, waitForRecordedVersion } from './http-api.ts';

/**
 * Specific requests that the conversion must either reproduce or abort on. See differential.test.ts for random
 * requests.
 */
const binary = process.env.ROSTER_ETCD ?? findPeer('etcd-oldest');

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Starts an etcd whose database lags behind its log, so that requests must be replayed after a kill. */
async function launchEtcd(args: readonly string[] = []): Promise<RunningEtcd & { version: string }> {
  const server = await startEtcd(binary, ['--backend-batch-interval=1h', ...args]);
  cleanups.push(() => server.stop());
  return { ...server, version: await waitForRecordedVersion(server.endpoint) };
}

async function launchEtcdWithV2(context: TestContext, args: readonly string[] = []) {
  const server = await launchEtcd(['--enable-v2', ...args]).catch(() => undefined);
  return server ?? context.skip('this etcd has no v2 API');
}

async function convert(server: RunningEtcd, ...flags: string[]): Promise<string> {
  await server.kill();
  return runConvertCommand([server.dataDir, ...flags], () => {});
}

async function serve({ dataDir }: RunningEtcd): Promise<string> {
  const node = await startNode({ dataDir });
  cleanups.push(() => node.stop());
  return node.endpoint;
}

async function readV2Content(endpoint: string): Promise<string[]> {
  return (await listV2Nodes(endpoint, '/')).map(
    ({ key, value, expiration }) => `${key}=${value} ${expiration !== undefined}`,
  );
}

/** Enables authentication. Returns tokens for root and for a user without permissions. */
async function enableAuth(endpoint: string): Promise<{ root: string; ann: string }> {
  for (const name of ['root', 'ann']) await callV3(endpoint, 'auth/user/add', { name, password: 'secret' });
  await callV3(endpoint, 'auth/user/grant', { user: 'root', role: 'root' });
  await callV3(endpoint, 'auth/enable');
  return { root: await login(endpoint, 'root', 'secret'), ann: await login(endpoint, 'ann', 'secret') };
}

describe.skipIf(binary === undefined)('converting v2 data', () => {
  it('keeps only the writes that etcd accepted', async (context) => {
    const server = await launchEtcdWithV2(context);
    const { endpoint } = server;
    await callV2(endpoint, 'PUT', 'keys/db/host?value=db1');
    expect((await callV2(endpoint, 'DELETE', 'keys/?recursive=true')).ok).toBe(false);
    const { peerURLs } = (await callV3(endpoint, 'cluster/member/list')).body.members[0];
    expect((await callV3(endpoint, 'cluster/member/add', { peerURLs })).ok).toBe(false);
    // Accepted by 3.4, rejected by 3.5.
    await callV2(endpoint, 'PUT', 'keys/db?dir=true&prevExist=true&ttl=1000');
    const { index } = await callV2(endpoint, 'PUT', 'keys/city?value=K%F6ln');
    await callV2(endpoint, 'POST', 'keys/queue?value=first');
    expect((await callV2(endpoint, 'PUT', `keys/city?value=D%FCren&prevIndex=${index}`)).ok).toBe(true);
    const expected = await readV2Content(endpoint);
    expect(await convert(server)).toMatch(/replayed, [23] of them rejected/);
    const roster = await serve(server);
    expect(await readV2Content(roster)).toEqual(expected);
    expect((await callV3(roster, 'kv/range', { key: btoa('/city') })).body.kvs[0].value).toBe(btoa('D\xfcren'));
  });

  it('starts revisions above the v2 index and keeps the v3 history', async (context) => {
    const server = await launchEtcdWithV2(context);
    for (const value of ['old', 'new']) await callV3(server.endpoint, 'kv/put', { key: btoa('k'), value: btoa(value) });
    for (let n = 0; n < 50; n++) await callV2(server.endpoint, 'PUT', `keys/counter?value=${n}`);
    const { index } = await callV2(server.endpoint, 'POST', 'keys/queue?value=first');
    await convert(server);
    const roster = await serve(server);
    await callV2(roster, 'POST', 'keys/queue?value=second');
    expect((await listV2Nodes(roster, '/queue')).map(({ value }) => value)).toEqual([undefined, 'first', 'second']);
    await callV2(roster, 'PUT', 'keys/news?value=heard');
    expect((await callV2(roster, 'GET', `keys/news?wait=true&waitIndex=${index + 1}`)).body.node.value).toBe('heard');
    expect((await callV3(roster, 'kv/range', { key: btoa('k'), revision: 2 })).body.kvs[0].value).toBe(btoa('old'));
  });

  it('starts revisions above the v2 index when all v2 keys were deleted before the last snapshot', async (context) => {
    const server = await launchEtcdWithV2(context, ['--snapshot-count=5']);
    for (let n = 0; n < 50; n++) await callV2(server.endpoint, 'PUT', `keys/counter?value=${n}`);
    const { index } = await callV2(server.endpoint, 'DELETE', 'keys/counter');
    for (let n = 0; n < 20; n++) await callV3(server.endpoint, 'kv/put', { key: btoa('k') });
    await convert(server);
    expect((await callV2(await serve(server), 'PUT', 'keys/counter?value=0')).index).toBe(index + 1);
  });

  it('aborts on v2 users unless they are dropped', async (context) => {
    const server = await launchEtcdWithV2(context);
    await callV2(server.endpoint, 'PUT', 'keys/password?value=secret');
    const user = await fetch(`http://${server.endpoint}/v2/auth/users/root`, {
      method: 'PUT',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ user: 'root', password: 'secret' }),
    });
    expect(await user.json()).toMatchObject({ user: 'root' });
    expect((await callV2(server.endpoint, 'PUT', 'auth/enable')).ok).toBe(true);
    await expect(convert(server)).rejects.toThrow(
      /v2 API users \(root\) and v2 authentication is enabled.*--drop-v2-auth/,
    );
    await expect(serve(server)).rejects.toThrow('--drop-v2-auth');
    expect(await convert(server, '--drop-v2-auth')).toMatch(/^keys +0 v3, 1 v2$/m);
  });

  it('aborts on v2 keys that Roster cannot store unless they are dropped', async (context) => {
    const server = await launchEtcdWithV2(context);
    for (const key of ['/same', '/differs'])
      await callV3(server.endpoint, 'kv/put', { key: btoa(key), value: btoa('v3') });
    for (const key of ['same?value=v3', 'differs?value=v2', 'K%F6ln?value=v2', 'free?value=v2']) {
      await callV2(server.endpoint, 'PUT', `keys/${key}`);
    }
    await expect(convert(server)).rejects.toThrow(/: \/differs, \/K\ufffdln\. .*--drop-v2-conflicts/);
    expect(await convert(server, '--drop-v2-keys', '--dry-run')).toMatch(/^keys +2 v3, 0 v2$/m);
    await convert(server, '--drop-v2-conflicts');
    expect((await readV2Content(await serve(server))).slice(1)).toEqual([
      '/differs=v3 false',
      '/free=v2 false',
      '/same=v3 false',
    ]);
  });

  it('aborts on a comparison against bytes that the snapshot has lost', async (context) => {
    const server = await launchEtcdWithV2(context, ['--snapshot-count=30']);
    await callV2(server.endpoint, 'PUT', 'keys/city?value=K%F6ln');
    for (let n = 0; n < 35; n++) await callV2(server.endpoint, 'PUT', `keys/counter?value=${n}`);
    expect((await callV2(server.endpoint, 'PUT', 'keys/city?value=Bonn&prevValue=K%F6ln')).ok).toBe(true);
    await server.kill('SIGTERM');
    await expect(convert(server)).rejects.toThrow("etcd's snapshot has lost those bytes");
  });

  it('imports v2 keys during a NOSPACE alarm', async (context) => {
    const server = await launchEtcdWithV2(context);
    const memberID = (await callV3(server.endpoint, 'maintenance/status')).body.header.member_id;
    await callV2(server.endpoint, 'PUT', 'keys/color?value=blue');
    await callV3(server.endpoint, 'maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE', memberID });
    expect(await convert(server)).toMatch(/^keys +0 v3, 1 v2$/m);
  });
});

describe.skipIf(binary === undefined)('replaying v3 requests', () => {
  it('requires the exact etcd version if a permission check depends on it', async (context) => {
    const server = await launchEtcd();
    if (!/^3\.[456]\./.test(server.version)) context.skip('every patch version has the check');
    const { ann } = await enableAuth(server.endpoint);
    const txn = { success: [{ request_txn: { success: [{ request_put: { key: btoa('k') } }] } }] };
    const { ok } = await callV3(server.endpoint, 'kv/txn', txn, ann);
    await expect(convert(server)).rejects.toThrow(/checks permissions in nested transactions.*--etcd-version/);
    await expect(convert(server, '--etcd-version', '3.9.0')).rejects.toThrow('--etcd-version specifies etcd 3.9, but');
    const patched = server.version.replace(/\d+$/, '99');
    expect(await convert(server, '--etcd-version', patched, '--dry-run')).toMatch(/^keys +0 v3/m);
    expect(await convert(server, '--etcd-version', server.version)).toMatch(ok ? /^keys +1 v3/m : /^keys +0 v3/m);
  });

  it('aborts on a request that etcd may not have checked because of an alarm', async (context) => {
    const server = await launchEtcd();
    if (!/^3\.[45]\./.test(server.version)) context.skip('this etcd checks permissions during an alarm');
    const { root, ann } = await enableAuth(server.endpoint);
    const memberID = (await callV3(server.endpoint, 'maintenance/status', {}, root)).body.header.member_id;
    await callV3(server.endpoint, 'maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE', memberID }, root);
    await callV3(server.endpoint, 'kv/deleterange', { key: btoa('k') }, ann);
    await expect(convert(server)).rejects.toThrow(/^cannot replay etcd log entry \d+: .* because of an alarm/);
  });

  it('does not let a passwordless user log in with a password that was set later', async () => {
    const server = await launchEtcd();
    await callV3(server.endpoint, 'auth/user/add', { name: 'bob', options: { no_password: true } });
    await callV3(server.endpoint, 'auth/user/changepw', { name: 'bob', password: 'secret' });
    await enableAuth(server.endpoint);
    expect(await login(server.endpoint, 'bob', 'secret')).toBe('');
    await server.kill('SIGTERM');
    const roster = await serve(server);
    expect(await login(roster, 'ann', 'secret')).not.toBe('');
    expect(await login(roster, 'bob', 'secret')).toBe('');
  });

  it('aborts on a request that only etcd accepts', async () => {
    const server = await launchEtcd();
    expect((await callV3(server.endpoint, 'auth/role/add', { name: 'r'.repeat(1025) })).ok).toBe(true);
    await expect(convert(server)).rejects.toThrow(/longer than 1024 bytes|the limit is 1024/);
  });

  it('aborts on a permission that would grant more access than it did in etcd', async (context) => {
    const server = await launchEtcd();
    const { endpoint } = server;
    await callV3(endpoint, 'auth/role/add', { name: 'all' });
    const granted = await callV3(endpoint, 'auth/role/grant', { name: 'all', perm: { range_end: btoa('\0') } });
    if (!granted.ok) context.skip('this etcd rejects an empty start key');
    const { root, ann } = await enableAuth(endpoint);
    await callV3(endpoint, 'auth/user/grant', { user: 'ann', role: 'all' }, root);
    expect((await callV3(endpoint, 'kv/range', { key: btoa('k') }, ann)).body.message).toContain('permission denied');
    await expect(convert(server)).rejects.toThrow('role all has a permission with an empty start key');
  });
});
