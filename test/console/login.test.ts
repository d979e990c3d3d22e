import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMember } from '../server/api/security/member.ts';
import { Browser } from './browser.ts';

/** Tests the console with authentication enabled and two users: `root`, and `reader`, who can read keys under `r/`. */

const AUTH = '/etcdserverpb.Auth/';
let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start();
  for (const name of ['root', 'reader']) {
    await member.ok(`${AUTH}UserAdd`, { name, password: `${name}:pass` });
    await member.ok(`${AUTH}RoleAdd`, { name });
    await member.ok(`${AUTH}UserGrantRole`, { user: name, role: name });
  }
  const perm = { permType: 0, key: 'r/', range_end: 'r0' };
  await member.ok(`${AUTH}RoleGrantPermission`, { name: 'reader', perm });
  await member.ok('/etcdserverpb.KV/Put', { key: 'r/a', value: Buffer.from('1') });
  await member.ok(`${AUTH}AuthEnable`);
});
afterAll(() => member.stop());

async function openBrowser(): Promise<Browser> {
  const browser = new Browser(member.url);
  await browser.open();
  return browser;
}

const AUTH_FAILED = 'etcdserver: authentication failed, invalid user ID or password';
const range = (key: string) => ({ key: btoa(key) });

describe('a console login', () => {
  it("grants exactly the user's permissions", async () => {
    const browser = await openBrowser();
    expect((await browser.open()).json).toMatchObject({ root: false, reads: [], writes: [] });
    expect((await browser.post('/v3/kv/range', range('r/a'))).status).toBe(400);
    expect((await browser.login('reader', 'reader:pass')).status).toBe(200);
    expect((await browser.open()).json).toMatchObject({ auth: true, user: 'reader', readOnly: null });
    expect((await browser.open()).json).toMatchObject({ root: false, reads: [[btoa('r/'), btoa('r0')]], writes: [] });
    expect((await browser.post('/v3/kv/range', range('r/a'))).json).toMatchObject({ count: '1' });
    for (const [path, request] of [
      ['/v3/kv/range', range('other')],
      ['/v3/kv/put', { ...range('r/a'), value: btoa('2') }],
      ['/v3/auth/user/list', {}],
      ['/v3/auth/disable', {}],
    ] as const) {
      const response = await browser.post(path, request);
      expect([path, response.status, response.json.message]).toEqual([path, 403, 'etcdserver: permission denied']);
    }
  });

  it('allows writes from remote hosts if the user has permission', async () => {
    const browser = await openBrowser();
    await browser.login('root', 'root:pass');
    expect((await browser.open()).json).toMatchObject({ root: true, reads: [['', null]], writes: [['', null]] });
    const headers = { 'x-forwarded-for': '10.0.0.9', 'x-forwarded-proto': 'https' };
    expect((await browser.open(headers)).json).toMatchObject({ readOnly: null });
    expect((await browser.post('/v3/kv/put', { ...range('r/a'), value: btoa('2') }, headers)).status).toBe(200);
  });

  it('is stored in an HttpOnly, SameSite cookie that does not contain the password', async () => {
    const browser = await openBrowser();
    const response = await browser.post(
      '/login',
      { name: 'root', password: 'root:pass' },
      { 'x-forwarded-proto': 'https' },
    );
    const [cookie] = response.headers['set-cookie']!;
    expect(cookie).toMatch(/^roster-[0-9a-f]+=[\w~.-]+; HttpOnly; SameSite=Strict; Secure$/);
    expect(Buffer.from(cookie!, 'base64').toString()).not.toContain('root:pass');
    expect(response.text).not.toContain('~');
  });

  it('is rejected for a wrong password, an invalid body or a cross-site request', async () => {
    const browser = await openBrowser();
    expect((await browser.login('root', 'wrong')).json).toMatchObject({
      error: AUTH_FAILED,
    });
    expect((await browser.open()).json).toMatchObject({ user: null });
    for (const body of ['', '[]', 'null', '{"name":1}', '{"name":"root"}', `{"name":"${'x'.repeat(5000)}"}`]) {
      expect((await browser.send('/console/api/login', { method: 'POST', body })).status).toBe(400);
    }
    const login = { name: 'root', password: 'root:pass' };
    expect((await browser.post('/login', login, { 'x-roster-token': 'guessed' })).json.code).toBe('BadToken');
  });

  it('is requested with the 401 response format documented in /openapi.json', async () => {
    const browser = await openBrowser();
    const cases = [
      ['/cluster', {}, 'UserEmpty', 'etcdserver: user name is empty'],
      ['/kv/r/a', undefined, 'UserEmpty', 'etcdserver: user name is empty'],
      ['/login', { name: 'root', password: 'no' }, 'AuthFailed', AUTH_FAILED],
    ] as const;
    for (const [path, body, code, error] of cases) {
      const response = await (body === undefined ? browser.send(`/console/api${path}`) : browser.post(path, body));
      expect([path, response.status, response.json.code, response.json.error]).toEqual([path, 401, code, error]);
      // With this header, the browser would show its own password prompt.
      expect(response.headers).not.toHaveProperty('www-authenticate');
      expect(response.headers['cache-control']).toBe('no-store');
    }
  });

  it('ends on logout', async () => {
    const browser = await openBrowser();
    await browser.login('root', 'root:pass');
    await browser.post('/logout', {});
    expect((await browser.open()).json).toMatchObject({ user: null });
    expect((await browser.post('/v3/kv/range', range('r/a'))).status).toBe(400);
  });
});
