import type { Browser, BrowserContext, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { rosterctl } from '../ctl/run-ctl.ts';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { startChromium } from './chromium.ts';

/** When multiple users share a browser, none of them can see another's data. */

const chromiumPath = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';

describe.skipIf(chromiumPath === undefined)('users sharing a browser', () => {
  let browser: Browser;
  let member: TestMember;
  let context: BrowserContext;
  beforeAll(async () => {
    browser = await startChromium(chromiumPath!);
  });
  afterEach(async () => {
    await context?.close();
    await member?.stop();
  });
  afterAll(() => browser?.close());

  async function start(): Promise<void> {
    member = await TestMember.start();
    for (const name of ['root', 'mira']) await member.ok(`${AUTH}UserAdd`, { name, password: 'pass' });
    await member.ok(`${AUTH}UserGrantRole`, { user: 'root', role: 'root' });
    await member.ok('/etcdserverpb.KV/Put', { key: '/secret/a', value: Buffer.from('SECRET') });
    await member.ok(`${AUTH}AuthEnable`);
    context = await browser.newContext({ locale: 'en-GB' });
    context.setDefaultTimeout(WAIT_TIMEOUT_MS);
  }

  async function open(hash: string): Promise<Page> {
    const page = await context.newPage();
    await page.goto(`${member.url}/console/#/${hash}`);
    return page;
  }
  const loginButton = (page: Page) => page.getByRole('button', { name: 'Log in', exact: true });
  async function login(page: Page, name: string): Promise<void> {
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill(name);
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await loginButton(page).click();
    await page.getByRole('link', { name: 'Keys' }).waitFor();
  }
  async function logout(page: Page): Promise<void> {
    await page.getByRole('button', { name: 'root' }).click();
    await page.getByRole('button', { name: 'Log out' }).click();
  }
  const type = (page: Page, text: string) => page.locator('.cm-content').pressSequentially(text);
  /** Invalidates all of root's tokens immediately, to simulate TTL expiry. */
  async function expireSession(): Promise<void> {
    const root = { name: 'root', password: 'pass' };
    const { token } = (await member.ok(`${AUTH}Authenticate`, root)) as { token: string };
    await member.ok(`${AUTH}UserChangePassword`, root, { token });
  }

  /** Marks the page's global object, which holds all module state, so that tests can detect a reload. */
  const mark = (page: Page) => page.evaluate(() => Object.assign(globalThis, { marked: true }));
  const isMarked = (page: Page) => page.evaluate(() => 'marked' in globalThis);

  it('logs in with a token, names it in the history, and ends the session when it is revoked', async () => {
    await start();
    const ctl = async (line: string) =>
      (await rosterctl(['--endpoints', member.url, '--user', 'root:pass', ...line.split(' ')])).stdout;
    let token = '';
    await expect
      .poll(async () => (token = await ctl('token create laptop --user root')), { timeout: 30_000 })
      .not.toBe('');
    await rosterctl(['--endpoints', member.url, 'put', '/secret/a', 'b'], { env: { ROSTER_TOKEN: token } });
    const page = await open('keys//secret/a');
    await page.getByRole('button', { name: 'Use a token' }).click();
    await page.getByLabel('Token', { exact: true }).fill(token.slice(0, -2));
    await loginButton(page).click();
    await page.getByText('the checksum does not match').waitFor();
    await page.getByLabel('Token', { exact: true }).fill(token);
    await loginButton(page).click();
    await page.getByText('Token: laptop').waitFor();
    await ctl('token revoke laptop');
    await loginButton(page).waitFor();
  });

  it('are prompted to log in on every tab after logout, with no state left from the previous user', async () => {
    await start();
    const firstTab = await open('keys//secret/a');
    await login(firstTab, 'root');
    await type(firstTab, 'DRAFT');
    const secondTab = await open('watch');
    await secondTab.getByRole('button', { name: 'Watch', exact: true }).click();
    await mark(firstTab);
    await mark(secondTab);
    // A tab may show the login form just before it reloads if one of its requests is rejected first.
    await Promise.all([firstTab.waitForEvent('load'), secondTab.waitForEvent('load'), logout(firstTab)]);
    for (const tab of [firstTab, secondTab]) {
      await loginButton(tab).waitFor();
      expect([await isMarked(tab), new URL(tab.url()).hash]).toEqual([false, '']);
    }
    expect(await firstTab.evaluate('[...Object.keys(localStorage), ...Object.keys(sessionStorage)]')).toEqual([]);
    await login(firstTab, 'mira');
    await firstTab.goto(`${member.url}/console/#/keys//secret/a`);
    await firstTab.getByText('permission denied').first().waitFor();
    expect(await firstTab.locator('body').textContent()).not.toMatch(/SECRET|DRAFT/);
  });

  it('keep text typed just before the session expired, even across a reload', async () => {
    await start();
    const page = await open('keys//secret/a');
    await login(page, 'root');
    await type(page, 'LAST');
    await expireSession();
    await page.getByText(/Your session expired at/).waitFor();
    await page.reload();
    await page.getByText('Your draft of a has been preserved.').waitFor();
    await login(page, 'root');
    await page.locator('.cm-content', { hasText: 'LAST' }).waitFor();
  });

  it('keep the page state after an expired session only if the same user logs back in', async () => {
    await start();
    const page = await open('keys//secret/a');
    await login(page, 'root');
    await type(page, 'FIRST');
    await mark(page);
    await expireSession();
    await page.getByText(/Your session expired at \d\d:\d\d:\d\d\./).waitFor();
    await login(page, 'root');
    await page.locator('.cm-content', { hasText: 'FIRST' }).waitFor();
    expect(await isMarked(page)).toBe(true);
    await expireSession();
    await page.getByText(/Your session expired at \d\d:\d\d:\d\d\./).waitFor();
    await login(page, 'mira');
    await expect.poll(() => isMarked(page)).toBe(false);
  });
});
