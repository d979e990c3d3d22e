import { readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ROSTER_VERSION } from '../../server/config/version.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';
import { type ConsoleFixture, startConsoleFixture } from './console-fixture.ts';

/** End-to-end walkthrough of the console, with a real cluster, its agents and a real browser. */

const chromiumPath = findPeer('chromium');
const XSS_PAYLOAD = '<img src=x onerror=alert(1)>';
/** Loads the stylesheets that the page has not already loaded. */
const LOAD_SHEETS = `(names) => Promise.all(names
  .filter((name) => document.querySelector('link[href$="' + name + '"]') === null)
  .map((name) => new Promise((onload) => document.head.append(
    Object.assign(document.createElement('link'), { rel: 'stylesheet', href: 'assets/' + name, className: 'foreign', onload }),
  ))))`;
/**
 * Lists selectors in the added stylesheets that match an element at any window size. Rules for the current screen are
 * excluded, because they may load late.
 */
const FIND_FOREIGN_RULES = `[...document.querySelectorAll('link.foreign')]
  .flatMap(({ sheet }) => [...sheet.cssRules])
  .flatMap((rule) => (rule instanceof CSSMediaRule ? [...rule.cssRules] : rule))
  .flatMap(({ selectorText }) => selectorText ?? [])
  .filter((selector) => !selector.includes('[data-screen="' + document.querySelector('[data-screen]').dataset.screen))
  .filter((selector) => document.querySelector(selector.replace(/::[\\w-]+|:(?:hover|focus-visible)/g, '')) !== null)`;

