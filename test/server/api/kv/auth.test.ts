import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { TestMember } from '../security/member.ts';
import { LineStream, type SendOptions, send } from './http-requests.ts';

/** `reader` reads `r/`; `writer` writes `w/` but cannot read it; `both` reads `r/`, and reads and writes `w/`. */

const AUTH = '/etcdserverpb.Auth/';
let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start('--cors', 'http://page.test');
  await member.ok(`${AUTH}UserAdd`, { name: 'root', password: 'root' });
  await member.ok(`${AUTH}RoleAdd`, { name: 'root' });
  await member.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
  const grants: [string, number, string][] = [
    ...([
      ['reader', 0, 'r/'],
      ['writer', 1, 'w/'],
      ['both', 0, 'r/'],
      ['both', 2, 'w/'],
    ] as [string, number, string][]),
  ];
  for (const name of ['reader', 'writer', 'both']) {
    await member.ok(`${AUTH}UserAdd`, { name, password: `${name}:pass` });
    await member.ok(`${AUTH}RoleAdd`, { name });
    await member.ok(`${AUTH}UserGrantRole`, { user: name, role: name });
  }
  for (const [name, permType, key] of grants) {
    const perm = { permType, key, range_end: key.replace('/', '0') };
    await member.ok(`${AUTH}RoleGrantPermission`, { name, perm });
  }
  for (const key of ['r/a', 'w/a', 'x']) await send(member.url, `/kv/${key}`, { method: 'PUT', body: '1' });
  await member.ok(`${AUTH}AuthEnable`);
});
afterAll(() => member.stop());

const basicAuth = (user: string, password = user === 'root' ? 'root' : `${user}:pass`) => ({
  Authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
});
async function fetchOutcome(
  path: string,
  headers: Record<string, string>,
  options: SendOptions = {},
): Promise<[number, unknown]> {
  const { status, json } = await send(member.url, path, { ...options, headers: { ...headers, ...options.headers } });
  return [status, json.code];
}
const countAuthenticateCalls = async () => {
  const { text } = await send(member.url, '/metrics');
  const match = /grpc_server_started_total\{[^}]*grpc_method="Authenticate"[^}]*\} (\d+)/.exec(text);
  return Number(match?.[1] ?? 0);
};

