import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium } from './chromium.ts';

/** Tests the console shell: the navigation bar, its menus, the login form and focus handling. */

const chromiumPath = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';

describe.skipIf(chromiumPath === undefined)('the console shell', () => {
  let browser: Browser;
  let member: TestMember;
  beforeAll(async () => {
    [browser, member] = await Promise.all([startChromium(chromiumPath!), TestMember.start()]);
    await member.ok(`${AUTH}RoleAdd`, { name: 'reader' });
    const perm = { permType: 0, key: '/team/', range_end: '/team0' };
    await member.ok(`${AUTH}RoleGrantPermission`, { name: 'reader', perm });
    for (const [name, role] of [
      ['root', 'root'],
      ['mira', 'reader'],
      ['leaver', 'reader'],
      ['visitor', 'reader'],
    ]) {
      await member.ok(`${AUTH}UserAdd`, { name, password: 'pass' });
      await member.ok(`${AUTH}UserGrantRole`, { user: name, role });
    }
    await member.ok('/etcdserverpb.KV/Put', { key: '/_roster/name', value: Buffer.from('prod-eu\n') });
    await member.ok(`${AUTH}AuthEnable`);
  });
  afterAll(async () => {
    await browser?.close();
    await member?.stop();
  });

  const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
  async function logIn(name: string, hash: string, onLogin?: (page: Page) => Promise<void>): Promise<Page> {
    const { page } = await openTab(browser, `${member.url}/console/#/${hash}`);
    await page.getByRole('heading', { name: 'Log in to prod-eu' }).waitFor();
    await page.getByText(/Connected to member/).waitFor();
    await onLogin?.(page);
    await page.getByLabel('Username', { exact: true }).fill(name);
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await page.keyboard.press('Enter');
    await button(page, name).waitFor();
    return page;
  }
  const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
  async function expectNoAxeViolations(page: Page): Promise<void> {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await page.evaluate(axe);
    const found = await page.evaluate(
      'axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes.map(({ html }) => html)]))',
    );
    expect(found).toEqual([]);
  }
  const readFocusedText = (page: Page) => page.evaluate('document.activeElement.textContent');

  it('shows the cluster and user names, and offers a read-only user only permitted actions', async () => {
    const page = await logIn('mira', 'access');
    await page.getByRole('heading', { name: 'You need the root role to view users and roles.' }).waitFor();
    await page.getByRole('link', { name: 'prod-eu' }).waitFor();
    await button(page, 'mira').click();
    await page.getByText('mira has read access to /team/').waitFor();
    await button(page, 'More').click();
    await expect.poll(() => page.locator('.nav .menu a:visible').allTextContents()).toEqual(['Watch', 'Tools']);
    await page.getByRole('link', { name: 'Tools' }).click();
    await page.getByRole('heading', { name: 'Export' }).waitFor();
    expect(await page.locator('main h2').allTextContents()).toEqual(['Export']);
    await expect.poll(() => page.title()).toBe('Tools · prod-eu');
    await page.context().close();
  });

  it('shows a permission notice instead of health to a user who cannot read node records', async () => {
    const page = await logIn('mira', 'overview');
    await page.getByRole('heading', { name: 'Health is unknown' }).waitFor();
    await page.getByText(/you do not have permission to read .*\/_roster\/nodes\//).waitFor();
    await page.keyboard.press('0');
    await page.getByRole('alert').getByText('You do not have permission to read /_roster/nodes/').waitFor();
    await page.context().close();
  });

  it('closes a menu on Escape, restoring focus, and on an outside click', async () => {
    const page = await logIn('root', 'watch');
    const item = page.getByRole('button', { name: 'Log out' });
    await button(page, 'root').click();
    await item.waitFor();
    await page.keyboard.press('Escape');
    await item.waitFor({ state: 'hidden' });
    expect(await readFocusedText(page)).toBe('root');
    await button(page, 'root').click();
    await item.waitFor();
    await page.mouse.click(600, 700);
    await item.waitFor({ state: 'hidden' });
    await page.context().close();
  });

  it('keeps focus nearby when the focused element is removed', async () => {
    const page = await logIn('root', 'access');
    await button(page, 'Edit leaver…').click();
    await button(page, 'Delete leaver…').click();
    await page.getByRole('heading', { name: 'Delete leaver?' }).waitFor();
    await button(page, 'Delete').click();
    await button(page, 'Edit leaver…').waitFor({ state: 'detached' });
    await expect.poll(() => readFocusedText(page)).toMatch(/^Users/);
    await page.context().close();
  });

  it('reports a deletion whose response was lost without waiting for the list, and reloads the list', async () => {
    const page = await logIn('root', 'access');
    await button(page, 'Edit visitor…').click();
    await button(page, 'Delete visitor…').click();
    await page.getByRole('heading', { name: 'Delete visitor?' }).waitFor();
    const held: Route[] = [];
    await page.route('**/auth/user/{delete,list}', (route) => held.push(route));
    await button(page, 'Delete').click();
    await page.getByText('Waiting for the server.').waitFor();
    await expect.poll(() => held.length).toBe(1);
    await held[0]!.fetch();
    await held[0]!.abort();
    await page.getByRole('dialog').getByText('The change may or may not have been applied.').waitFor();
    await button(page, 'Cancel').click();
    await expect.poll(() => held.length).toBe(2);
    await page.route('**/auth/user/list', (route) => route.abort());
    await held[1]!.abort();
    const loadError = page.getByText('Failed to load users and roles.');
    await loadError.waitFor();
    await page.unrouteAll();
    await button(page, 'Edit visitor…').waitFor({ state: 'detached' });
    expect(await loadError.count()).toBe(0);
    await page.context().close();
  });

  it.each(['watch', 'leases', 'access', 'tools'])(
    'has no axe violations on the %s screen or the login form',
    async (hash) => {
      const page = await logIn('root', hash, expectNoAxeViolations);
      await page.locator('main h1').first().waitFor();
      await expectNoAxeViolations(page);
      await page.context().close();
    },
  );

  it('changes a password and revokes a role', async () => {
    const page = await logIn('root', 'access');
    await button(page, 'Edit mira…').click();
    await page.getByLabel('New password').fill('new');
    await page.getByRole('checkbox', { name: 'reader' }).uncheck();
    await button(page, 'Save').click();
    await page.getByRole('region', { name: 'Users' }).getByText('No roles (no access)').waitFor();
    await member.ok(`${AUTH}Authenticate`, { name: 'mira', password: 'new' });
    await page.context().close();
  });
});