describe.skipIf(chromiumPath === undefined)('the console in Chromium', () => {
  let fixture: ConsoleFixture;
  let browser: Browser;
  let tab: Tab;
  let page: Page;
  const server = () => fixture.cluster.members[0]!;
  const url = (hash: string) => `http://${server().endpoint}/console/#/${hash}`;
  const open = (hash: string) => page.goto(url(hash));
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const dialogButton = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true });
  const keyUrl = (key: string) => `http://${server().endpoint}/kv/${encodeURIComponent(key)}`;
  /** Retries until the request succeeds, because a cluster on a busy disk may briefly have no leader. */
  const put = async (key: string, value: string, query = '') => {
    while (!(await fetch(keyUrl(key) + query, { method: 'PUT', body: value })).ok) await delay(100);
  };
  const get = async (key: string) => (await fetch(keyUrl(key))).text();

  /** Repeats the put until `shown` appears, because the watch may start after the first put. */
  const putUntilVisible = (key: string, value: string, shown: Locator) =>
    expect
      .poll(async () => {
        await put(key, value);
        return shown.count();
      })
      .toBeGreaterThan(0);

  beforeAll(async () => {
    [fixture, browser] = await Promise.all([startConsoleFixture(), startChromium(chromiumPath!)]);
    await Promise.all(Array.from({ length: 300 }, (_, i) => put(`/many/${String(i).padStart(3, '0')}`, 'x')));
    await put(`/services/${XSS_PAYLOAD}/id`, XSS_PAYLOAD);
    await put(`/_roster/renderers/${XSS_PAYLOAD}/x`, XSS_PAYLOAD);
    tab = await openTab(browser, url(''));
    page = tab.page;
    await page.getByRole('link', { name: 'Keys' }).waitFor();
  });
  beforeEach(() => void tab.errors.splice(0));
  afterAll(async () => {
    await browser?.close();
    await fixture?.stop();
  });

  it('asks for a display name once, attaches it to changes, and shows who wrote a key', async () => {
    await page.getByLabel('Display name (shown next to your changes)').fill('Änn');
    await button('Save name').click();
    await expect.poll(() => button('Skip').count()).toBe(0);
    await page.reload();
    await page.getByRole('link', { name: 'Keys' }).waitFor();
    expect(await button('Skip').count()).toBe(0);
    await put('/who/wrote', '1');
    await open('keys/%2Fwho%2Fwrote');
    await page.locator('.cm-content').focus();
    await page.keyboard.press('ControlOrMeta+a');
    await page.keyboard.type('2');
    await page.keyboard.press('ControlOrMeta+s');
    await page.keyboard.press('Enter');
    await page.getByRole('complementary', { name: 'History' }).getByText('Änn').waitFor();
  });

  describe('keys', () => {
    it('browses, edits, compares and saves using only the keyboard', async () => {
      await put('/config/app/limits.json', '{\n  "burst": 600\n}\n');
      await page.keyboard.press('3');
      const tree = page.getByRole('tree');
      const row = (name: string) => tree.getByRole('treeitem', { name, exact: false });
      await row('/config/').waitFor();
      await tree.focus();
      await page.keyboard.press('Home');
      // Skip the keys that sort before it.
      while ((await row('/config/').getAttribute('class'))?.includes('active') !== true) {
        await page.keyboard.press('ArrowDown');
      }
      await page.keyboard.press('ArrowRight');
      await row('app/').waitFor();
      await page.keyboard.press('ArrowDown');
      await page.keyboard.press('ArrowRight');
      await row('limits.json').waitFor();
      await page.keyboard.press('ArrowDown');
      await page.keyboard.press('Enter');
      await page.locator('.cm-content', { hasText: 'burst' }).focus();
      await page.keyboard.press('ControlOrMeta+a');
      await page.keyboard.type('{"burst": 900}');
      const reviewPane = page.getByRole('region', { name: 'Review changes' });
      await reviewPane.getByText('900').waitFor();
      await page.keyboard.press('ControlOrMeta+s');
      await expect
        .poll(() => page.evaluate(() => (globalThis as unknown as Dom).document.activeElement.ariaLabel))
        .toBe('Reason');
      await page.keyboard.press('Enter');
      await reviewPane.waitFor({ state: 'detached' });
      expect(await get('/config/app/limits.json')).toContain('900');
      expect(tab.errors).toEqual([]);
    });

    it('creates a key', async () => {
      await open('keys');
      await button('New key…').click();
      await page.getByLabel('New key name').fill('/fresh/ключ');
      await page.keyboard.press('Enter');
      await page.locator('.cm-content').click();
      await page.keyboard.type('value');
      await button('Create').click();
      await expect.poll(() => get('/fresh/ключ')).toBe('value');
    });

    it('shows both changes after a concurrent edit, and merges them', async () => {
      await put('list', 'a\nb\nc\nd\n');
      await open('keys/list');
      await page.locator('.cm-line', { hasText: 'a' }).click();
      await page.keyboard.type('1');
      await page.getByText('Review changes').waitFor();
      await put('list', 'a\nb\nc\nd2\n');
      const conflict = page.getByRole('region', { name: 'Conflict' });
      await conflict.getByText('d2').waitFor();
      await conflict.getByRole('button', { name: 'Merge' }).click();
      await button('Save').click();
      await expect.poll(() => get('list')).toMatch(/^(?:a1|1a)\nb\nc\nd2\n$/);
    });

    it('compares revisions and restores a deleted key from its history', async () => {
      await put('gone', 'first\n');
      await put('gone', 'second\n');
      await open('keys/gone');
      const history = page.getByRole('complementary', { name: 'History' });
      await history.getByText('Created').click();
      const changesPane = page.getByRole('region', { name: 'Changes since this version' }).first();
      await changesPane.getByText('second').waitFor();
      await page.getByRole('link', { name: 'Back to latest' }).click();
      await page.getByRole('region', { name: 'Key', exact: true }).getByRole('button', { name: 'More' }).click();
      await button('Delete…').click();
      await dialogButton('Delete').click();
      await expect.poll(() => get('gone')).toContain('key not found');
      await history.getByText('Created').click();
      await page.locator('.cm-content', { hasText: 'first' }).waitFor();
      await button('Restore…').click();
      await button('Create').click();
      await expect.poll(() => get('gone')).toBe('first\n');
    });

    it('searches keys and values by text or regular expression', async () => {
      await open('keys');
      const field = page.getByLabel('Search keys and values');
      const isFocused = () => field.evaluate((element) => element.matches(':focus'));
      await page.getByRole('tree').waitFor();
      // A newly opened screen moves focus after a short delay. The test can press a key before that, though no user
      // could.
      await expect
        .poll(async () => {
          if (!(await isFocused())) await page.keyboard.press('/');
          await new Promise((resolve) => setTimeout(resolve, 300));
          return isFocused();
        })
        .toBe(true);
      await page.keyboard.type('10.0.0.7:8080');
      const found = page.locator('.match');
      await found.getByText('/services/shop/host1:shop:8080').waitFor();
      await page.getByLabel('Search keys and values').fill('^/many/0[12]3$');
      await page.getByLabel('Regular expression').check();
      await page.getByText('2 matches').waitFor();
      expect(await found.count()).toBe(2);
      await page.getByLabel('Search keys and values').fill('');
      await page.getByLabel('Search keys and values').blur();
    });

    it('renders a bounded number of rows regardless of the key count', async () => {
      await open('keys//many/250');
      const rows = page.getByRole('treeitem');
      await rows.first().waitFor();
      await expect.poll(() => page.locator('.tree').evaluate((tree) => tree.scrollHeight)).toBeGreaterThan(5000);
      expect(await rows.count()).toBeLessThanOrEqual(60);
    });
  });

  it('shows a service, the file that uses it, and the new content when the service changes', async () => {
    await open('services/shop');
    await page.getByRole('link', { name: '10.0.0.7:8080' }).waitFor();
    await page.getByRole('heading', { name: 'Used by 1 file' }).waitFor();
    await page.getByTitle(fixture.target).click();
    const output = page.locator('.cm-content');
    await output.getByText('server 10.0.0.7:8080;').waitFor();
    await put('/services/shop/host2:shop:8080', '10.0.0.8:8080');
    await output.getByText('server 10.0.0.8:8080;').waitFor();
    await expect.poll(() => readFile(fixture.target, 'utf8')).toContain('10.0.0.8');
  });

  it('drains and resumes an instance', async () => {
    const key = '/services/shop/host1:shop:8080';
    await open('services/shop');
    const row = page.getByRole('row', { name: 'host1' });
    await row.getByRole('link', { name: '10.0.0.7:8080' }).waitFor();
    await row.getByRole('button', { name: 'Drain…' }).click();
    await dialogButton('Drain').click();
    await row.getByText('Drained').waitFor();
    await expect.poll(async () => (await fetch(keyUrl(key))).status).toBe(404);
    await row.getByRole('button', { name: 'Resume…' }).click();
    await dialogButton('Resume').click();
    await expect.poll(() => get(key)).toBe('10.0.0.7:8080');
    await row.getByRole('button', { name: 'Drain…' }).waitFor();
  });

  it.each([
    ['overview', 'Recent activity'],
    ['services/shop', 'upstream.conf'],
    ['keys/%2Fservices%2Fshop%2Fhost1%3Ashop%3A8080', 'Used by'],
    ['nodes', 'host1'],
    ['releases', 'release'],
    ['files', 'upstream.conf'],
    ['watch', 'Watch'],
    ['leases', 'attached'],
    ['access', 'Authentication'],
    ['tools', 'Export'],
  ])('renders %s identically regardless of which stylesheets other screens have loaded', async (hash, text) => {
    const { page: fresh } = await openTab(browser, url(hash), { reducedMotion: 'reduce' });
    await fresh.getByRole('main').getByText(text).first().waitFor();
    const sheets = readdirSync('dist/console/assets').filter((name) => name.endsWith('.css'));
    await fresh.evaluate(`(${LOAD_SHEETS})(${JSON.stringify(sheets)})`);
    expect(await fresh.evaluate(FIND_FOREIGN_RULES)).toEqual([]);
    await fresh.context().close();
  });

  it('escapes HTML in keys, values and names', async () => {
    // The overview holds back new rows while the pointer is over the list.
    await page.mouse.move(5, 5);
    for (const hash of ['overview/changes', `keys/${encodeURIComponent(XSS_PAYLOAD)}`, 'services', 'files', 'watch']) {
      await open(hash);
      await putUntilVisible(XSS_PAYLOAD, XSS_PAYLOAD, page.getByText(XSS_PAYLOAD).or(page.getByTitle(XSS_PAYLOAD)));
    }
    expect(tab.errors).toEqual([]);
  });

  it('pauses recent changes on hover, but not after returning from another screen', async () => {
    const recent = page.getByRole('region', { name: 'All changes' });
    await open('overview/changes');
    await recent.hover();
    await put('pointed/1', 'x');
    await recent.getByRole('button', { name: /^Show \d+ new changes?$/ }).waitFor();
    await open('tools');
    await page.getByRole('heading', { name: 'Export' }).waitFor();
    await page.mouse.move(5, 5);
    await open('overview/changes');
    await put('/_roster/failures/shop/a', '{}');
    await put('pointed/2', 'x');
    await recent.getByText('pointed/2').waitFor();
    expect(await recent.getByText('failures').count()).toBe(0);
  });

  it("shows each member's version", async () => {
    await open('overview/store');
    await page.getByRole('columnheader', { name: 'Version' }).waitFor();
    await expect.poll(() => page.getByRole('cell', { name: ROSTER_VERSION, exact: true }).count()).toBe(3);
  });

  it('resumes a watch without gaps after a server restart', async () => {
    await open('watch');
    await page.getByLabel('Prefix').fill('w/');
    await button('Watch').click();
    const rows = page.getByRole('row');
    await putUntilVisible('w/1', 'before', rows.getByText('w/1'));
    await server().kill();
    await page.getByText('Reconnecting').waitFor();
    const other = fixture.cluster.members[1]!.endpoint;
    await expect
      .poll(async () => (await fetch(`http://${other}/kv/w%2F2`, { method: 'PUT', body: 'missed' })).status)
      .toBe(200);
    await server().start();
    await rows.getByText('w/2').first().waitFor();
    await put('w/3', 'after');
    await rows.getByText('w/3').waitFor();
    await page.getByText('Live').waitFor();
    const names = await rows.locator('a').allTextContents();
    expect([...new Set(names)]).toEqual(['w/3', 'w/2', 'w/1']);
  });

  it('shows every change since a revision, even across multiple responses', async () => {
    await open('watch');
    await page.getByLabel('Prefix').fill('/many/');
    await page.getByLabel('Start revision').fill('1');
    await button('Watch').click();
    await page.getByText('300 changes').waitFor();
  });

  it("counts down a lease's TTL, and revokes the lease along with its key", async () => {
    await put('leased', 'x', '?ttl=3600');
    await open('leases');
    const row = page.getByRole('row', { name: 'leased' });
    // The initial text is "1 h".
    await row.getByText(/^5\d min$/).waitFor();
    await row.getByRole('link').click();
    await button('Revoke…').click();
    await dialogButton('Revoke').click();
    await row.waitFor({ state: 'detached' });
    expect(await get('leased')).toContain('key not found');
  });

  it('adds a learner, promotes it to voter, and removes it', async () => {
    const added = await fixture.cluster.prepareMember('m4');
    await open('overview/store');
    await button('Manage members…').click();
    await page.getByLabel('Peer URL of the new member').fill(added.peerUrl);
    await button('Add learner').click();
    await page.getByRole('cell', { name: 'Unreachable' }).waitFor();
    await added.start();
    const promoteButton = page.getByRole('button', { name: 'Promote to voter…' });
    // The cluster rejects the promotion until the learner has caught up with the log.
    await expect
      .poll(async () => {
        if ((await promoteButton.count()) === 0) return true;
        await promoteButton.click({ timeout: 5000 });
        await dialogButton('Promote to voter').click();
        return false;
      })
      .toBe(true);
    const memberItem = page.getByRole('listitem').filter({ hasText: 'm4' });
    await memberItem.getByRole('button', { name: 'Remove…' }).click();
    await page.getByLabel('Type m4 to confirm').fill('m4');
    await dialogButton('Remove').click();
    await memberItem.waitFor({ state: 'detached' });
    expect(await added.gone).toBe(0);
  });

  describe('tools', () => {
    const tool = (name: string) => page.getByRole('region', { name, exact: true });

    it('runs a transaction whose conditions hold only the first time', async () => {
      await open('tools');
      await tool('Transaction')
        .getByRole('textbox', { name: 'Transaction' })
        .fill('if version(/leader) = 0\nthen put /leader me\nelse get /leader');
      await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
      await tool('Transaction').getByText('Copy as').click();
      await tool('Transaction').getByRole('button', { name: 'rosterctl' }).click();
      await page.getByText('Copied').waitFor();
      expect(await page.evaluate(() => (globalThis as unknown as Dom).navigator.clipboard.readText())).toContain(
        'put "/leader" "me"',
      );
      await button('Run').click();
      await page.getByText('The conditions were met.').waitFor();
      await button('Run').click();
      await page.getByText('/leader = me').waitFor();
    });

    it('exports a prefix, shows what an import would change, and deletes the prefix', async () => {
      await open('tools');
      await tool('Export').getByLabel('Prefix').fill('/many/');
      const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
      const file = await readFile(await download.path(), 'utf8');
      await tool('Delete keys').getByRole('textbox').fill('/many/2');
      await tool('Delete keys').getByRole('button', { name: 'Delete…' }).click();
      await page.getByRole('heading', { name: 'Delete 100 keys?' }).waitFor();
      await page.getByLabel('Type /many/2 to confirm').fill('/many/2');
      await dialogButton('Delete').click();
      await page.getByText('100 keys deleted').waitFor();
      await put('/many/001', 'y');
      const buffer = Buffer.from(file);
      await page
        .getByLabel('File to import')
        .setInputFiles({ name: 'keys.json', mimeType: 'application/json', buffer });
      await page.getByText('100 to create, 1 to overwrite, 199 unchanged.').waitFor();
      await button('Import 101 keys').click();
      await page.getByText('101 keys written').waitFor();
      expect([await get('/many/001'), await get('/many/299')]).toEqual(['x', 'x']);
    });
  });

  it('offers no write actions in read-only mode', async () => {
    // Simulate a proxy, so that this browser is treated as remote.
    const reader = await openTab(browser, url('keys/list'), { extraHTTPHeaders: { 'x-forwarded-for': '10.0.0.9' } });
    await reader.page.getByText('Read-only:').waitFor();
    await reader.page.locator('.cm-content', { hasText: 'd2' }).waitFor();
    for (const hash of ['keys/list', 'overview', 'leases', 'access', 'tools']) {
      await reader.page.goto(url(hash));
      await reader.page.locator('main h1, main h2').first().waitFor({ state: 'attached' });
      const changes = reader.page.getByRole('button', {
        name: /delete|remove|revoke|save|create|add|compact|run|change|edit|manage|enable/i,
      });
      expect([hash, await changes.allTextContents()]).toEqual([hash, []]);
    }
    await reader.page.context().close();
  });

  describe('appearance', () => {
    const hashes = [
      'overview',
      'overview/store',
      'overview/changes',
      'keys//config/app/limits.json',
      'services/shop',
      'nodes',
      'templates/host1/upstream.toml',
      'watch',
      'leases',
    ];
    const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

    it.each([...hashes, 'access', 'tools'])('%s is accessible and fits the viewport', async (hash) => {
      for (const colorScheme of ['light', 'dark'] as const) {
        // Disable transitions, or colors would be measured mid-fade.
        await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
        await open(hash);
        await page.waitForLoadState('networkidle');
        // Injected through the DevTools protocol, so the page's Content Security Policy does not apply.
        await page.evaluate(axe);
        const violations = await page.evaluate(async () => {
          const { violations: all } = await (
            globalThis as unknown as { axe: { run(): Promise<{ violations: Violation[] }> } }
          ).axe.run();
          return all
            .filter(({ impact }) => impact === 'serious' || impact === 'critical')
            .map(({ id, nodes }) => [id, nodes.map(({ html }) => html)]);
        });
        expect([colorScheme, violations]).toEqual([colorScheme, []]);
      }
      for (const width of [390, 1280]) {
        await page.setViewportSize({ width, height: 800 });
        const scrollWidth = await page.evaluate(
          () => (globalThis as unknown as Dom).document.documentElement.scrollWidth,
        );
        expect(scrollWidth).toBeLessThanOrEqual(width);
      }
    });
  });

  /** Must run last, because enabling authentication locks out the agents. */
  it("adds a role and a user, and enforces the role's permissions after login", async () => {
    await open('access');
    const field = (name: string) => page.getByRole('dialog').getByLabel(name, { exact: true });
    await button('New role…').click();
    await field('Name').fill('editor');
    await field('Keys').fill('/config/');
    await dialogButton('Add role').click();
    await page.getByText('Read/write /config/').waitFor();
    await button('New user…').click();
    await field('Name').fill('ann');
    await field('Password').fill('pass');
    await page.getByRole('checkbox', { name: 'editor' }).check();
    await dialogButton('Add user').click();
    await page.getByRole('region', { name: 'Users' }).getByText('editor').waitFor();
    await button('Enable authentication…').click();
    await field('Password for the root user (full access)').fill('secret');
    await dialogButton('Enable authentication').click();
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill('ann');
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await button('Log in').click();
    await open('keys//config/app/limits.json');
    await page.locator('.cm-content', { hasText: '900' }).waitFor();
    await open('keys/list');
    await page.getByText('permission denied').waitFor();
  });
});

interface Violation {
  readonly id: string;
  readonly impact: string;
  readonly nodes: readonly { readonly html: string }[];
}

/** The browser globals used in `page.evaluate`. The tests are compiled without DOM types. */
interface Dom {
  readonly navigator: { readonly clipboard: { readText(): Promise<string> } };
  readonly document: {
    readonly activeElement: { readonly ariaLabel: string };
    readonly documentElement: { readonly scrollWidth: number };
  };
}
