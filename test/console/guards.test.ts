import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { send } from '../server/api/kv/http-requests.ts';
import { TestMember } from '../server/api/security/member.ts';
import { Browser } from './browser.ts';

/** What protects the console's API from pages of other sites, and the store from visitors without a login. */

const put = { key: btoa('k'), value: btoa('v') };
let member: TestMember;
let browser: Browser;
beforeAll(async () => {
  member = await TestMember.start('--host-whitelist', '*', '--cors', '*');
  browser = new Browser(member.url);
  await browser.open();
  await browser.post('/v3/kv/put', put);
});
afterAll(() => member.stop());

describe('requests of other sites', () => {
  it('are refused without the token of the session, which only the own page can read', async () => {
    expect((await browser.post('/v3/kv/put', put)).status).toBe(200);
    for (const token of ['', 'wrong', new Browser(member.url).token]) {
      const answer = await browser.post('/v3/kv/put', put, { 'x-roster-token': token });
      expect([answer.status, answer.json.code]).toEqual([403, 'BadToken']);
    }
    const { token } = browser;
    const withoutCookie = await browser.post('/v3/kv/put', put, { cookie: '', 'x-roster-token': token });
    expect(withoutCookie.json.code).toBe('BadToken');
  });

  it.each(['cross-site', 'same-site'])('are refused if the browser calls them %s', async (site) => {
    const headers = { 'sec-fetch-site': site };
    for (const path of ['/session', '/login', '/v3/kv/put', '/kv/k']) {
      const answer = await browser.post(path, put, headers);
      expect([answer.status, answer.json.code]).toEqual([403, 'OtherSite']);
    }
    // A link may lead to the page.
    expect((await browser.send('/console/', { headers })).status).toBe(200);
  });

  it('get no permission to read an answer, also where --cors allows every page to use the API', async () => {
    const headers = { origin: 'http://other.example' };
    expect((await send(member.url, '/kv/k', { headers })).headers['access-control-allow-origin']).toBe('*');
    for (const path of ['/console/', '/console/api/session', '/console/api/kv/k', '/console/api/cluster']) {
      for (const method of ['GET', 'OPTIONS']) {
        const answer = await browser.send(path, { method, headers });
        expect(answer.headers).not.toHaveProperty('access-control-allow-origin');
      }
    }
  });

  it('cannot use the WebSocket without the token', async () => {
    const messages = (token: string) =>
      new Promise<string[]>((resolve) => {
        const lines: string[] = [];
        const { cookie } = browser.headers;
        const socket = new WebSocket(`${member.url}/console/api/live`, { headers: { cookie: cookie! } });
        socket.on('open', () => socket.send(JSON.stringify({ token })));
        socket.on('message', (data: Buffer) => {
          lines.push(data.toString());
          socket.close();
        });
        socket.on('close', () => resolve(lines));
      });
    expect(await messages('wrong')).toEqual([]);
    expect(await messages(browser.token)).toEqual([expect.stringMatching(/^\{"revision":\d+\}$/)]);
  });
});

describe('the Host header', () => {
  it('must be an address or a name of this member, against DNS rebinding', async () => {
    const status = async (host: string) => (await browser.send('/console/api/session', { headers: { host } })).status;
    for (const host of ['127.0.0.1', 'localhost:2379', '[::1]:2379', '10.0.0.7', 'roster.localhost']) {
      expect([host, await status(host)]).toEqual([host, 200]);
    }
    for (const host of ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example:2379', '1.evil']) {
      expect([host, await status(host)]).toEqual([host, 421]);
    }
  });

  it('can have the names of --host-whitelist', async () => {
    const named = await TestMember.start('--host-whitelist', 'console.example,127.0.0.1');
    const headers = { host: 'console.example' };
    expect((await send(named.url, '/console/', { headers })).status).toBe(200);
    await named.stop();
  });
});

describe('without users', () => {
  it('only this machine changes anything; a proxy counts as another one', async () => {
    const headers = { 'x-forwarded-for': '10.0.0.9' };
    expect((await browser.open()).json).toMatchObject({ readOnly: null, auth: false });
    expect((await browser.open(headers)).json).toMatchObject({ readOnly: 'remote' });
    for (const [method, path] of [
      ['POST', '/v3/kv/put'],
      ['POST', '/v3/kv/txn'],
      ['POST', '/v3/kv/compaction'],
      ['POST', '/v3/auth/enable'],
      ['POST', '/v3/cluster/member/remove'],
      ['PUT', '/kv/k'],
      ['DELETE', '/kv/k'],
    ] as const) {
      const answer = await browser.send(`/console/api${path}`, {
        method,
        headers,
        ...(method === 'DELETE' ? {} : { body: '{}' }),
      });
      expect([path, answer.status, answer.json.code]).toEqual([path, 403, 'ReadOnly']);
    }
    expect((await browser.post('/v3/kv/range', { key: btoa('k') }, headers)).json).toMatchObject({ count: '1' });
    expect((await browser.send('/console/api/kv/k', { headers })).text).toBe('v');
  });
});

describe('--console', () => {
  it('read-only refuses all changes', async () => {
    const readOnly = await TestMember.start('--console', 'read-only');
    const page = new Browser(readOnly.url);
    expect((await page.open()).json).toMatchObject({ readOnly: 'flag' });
    expect((await page.post('/v3/kv/put', put)).json).toMatchObject({ code: 'ReadOnly' });
    await readOnly.stop();
  });

  it('off leaves no trace', async () => {
    const off = await TestMember.start('--console', 'off');
    const headers = { accept: 'text/html' };
    for (const path of ['/', '/console', '/console/', '/console/api/session']) {
      expect([path, (await send(off.url, path, { headers })).status]).toEqual([path, 404]);
    }
    await off.stop();
  });
});

describe('the pages', () => {
  it('are where / leads browsers; other clients get the answer of etcd', async () => {
    const browsers = await send(member.url, '/', { headers: { accept: 'text/html,*/*' } });
    expect([browsers.status, browsers.headers.location]).toEqual([302, 'console/']);
    expect((await send(member.url, '/', { headers: { accept: '*/*' } })).status).toBe(404);
  });

  it('allow no script, style or connection of another origin, and no frame around them', async () => {
    const { headers, text } = await send(member.url, '/console/');
    const policy = headers['content-security-policy'];
    expect(policy).toContain("default-src 'none'; script-src 'self'; style-src 'self'");
    expect(policy).toContain("frame-ancestors 'none'");
    expect(policy).not.toMatch(/unsafe|http|\*/);
    expect(text).not.toMatch(/(?:src|href)="(?:https?:)?\/\//);
  });

  it('are sent compressed, and only files of the build are found', async () => {
    const [, script] = /src="\.\/([^"]+)"/.exec((await send(member.url, '/console/')).text)!;
    const sent = async (encoding: string) =>
      (await send(member.url, `/console/${script}`, { headers: { 'accept-encoding': encoding } })).headers;
    expect(await sent('gzip, br')).toMatchObject({
      'content-encoding': 'br',
      'cache-control': expect.stringContaining('immutable'),
    });
    expect(await sent('gzip')).toMatchObject({ 'content-encoding': 'gzip' });
    expect(await sent('identity')).not.toHaveProperty('content-encoding');
    for (const path of ['.inputs', '../package.json', '%2e%2e/package.json', 'assets/']) {
      expect([path, (await send(member.url, `/console/${path}`)).status]).toEqual([path, 404]);
    }
  });
});
