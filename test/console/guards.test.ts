import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { send } from '../server/api/kv/http-requests.ts';
import { TestMember } from '../server/api/security/member.ts';
import { Browser } from './browser.ts';

/**
 * Tests the guards that protect the console API from cross-site requests and the store from unauthenticated visitors.
 */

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

describe('cross-site requests', () => {
  it('are rejected without the session token, which only the console page can read', async () => {
    expect((await browser.post('/v3/kv/put', put)).status).toBe(200);
    for (const token of ['', 'wrong', new Browser(member.url).token]) {
      const response = await browser.post('/v3/kv/put', put, { 'x-roster-token': token });
      expect([response.status, response.json.code]).toEqual([403, 'BadToken']);
    }
    const { token } = browser;
    const withoutCookie = await browser.post('/v3/kv/put', put, { cookie: '', 'x-roster-token': token });
    expect(withoutCookie.json.code).toBe('BadToken');
  });

  it.each(['cross-site', 'same-site'])('are rejected if Sec-Fetch-Site is %s', async (site) => {
    const headers = { 'sec-fetch-site': site };
    for (const path of ['/session', '/login', '/v3/kv/put', '/kv/k']) {
      const response = await browser.post(path, put, headers);
      expect([response.status, response.json.code]).toEqual([403, 'OtherSite']);
    }
    // Cross-site links to the page itself are allowed.
    expect((await browser.send('/console/', { headers })).status).toBe(200);
  });

  it('cannot read responses, even if --cors allows any origin to use the API', async () => {
    const headers = { origin: 'http://other.example' };
    expect((await send(member.url, '/kv/k', { headers })).headers['access-control-allow-origin']).toBe('*');
    for (const path of ['/console/', '/console/api/session', '/console/api/kv/k', '/console/api/cluster']) {
      for (const method of ['GET', 'OPTIONS']) {
        const response = await browser.send(path, { method, headers });
        expect(response.headers).not.toHaveProperty('access-control-allow-origin');
      }
    }
  });

  it('cannot use the WebSocket without the token', async () => {
    const collectMessages = (token: string) =>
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
    expect(await collectMessages('wrong')).toEqual([]);
    expect(await collectMessages(browser.token)).toEqual([expect.stringMatching(/^\{"revision":\d+\}$/)]);
  });
});

describe('the Host header', () => {
  it("must be an IP address or one of this member's names, to prevent DNS rebinding", async () => {
    const status = async (host: string) => (await browser.send('/console/api/session', { headers: { host } })).status;
    for (const host of ['127.0.0.1', 'localhost:2379', '[::1]:2379', '10.0.0.7', 'roster.localhost']) {
      expect([host, await status(host)]).toEqual([host, 200]);
    }
    for (const host of ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example:2379', '1.evil']) {
      expect([host, await status(host)]).toEqual([host, 421]);
    }
  });

  it('may be a name listed in --host-whitelist', async () => {
    const named = await TestMember.start('--host-whitelist', 'console.example,127.0.0.1');
    const headers = { host: 'console.example' };
    expect((await send(named.url, '/console/', { headers })).status).toBe(200);
    await named.stop();
  });
});

describe('with authentication disabled', () => {
  it.each([
    ["nginx's defaults", { connection: 'close' }],
    ["nginx's settings for WebSockets", { connection: 'upgrade' }],
    ['the original Host header', { host: '10.0.0.1' }],
    ["the page's origin", { origin: 'https://console.example' }],
    ["the page's address", { referer: 'http://10.0.0.1/roster/' }],
  ])('recognizes a proxy without X-Forwarded-For by %s', async (_, headers) => {
    expect((await browser.open(headers)).json).toMatchObject({ readOnly: 'remote' });
    expect((await browser.post('/v3/kv/put', put, headers)).json).toMatchObject({ code: 'ReadOnly' });
  });

  it('allows writes only from the local host, and treats proxied requests as remote', async () => {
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
      const response = await browser.send(`/console/api${path}`, {
        method,
        headers,
        ...(method === 'DELETE' ? {} : { body: '{}' }),
      });
      expect([path, response.status, response.json.code]).toEqual([path, 403, 'ReadOnly']);
    }
    expect((await browser.post('/v3/kv/range', { key: btoa('k') }, headers)).json).toMatchObject({ count: '1' });
    expect((await browser.send('/console/api/kv/k', { headers })).text).toBe('v');
  });
});

describe('--console', () => {
  it('read-only rejects all writes', async () => {
    const readOnly = await TestMember.start('--console', 'read-only');
    const page = new Browser(readOnly.url);
    expect((await page.open()).json).toMatchObject({ readOnly: 'flag' });
    expect((await page.post('/v3/kv/put', put)).json).toMatchObject({ code: 'ReadOnly' });
    await readOnly.stop();
  });

  it('off returns 404 for all console paths', async () => {
    const off = await TestMember.start('--console', 'off');
    const headers = { accept: 'text/html' };
    for (const path of ['/', '/console', '/console/', '/console/api/session']) {
      expect([path, (await send(off.url, path, { headers })).status]).toEqual([path, 404]);
    }
    await off.stop();
  });
});

describe('console pages', () => {
  it("are the redirect target of / for browsers, while other clients get etcd's response", async () => {
    const response = await send(member.url, '/', { headers: { accept: 'text/html,*/*' } });
    expect([response.status, response.headers.location]).toEqual([302, 'console/']);
    expect((await send(member.url, '/', { headers: { accept: '*/*' } })).status).toBe(404);
  });

  it('block cross-origin scripts, styles and connections, and cannot be framed', async () => {
    const { headers, text } = await send(member.url, '/console/');
    const policy = headers['content-security-policy'];
    expect(policy).toContain("default-src 'none'; script-src 'self'; style-src 'self'");
    expect(policy).toContain("frame-ancestors 'none'");
    expect(policy).not.toMatch(/unsafe|http|\*/);
    expect(text).not.toMatch(/(?:src|href)="(?:https?:)?\/\//);
  });

  it('are served compressed, and only from the build output', async () => {
    const [, script] = /src="\.\/([^"]+)"/.exec((await send(member.url, '/console/')).text)!;
    const fetchHeaders = async (encoding: string) =>
      (await send(member.url, `/console/${script}`, { headers: { 'accept-encoding': encoding } })).headers;
    expect(await fetchHeaders('gzip, br')).toMatchObject({
      'content-encoding': 'br',
      'cache-control': expect.stringContaining('immutable'),
    });
    expect(await fetchHeaders('gzip')).toMatchObject({ 'content-encoding': 'gzip' });
    expect(await fetchHeaders('identity')).not.toHaveProperty('content-encoding');
    for (const path of ['.inputs', '../package.json', 'assets/']) {
      expect([path, (await send(member.url, `/console/${path}`)).status]).toEqual([path, 404]);
    }
    expect((await send(member.url, '/console/%2e%2e/package.json')).status).toBe(400);
  });
});
