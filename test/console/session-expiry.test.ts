import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import type { StreamMethod } from '../../lib/grpc/call/service.ts';
import { SimpleTokens } from '../../server/api/security/simple-tokens.ts';
import { Logins } from '../../server/console/logins.ts';
import { open } from '../server/api/kv/http-requests.ts';
import { RpcHarness } from '../server/api/rpc/harness.ts';
import { TestMember } from '../server/api/security/member.ts';
import { TIER } from '../support/tier.ts';
import { Browser } from './browser.ts';

/** When a session ends, so does every stream it opened, in every tab and on every console API. */

const AUTH = '/etcdserverpb.Auth/';
/** Long enough for a test's requests to complete on a busy machine. */
const TTL_SECONDS = 20;
let member: TestMember;
let userCount = 0;
beforeAll(async () => {
  member = await TestMember.start('--auth-token-ttl', String(TTL_SECONDS));
  await member.ok(`${AUTH}UserAdd`, { name: 'root', password: 'pass' });
  await member.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
  await member.ok('/v3electionpb.Election/Campaign', { name: 'e', value: Buffer.from('1'), lease: await grantLease() });
  await member.ok(`${AUTH}AuthEnable`);
});
afterAll(() => member.stop());

async function grantLease(): Promise<bigint> {
  const granted = (await member.ok('/etcdserverpb.Lease/LeaseGrant', { TTL: 600n })) as { ID: bigint };
  return granted.ID;
}

/** Creates a user with the `root` role and returns a browser logged in as that user. */
async function logInAsNewUser(): Promise<{ browser: Browser; name: string }> {
  const [admin, browser] = [new Browser(member.url), new Browser(member.url)];
  await admin.open();
  await admin.login('root', 'pass');
  const name = `user${userCount++}`;
  expect((await admin.post('/v3/auth/user/add', { name, password: 'pass' })).status).toBe(200);
  expect((await admin.post('/v3/auth/user/grant', { user: name, role: 'root' })).status).toBe(200);
  await browser.open();
  expect((await browser.login(name, 'pass')).status).toBe(200);
  return { browser, name };
}

/** Simulates another tab. `ended` resolves with everything received once the server closes the WebSocket. */
async function openLiveTab(browser: Browser): Promise<{ ended: Promise<string> }> {
  const socket = new WebSocket(`${member.url}/console/api/live`, { headers: browser.headers });
  let received = '';
  socket.on('message', (data: Buffer) => {
    received += data.toString();
  });
  const ended = new Promise<string>((resolve) => socket.once('close', () => resolve(received)));
  await new Promise((resolve) => socket.once('open', resolve));
  socket.send(JSON.stringify({ token: browser.token }));
  socket.send(JSON.stringify({ create_request: { watch_id: '1', key: btoa('\0'), range_end: btoa('\0') } }));
  await expect.poll(() => received).toContain('created');
  return { ended };
}

/** Resolves with the full body once the server ends the response. */
function readStream(browser: Browser, path: string, body?: object): Promise<string> {
  const request = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
  return new Promise((resolve, reject) => {
    const { headers } = browser;
    open(member.url, `/console/api/${path}`, { ...request, headers }, (response) => {
      resolve(text(response));
    }).on('error', reject);
  });
}

const INTERNAL_REQUESTER = { user: '', auth_revision: 0, internal: true };

const SESSION_END_TRIGGERS: Record<string, (browser: Browser, name: string) => Promise<unknown>> = {
  'its user logs out': (browser) => browser.post('/logout', {}),
  'another user logs in': (browser) => browser.login('root', 'pass'),
  // Does nothing, so the test waits for the TTL to expire.
  ...(TIER === 'quick' ? {} : { 'nobody uses it': async () => {} }),
  'its user gets another password': async (_, name) => {
    const admin = new Browser(member.url);
    await admin.open();
    await admin.login('root', 'pass');
    await admin.post('/v3/auth/user/changepw', { name, password: 'other' });
  },
};

