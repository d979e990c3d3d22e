import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { Browser } from '../../../console/browser.ts';
import { rosterctl } from '../../../ctl/run-ctl.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';

/** Tests --audit-log across every API. All values and passwords contain SECRET, which must never appear in the log. */
const SECRET = 'hush';

describe('the audit log', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-audit-'));
  const path = join(directory, 'audit.log');
  let store: RunningRoster;
  let url: string;
  let client: Client;
  let seen = 0;

  const readLines = (): Record<string, unknown>[] =>
    readFileSync(path, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  /**
   * Waits for a line that contains `last`, then returns the lines added since the previous call, without timestamp and
   * address.
   */
  const readNewLines = async (last: string) => {
    await expect.poll(() => JSON.stringify(readLines().slice(seen))).toContain(last);
    const all = readLines().slice(seen);
    seen += all.length;
    return all.map(({ ts, remote, ...line }) => {
      expect(ts).toMatch(/^\d{4}-\d\d-\d\dT/);
      expect(remote).toMatch(/127\.0\.0\.1/);
      return line;
    });
  };
  const ctl = async (line: string, user = 'root') => {
    const flags = ['--user', `${user}:${SECRET}-${user}`];
    return rosterctl([...line.split(' '), ...flags], { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  };

  beforeAll(async () => {
    store = await startRoster(['--audit-log', path]);
    url = `http://${store.endpoint}`;
    const env = { ETCDCTL_ENDPOINTS: store.endpoint };
    for (const line of [
      `user add root:${SECRET}-root`,
      'user grant-role root root',
      `user add web:${SECRET}-web`,
      'role add web',
      'role grant-permission web readwrite /web/ --prefix',
      'user grant-role web web',
      'auth enable',
    ]) {
      expect(await rosterctl(line.split(' '), { env })).toMatchObject({ code: 0 });
    }
    client = new Client({ endpoints: [store.endpoint], user: 'web', password: `${SECRET}-web`, timeoutMs: 30_000 });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it('records user and role changes without passwords', async () => {
    const setUp = (await readNewLines('AuthEnable')).map((line): typeof line => ({ ...line, revision: undefined }));
    const auth = (method: string, request?: object) => ({
      rpc: `etcdserverpb.Auth/${method}`,
      ...(request && { request }),
    });
    expect(setUp.filter(({ request }) => JSON.stringify(request)?.includes('web') ?? true)).toEqual([
      auth('UserAdd', { name: 'web' }),
      auth('RoleAdd', { name: 'web' }),
      { ...auth('RoleGrantPermission', { name: 'web', perm: 'READWRITE' }), keys: [{ prefix: '/web/' }] },
      auth('UserGrantRole', { user: 'web', role: 'web' }),
      auth('AuthEnable'),
    ]);
  });

  it('records writes from every API with the user, keys and revision', async () => {
    const value = `${SECRET}-value`;
    const { header } = await client.put('/web/grpc', value);
    const revision = header!.revision;
    const token = (
      (await (
        await fetch(`${url}/v3/auth/authenticate`, {
          method: 'POST',
          body: JSON.stringify({ name: 'web', password: `${SECRET}-web` }),
        })
      ).json()) as { token: string }
    ).token;
    const headers = { authorization: `Bearer ${token}` };
    const put = { key: btoa('/web/json'), value: btoa(value) };
    await fetch(`${url}/v3/kv/put`, { method: 'POST', headers, body: JSON.stringify(put) });
    await fetch(`${url}/kv//web/http`, { method: 'PUT', headers, body: value });
    const basic = { authorization: `Basic ${btoa(`web:${SECRET}-web`)}` };
    await fetch(`${url}/v2/keys/web/v2`, { method: 'PUT', headers: basic, body: new URLSearchParams({ value }) });
    const browser = new Browser(url);
    await browser.open();
    await browser.login('web', `${SECRET}-web`);
    await browser.post('/v3/kv/put', { ...put, key: btoa('/web/console') });

    const found = await readNewLines('/web/console');
    expect(found.map(({ user, keys, revision: at }) => ({ user, keys, at }))).toEqual(
      ['grpc', 'json', 'http', 'v2', 'console'].map((name, i) => {
        return { user: 'web', keys: [`/web/${name}`], at: revision + i };
      }),
    );
  });

  it('records only actual changes', async () => {
    await client.delete('/web/none');
    await client.get('/web/grpc');
    await ctl('get /web/ --prefix');
    const txn = 'value("/web/grpc") = "other"\n\nput /web/not 1\n\nput /web/taken 1\ndel /web/none\nget /web/grpc\n\n';
    await rosterctl(['txn', '--user', `web:${SECRET}-web`], { stdin: txn, env: { ETCDCTL_ENDPOINTS: store.endpoint } });
    await ctl('del /web/ --prefix');
    const lease = (await client.leaseGrant(60)).ID;
    await client.leaseRevoke(lease);
    const request = { ID: lease.toString(16) };
    expect((await readNewLines('LeaseRevoke')).map((line): typeof line => ({ ...line, revision: undefined }))).toEqual([
      { user: 'web', rpc: 'etcdserverpb.KV/Txn', keys: ['/web/taken'] },
      { user: 'root', rpc: 'etcdserverpb.KV/DeleteRange', keys: [{ prefix: '/web/' }] },
      { user: 'web', rpc: 'etcdserverpb.Lease/LeaseGrant', request: { ...request, TTL: 60 } },
      { user: 'web', rpc: 'etcdserverpb.Lease/LeaseRevoke', request },
    ]);
  });

  it('records denied calls and failed logins', async () => {
    await ctl('put /other 1', 'web');
    await ctl('get /other', 'web');
    await ctl('user list', 'web');
    await ctl('watch /other', 'web');
    await rosterctl(['get', '/x', '--user', 'web:wrong'], { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
    const error = 'etcdserver: permission denied';
    expect(await readNewLines('login')).toEqual([
      { user: 'web', rpc: 'etcdserverpb.KV/Put', keys: ['/other'], error },
      { user: 'web', rpc: 'etcdserverpb.KV/Range', keys: ['/other'], error },
      { user: 'web', rpc: 'etcdserverpb.Auth/UserList', error },
      { user: 'web', rpc: 'etcdserverpb.Watch/Watch', keys: ['/other'], error },
      { user: 'web', error: 'the login failed' },
    ]);
  });

  it('reopens the file on SIGHUP and never records values or passwords', async () => {
    renameSync(path, `${path}.1`);
    process.kill(store.pid, 'SIGHUP');
    await expect.poll(() => existsSync(path)).toBe(true);
    await client.put('/web/later', SECRET);
    // The member flushes the remaining lines before it exits.
    expect(await store.terminate()).toBe(0);
    expect(readLines()).toMatchObject([{ keys: ['/web/later'] }]);
    expect(readFileSync(path, 'utf8') + readFileSync(`${path}.1`, 'utf8')).not.toContain(SECRET);
  });
});