describe('/kv with authentication enabled', () => {
  it.each(['', '?prefix', '?children', '?watch', '?watch&prefix', '?prefix&count', '?prefix&sort=mod'])(
    'requires read permission on the entire range for r/%s',
    async (query) => {
      const path = `/kv/r/${query === '' ? 'a' : ''}${query}`;
      expect(await fetchOutcome(path, {})).toEqual([401, 'UserEmpty']);
      expect(await fetchOutcome(path, basicAuth('reader', 'wrong'))).toEqual([401, 'AuthFailed']);
      expect(await fetchOutcome(path, { Authorization: 'Bearer nonsense' })).toEqual([401, 'InvalidAuthToken']);
      expect(await fetchOutcome(path, basicAuth('writer'))).toEqual([403, 'PermissionDenied']);
      const lines = new LineStream(member.url, path, basicAuth('reader'));
      await lines.response;
      expect(lines.status).toBe(200);
      lines.disconnect();
      // This range exceeds the user's read permission.
      if (query !== '')
        expect(await fetchOutcome(`/kv/${query}${query === '?watch' ? '&prefix' : ''}`, basicAuth('reader'))).toEqual([
          403,
          'PermissionDenied',
        ]);
    },
  );

  it('requires write permission for writes, plus read permission for ?prev and conditions', async () => {
    const put = { method: 'PUT', body: '2' };
    const remove = { method: 'DELETE' };
    for (const options of [put, remove]) {
      expect(await fetchOutcome('/kv/w/a', {}, options)).toEqual([401, 'UserEmpty']);
      expect(await fetchOutcome('/kv/w/a', basicAuth('reader'), options)).toEqual([403, 'PermissionDenied']);
      expect(await fetchOutcome('/kv/w/a?prev', basicAuth('writer'), options)).toEqual([403, 'PermissionDenied']);
      const conditional = { ...options, headers: { 'If-Match': '*' } };
      expect(await fetchOutcome('/kv/w/a', basicAuth('writer'), conditional)).toEqual([403, 'PermissionDenied']);
      expect(await fetchOutcome('/kv/r/a', basicAuth('both'), options)).toEqual([403, 'PermissionDenied']);
    }
    expect(await fetchOutcome('/kv/?prefix&all', basicAuth('both'), remove)).toEqual([403, 'PermissionDenied']);
    expect(await fetchOutcome('/kv/w/a', basicAuth('writer'), put)).toEqual([200, undefined]);
    expect(await fetchOutcome('/kv/w/a?ttl=500', basicAuth('writer'), put)).toEqual([200, undefined]);
    expect(await fetchOutcome('/kv/w/a?prev', basicAuth('both'), { ...put, headers: { 'If-Match': '*' } })).toEqual([
      200,
      undefined,
    ]);
    expect(await fetchOutcome('/kv/w/?prefix', basicAuth('writer'), remove)).toEqual([200, undefined]);
    // A rejected put does not leak a lease.
    expect(await fetchOutcome('/kv/r/a?ttl=500', basicAuth('writer'), put)).toEqual([403, 'PermissionDenied']);
    const leases = await member.ok(
      '/etcdserverpb.Lease/LeaseLeases',
      {},
      { token: await member.login('root', 'root') },
    );
    expect(leases).toMatchObject({ leases: [] });
  });

  it('accepts a token with or without the Bearer scheme', async () => {
    const token = await member.login('reader', 'reader:pass');
    for (const value of [token, `Bearer ${token}`, `bearer ${token}`]) {
      expect(await fetchOutcome('/kv/r/a', { Authorization: value })).toEqual([200, undefined]);
    }
  });

  it('verifies a password only once until it changes', async () => {
    const before = await countAuthenticateCalls();
    expect(before).toBeGreaterThan(0);
    for (let i = 0; i < 5; i++) expect((await fetchOutcome('/kv/r/a', basicAuth('both')))[0]).toBe(200);
    expect((await countAuthenticateCalls()) - before).toBeLessThanOrEqual(1);
    const root = { token: await member.login('root', 'root') };
    await member.ok(`${AUTH}UserChangePassword`, { name: 'both', password: 'new' }, root);
    expect(await fetchOutcome('/kv/r/a', basicAuth('both'))).toEqual([401, 'AuthFailed']);
    expect((await fetchOutcome('/kv/r/a', basicAuth('both', 'new')))[0]).toBe(200);
    // Setting a password revokes the user's tokens, even if the password is unchanged. The next request
    // reauthenticates.
    await member.ok(`${AUTH}UserChangePassword`, { name: 'both', password: 'new' }, root);
    expect((await fetchOutcome('/kv/r/a', basicAuth('both', 'new')))[0]).toBe(200);
  });

  it('sends WWW-Authenticate so that browsers prompt for a password', async () => {
    const { headers } = await send(member.url, '/kv/r/a');
    expect(headers['www-authenticate']).toContain('Basic realm=');
  });

  it('cancels a watch when the user loses read permission', async () => {
    const root = { token: await member.login('root', 'root') };
    await member.ok(`${AUTH}UserAdd`, { name: 'brief', password: 'p' }, root);
    await member.ok(`${AUTH}UserGrantRole`, { user: 'brief', role: 'reader' }, root);
    const lines = new LineStream(member.url, '/kv/r/?watch&prefix', basicAuth('brief', 'p'));
    await expect.poll(() => lines.messages).toHaveLength(1);
    await member.ok(`${AUTH}UserRevokeRole`, { name: 'brief', role: 'reader' }, root);
    await expect.poll(() => lines.ended).toBe(true);
    expect(lines.messages[1]).toMatchObject({ type: 'failed', code: 'PermissionDenied' });
  });

  it('ignores Basic credentials on a cross-origin WebSocket', async () => {
    const readFirstMessage = (headers: Record<string, string>, protocols: string[] = []) =>
      new Promise((resolve) => {
        const socket = new WebSocket(`${member.url.replace('http', 'ws')}/kv/r/a?watch`, protocols, { headers });
        socket.once('message', (data: Buffer) => {
          const { type, code } = JSON.parse(data.toString()) as { type?: string; code?: string };
          resolve(type ?? code);
          socket.terminate();
        });
        socket.on('error', resolve);
      });
    const token = await member.login('reader', 'reader:pass');
    expect(await readFirstMessage(basicAuth('reader'))).toBe('watching');
    expect(await readFirstMessage({ ...basicAuth('reader'), Origin: member.url })).toBe('watching');
    expect(await readFirstMessage({ ...basicAuth('reader'), Origin: 'http://page.test' })).toBe('UserEmpty');
    expect(await readFirstMessage({ Origin: 'http://page.test' }, ['Bearer', token])).toBe('watching');
  });
});