it.each(Object.keys(SESSION_END_TRIGGERS))("closes all of a session's streams when %s", async (reason) => {
  const { browser, name } = await logInAsNewUser();
  const range = { key: btoa('\0'), range_end: btoa('\0') };
  const { ended } = await openLiveTab(browser);
  const streams = [
    ended,
    readStream(browser, 'kv/?prefix&watch'),
    readStream(browser, 'v3/watch', { create_request: range }),
    readStream(browser, 'v3/election/observe', { name: btoa('e') }),
  ];
  await SESSION_END_TRIGGERS[reason]!(browser, name);
  for (const body of await Promise.all(streams)) expect(body).toContain('etcdserver: invalid auth token');
});

it('expires a session whose page keeps polling, but not one whose user is active', async () => {
  const brief = await TestMember.start('--auth-token-ttl', '5');
  onTestFinished(() => brief.stop());
  await brief.ok(`${AUTH}UserAdd`, { name: 'root', password: 'pass' });
  await brief.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
  await brief.ok(`${AUTH}AuthEnable`);
  const [active, idle] = [new Browser(brief.url), new Browser(brief.url)];
  for (const browser of [active, idle]) {
    await browser.open();
    await browser.login('root', 'pass');
  }
  const socket = new WebSocket(`${brief.url}/console/api/live`, { headers: active.headers });
  onTestFinished(() => socket.terminate());
  await new Promise((resolve) => socket.once('open', resolve));
  socket.send(JSON.stringify({ token: active.token }));
  const poll = async () => {
    socket.send(JSON.stringify({ present: true }));
    for (const path of ['cluster', 'credentials', 'kv/k']) await idle.send(`/console/api/${path}`);
    await idle.post('/v3/lease/leases', {});
    return (await idle.open()).json;
  };
  await expect.poll(poll, { timeout: 40_000, interval: 200 }).toMatchObject({ user: null, expired: true });
  expect((await active.open()).json).toMatchObject({ user: 'root' });
});

it('does not send changes written after logout', async () => {
  const { browser } = await logInAsNewUser();
  const { ended } = await openLiveTab(browser);
  const other = await logInAsNewUser();
  await browser.post('/logout', {});
  await other.browser.post('/v3/kv/put', { key: btoa('later'), value: btoa('secret') });
  expect(await ended).not.toContain(btoa('later'));
});

it('rejects the session cookie after logout', async () => {
  const { browser } = await logInAsNewUser();
  const { headers } = browser;
  await browser.post('/logout', {});
  const response = await new Browser(member.url).send('/console/api/session', { headers });
  expect(response.json).toMatchObject({ user: null, expired: true });
});

it('expires a session unless the user is active on the page', () => {
  const harness = new RpcHarness();
  const { context, node } = harness;
  const change = (request: object) => {
    node.propose({ requester: INTERNAL_REQUESTER, ...request }, () => {});
    harness.settle();
  };
  change({ auth_user_add: { name: 'root', password_hash: new Uint8Array(1), no_password: false } });
  change({ auth_user_grant_role: { user: 'root', role: 'root' } });
  change({ auth_enable: {} });
  const clock = { nowMs: () => harness.nowMs };
  const tokens = new SimpleTokens({ node, machine: context.machine, ttlSeconds: 300, clock });
  Object.assign(context.security, { tokens });
  let token: unknown;
  tokens.issue('root', context.machine.auth.revision, (issued) => {
    token = issued;
  });
  harness.settle();

  const logins = new Logins(context);
  const watch = logins
    .wrapMethods(harness.methods)
    .find(({ path }) => path === '/etcdserverpb.Watch/Watch') as StreamMethod;
  const call = { metadata: () => `Bearer ${token}`, remote: '', cancelled: false, onCancel: () => {} };
  const errors: unknown[] = [];
  watch.open(call, { send: () => true, onDrain: undefined, end: (error) => errors.push(error?.message) });
  for (const used of [true, true, true, false, false]) {
    expect(errors).toEqual([]);
    harness.nowMs += 200_000;
    if (used) logins.renew(call);
    // Any change to users or roles makes the member recheck all sessions.
    change({ auth_role_add: { name: String(harness.nowMs) } });
  }
  expect(errors).toEqual(['etcdserver: invalid auth token']);
});
