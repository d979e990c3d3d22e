import type { Browser as Chromium, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { generateSecret, hashSecret } from '../../client/credentials/token-secret.ts';
import { CREDENTIALS_PAGE_MAX, CredentialKind } from '../../core/wire/credentials.ts';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { Browser } from './browser.ts';
import { openTab, startChromium } from './chromium.ts';

/** Root sees tokens, enrolled hosts, revoked nodes and failed enrollments. Other users are told that they cannot. */

const chromiumPath = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';
const CREDENTIALS = '/roster.Credentials/';

let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start('--console', 'read-only');
  for (const name of ['root', 'mira', 'agents']) await member.ok(`${AUTH}UserAdd`, { name, password: 'pass' });
  await member.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
  await member.ok(`${AUTH}RoleAdd`, { name: 'reader' });
  await member.ok(`${AUTH}RoleGrantPermission`, { name: 'reader', perm: { permType: 0, key: '\0', range_end: '\0' } });
  await member.ok(`${AUTH}UserGrantRole`, { user: 'mira', role: 'reader' });
  await member.ok(`${AUTH}AuthEnable`);
  const root = { token: await member.login('root', 'pass') };
  const createToken = (name: string, fields: object = {}) =>
    member.ok(`${CREDENTIALS}TokenCreate`, { name, user: 'root', hash: hashSecret(generateSecret()), ...fields }, root);
  const join_secret = generateSecret();
  const enroll = (name: string) =>
    member.callGrpc(`${CREDENTIALS}HostEnroll`, { join_secret, name, hash: hashSecret(generateSecret()) });
  const kind = CredentialKind.values.JOIN;
  const join = { kind, user: 'agents', hash: hashSecret(join_secret), ttl_seconds: 86_400 };
  // Tokens are rejected until the member has published its version.
  await vi.waitFor(() => createToken('fleet', join), { timeout: 30_000 });
  for (const name of ['laptop', 'stolen']) await createToken(name);
  await member.ok(`${CREDENTIALS}TokenRevoke`, { name: 'stolen' }, root);
  await enroll('lost-host');
  await member.ok(`${CREDENTIALS}HostRevoke`, { name: 'lost-host' }, root);
  await enroll('lost-host');
  // With the tokens, these hosts fill more than one page. Batches keep each call within its deadline.
  for (let at = 0; at < CREDENTIALS_PAGE_MAX; at += 100) {
    const outcomes = await Promise.all(Array.from({ length: 100 }, (_, i) => enroll(`web-${at + i}`)));
    expect(outcomes.filter((outcome) => !('message' in outcome))).toEqual([]);
  }
});
afterAll(() => member.stop());

it('serves credentials and failed enrollments only to root', async () => {
  const read = async (name?: string) => {
    const browser = new Browser(member.url);
    await browser.open();
    if (name !== undefined) await browser.login(name, 'pass');
    return [
      (await browser.send('/console/api/credentials')).status,
      (await browser.post('/v3/credentials/revocations', {})).status,
      (await browser.send('/console/api/cluster')).json.enrollment,
    ];
  };
  expect(await read('root')).toMatchObject([200, 200, { failures: [{ hosts: ['lost-host'] }], unchecked: [] }]);
  expect(await read('mira')).toEqual([403, 403, null]);
  expect(await read()).toEqual([401, 400, undefined]);
});

describe.skipIf(chromiumPath === undefined)('in a browser', () => {
  let browser: Chromium;
  beforeAll(async () => {
    browser = await startChromium(chromiumPath!);
  });
  afterAll(() => browser?.close());

  const url = (screen: string) => `${member.url}/console/#/${screen}`;
  const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
  async function logIn(name: string): Promise<Page> {
    const { page } = await openTab(browser, url('overview'));
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill(name);
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await page.getByRole('button', { name: 'Log in', exact: true }).click();
    return page;
  }

  it('shows root the failed enrollments, revoked nodes, enrolled hosts and tokens', async () => {
    const page = await logIn('root');
    await page.getByRole('heading', { name: 'lost-host cannot enroll.' }).waitFor();
    await page.getByText('To readmit one, run rosterctl node forget NAME.').waitFor();
    await page.getByRole('link', { name: 'View lost-host' }).click();
    await region(page, 'Failed enrollments').getByText('lost-host').waitFor();
    await region(page, 'Revoked nodes').getByText('lost-host').waitFor();
    await page.getByRole('searchbox').fill('web-999');
    const hosts = region(page, 'Enrolled hosts');
    await hosts.getByRole('row', { name: /^web-999 agents fleet/ }).waitFor();
    expect(await hosts.getByRole('heading').textContent()).toBe('Enrolled hosts 1 of 1,000');

    await page.goto(url('access'));
    const tokens = region(page, 'Tokens');
    await tokens.getByRole('row', { name: /^laptop API root Never/ }).waitFor();
    await tokens.getByRole('row', { name: /^fleet Join agents \d+ \w+.* \d\d:\d\d/ }).waitFor();
    await tokens.getByRole('row', { name: /^stolen API root Revoked/ }).waitFor();
    expect(await tokens.getByRole('button').count()).toBe(0);
    await page.context().close();
  });

  it('distinguishes lists that are loading or have failed to load from empty lists', async () => {
    const page = await logIn('root');
    let fail = (): void => {};
    const failed = new Promise<void>((resolve) => {
      fail = resolve;
    });
    await page.route('**/api/credentials*', (route) => failed.then(() => route.abort()));
    await page.getByRole('link', { name: /^Nodes/ }).click();
    await region(page, 'Enrolled hosts').getByText('Loading…').waitFor();
    fail();
    await page.getByText('Failed to load enrolled hosts and revoked nodes.').waitFor();
    expect(await page.getByText(/No hosts are enrolled|No nodes are revoked/).count()).toBe(0);
    await page.goto(url('access'));
    await page.getByText('Failed to load tokens.').waitFor();
    expect(await page.getByText('No tokens').count()).toBe(0);
    await page.context().close();
  });

  it('tells other users that they need the root role', async () => {
    const page = await logIn('mira');
    await page.getByText('You need the root role to see hosts that cannot enroll.').waitFor();
    await page.goto(url('nodes'));
    await page.getByText('You need the root role to view enrolled hosts, revoked nodes').waitFor();
    expect(await page.locator('body').textContent()).not.toMatch(/lost-host|web-1|No hosts/);
    await page.context().close();
  });
});
