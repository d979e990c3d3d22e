import type { Browser, BrowserContext, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { startChromium } from './chromium.ts';

/** Several people at one browser: nobody sees what belongs to another. */

const path = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';

describe.skipIf(path === undefined)('the users of one browser', () => {
  let browser: Browser;
  let member: TestMember;
  let context: BrowserContext;
  beforeAll(async () => {
    browser = await startChromium(path!);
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
    context.setDefaultTimeout(60_000);
  }

  async function open(hash: string): Promise<Page> {
    const page = await context.newPage();
    await page.goto(`${member.url}/console/#/${hash}`);
    return page;
  }
  const form = (page: Page) => page.getByRole('button', { name: 'Log in', exact: true });
  async function login(page: Page, name: string): Promise<void> {
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill(name);
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await form(page).click();
    await page.getByRole('link', { name: 'Keys' }).waitFor();
  }
  async function logout(page: Page): Promise<void> {
    await page.getByRole('button', { name: 'root' }).click();
    await page.getByRole('button', { name: 'Log out' }).click();
  }
  const type = (page: Page, text: string) => page.locator('.cm-content').pressSequentially(text);
  /** Ends all tokens of root, as their TTL does, but at once. */
  async function endLogin(): Promise<void> {
    const root = { name: 'root', password: 'pass' };
    const { token } = (await member.ok(`${AUTH}Authenticate`, root)) as { token: string };
    await member.ok(`${AUTH}UserChangePassword`, root, { token });
  }

  /** Marks the page itself, which holds the state of all modules. */
  const mark = (page: Page) => page.evaluate(() => Object.assign(globalThis, { marked: true }));
  const isMarked = (page: Page) => page.evaluate(() => 'marked' in globalThis);

  it('all tabs ask for a login after a logout, and no module keeps anything of the last user', async () => {
    await start();
    const one = await open('keys//secret/a');
    await login(one, 'root');
    await type(one, 'DRAFT');
    const other = await open('watch');
    await other.getByRole('button', { name: 'Watch', exact: true }).click();
    await mark(one);
    await mark(other);
    // A tab can show the form just before it reloads, when one of its requests is rejected first.
    await Promise.all([one.waitForEvent('load'), other.waitForEvent('load'), logout(one)]);
    for (const tab of [one, other]) {
      await form(tab).waitFor();
      expect([await isMarked(tab), new URL(tab.url()).hash]).toEqual([false, '']);
    }
    expect(await one.evaluate('[...Object.keys(localStorage), ...Object.keys(sessionStorage)]')).toEqual([]);
    await login(one, 'mira');
    await one.goto(`${member.url}/console/#/keys//secret/a`);
    await one.getByText('permission denied').first().waitFor();
    expect(await one.locator('body').textContent()).not.toMatch(/SECRET|DRAFT/);
  });

  it('keeps text that was typed just before the login ended, also over a reload', async () => {
    await start();
    const page = await open('keys//secret/a');
    await login(page, 'root');
    await type(page, 'LAST');
    await endLogin();
    await page.getByText(/Your session expired at/).waitFor();
    await page.reload();
    await page.getByText('Your draft of a has been preserved.').waitFor();
    await login(page, 'root');
    await page.locator('.cm-content', { hasText: 'LAST' }).waitFor();
  });

  it('a user continues after an expired login, but another one does not', async () => {
    await start();
    const page = await open('keys//secret/a');
    await login(page, 'root');
    await type(page, 'FIRST');
    await mark(page);
    await endLogin();
    await page.getByText(/Your session expired at \d\d:\d\d:\d\d\./).waitFor();
    await login(page, 'root');
    await page.locator('.cm-content', { hasText: 'FIRST' }).waitFor();
    expect(await isMarked(page)).toBe(true);
    await endLogin();
    await page.getByText(/Your session expired at \d\d:\d\d:\d\d\./).waitFor();
    await login(page, 'mira');
    await expect.poll(() => isMarked(page)).toBe(false);
  });
});
