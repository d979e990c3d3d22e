import { readFile } from 'node:fs/promises';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';

/** End-to-end tests of the Keys screen, with a real store and a real browser. */

const chromiumPath = findPeer('chromium');
const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const toBase64 = (text: string) => Buffer.from(text).toString('base64');

describe.skipIf(chromiumPath === undefined)('the Keys screen', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let tab: Tab;
  let page: Page;
  const url = (hash: string) => `http://${store.endpoint}/console/#/${hash}`;
  const open = (hash: string) => page.goto(url(hash));
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const editor = () => page.locator('.cm-content').first();
  const reviewPane = () => page.getByRole('region', { name: 'Review changes' });
  const historyPane = () => page.getByRole('complementary', { name: 'History' });
  const keyUrl = (key: string) => `http://${store.endpoint}/kv/${encodeURIComponent(key)}`;
  const get = async (key: string) => (await fetch(keyUrl(key))).text();
  const put = async (key: string, body: string, author = 'ann@pc', reason = '') => {
    const headers = { 'x-roster-author': author, 'x-roster-reason': reason };
    expect((await fetch(keyUrl(key), { method: 'PUT', body, headers })).status).toBe(200);
  };
  const call = async (rpc: string, request: object) => {
    const body = JSON.stringify(request);
    expect((await fetch(`http://${store.endpoint}/v3/${rpc}`, { method: 'POST', body })).status).toBe(200);
  };
  const typeAtEnd = async (text: string) => {
    await editor().click();
    await page.keyboard.press('ControlOrMeta+End');
    await page.keyboard.type(text);
  };

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    tab = await openTab(browser, url('keys'), { viewport: { width: 1440, height: 900 } });
    page = tab.page;
    await button('Skip').click();
  });
  beforeEach(() => void tab.errors.splice(0));
  afterAll(async () => {
    await browser?.close();
    await store?.stop();
  });

  it('asks for confirmation before saving invalid JSON, and still treats the value as JSON afterward', async () => {
    await put('/app/limits', '{"requests": 1}');
    await open('keys//app/limits');
    await typeAtEnd('{{');
    await page.getByText('Invalid:').waitFor();
    await button('Save').click();
    await page.getByRole('dialog').getByRole('button', { name: 'Save anyway' }).click();
    await expect.poll(() => get('/app/limits')).toBe('{"requests": 1}{{');
    await reviewPane().waitFor({ state: 'detached' });
    await page.getByText('Invalid:').waitFor();
  });

  it('keeps an unsaved draft and its reason across a reload, and marks the key in the tree', async () => {
    await put('/app/text', 'first line');
    await open('keys//app/text');
    await typeAtEnd(' UNSAVED');
    await page.getByLabel('Reason', { exact: true }).fill('because');
    await page.reload();
    await editor().getByText('first line UNSAVED').waitFor();
    expect(await page.getByLabel('Reason', { exact: true }).inputValue()).toBe('because');
    const row = page.getByRole('treeitem', { name: 'text' });
    await row.getByRole('img', { name: 'Unsaved' }).waitFor();
    await button('Discard').click();
    await row.getByRole('img', { name: 'Unsaved' }).waitFor({ state: 'detached' });
  });

  it('changes only the typed character in a CRLF value, and restores focus after saving', async () => {
    await put('/app/windows', 'a\r\nb\r\nc\rd\r\n');
    await open('keys//app/windows');
    await page.locator('.cm-line').nth(1).click();
    await page.keyboard.press('End');
    await page.keyboard.type('X');
    await reviewPane().getByText('1 line changed').waitFor();
    await page.keyboard.press('ControlOrMeta+s');
    await page.keyboard.type('more');
    await page.keyboard.press('Enter');
    await expect.poll(() => get('/app/windows')).toBe('a\r\nbX\r\nc\rd\r\n');
    await reviewPane().waitFor({ state: 'detached' });
    await historyPane().getByText('more', { exact: true }).waitFor();
    await page.keyboard.type('Y');
    await reviewPane().waitFor();
    await button('Discard').click();
  });

  it('scrolls to the last of 1,000 keys, and searches within the directory', async () => {
    for (let i = 0; i < 1000; i += 100) {
      const names = Array.from({ length: 100 }, (_, j) => `/flat/k${String(i + j).padStart(4, '0')}`);
      await call('kv/txn', {
        success: names.map((key) => ({ request_put: { key: toBase64(key), value: toBase64('v') } })),
      });
    }
    await open('keys');
    await editor().waitFor({ state: 'detached' });
    await page.getByRole('treeitem', { name: /^\/flat\// }).click();
    await page.getByText('k0000').waitFor();
    const tree = page.getByRole('tree');
    await expect
      .poll(async () => {
        await tree.evaluate((element) => {
          element.scrollTop = element.scrollHeight;
        });
        return page.getByText('k0999').count();
      })
      .toBe(1);
    await tree.evaluate((element) => {
      element.scrollTop = 0;
    });
    await page.getByRole('treeitem', { name: 'Search in /flat/…' }).click();
    await page.keyboard.type('k051');
    await page.getByText('10 matches in 1,000 keys').waitFor();
    await page.keyboard.press('Escape');
    await tree.waitFor();
  });

  describe('during a refresh', () => {
    const row = (name: string) => page.getByRole('treeitem', { name, exact: true });
    /** Opens a group with the keys `m` and `z`, in a tree in which nothing else is expanded. */
    async function openGroup(prefix: string): Promise<void> {
      for (const name of ['m', 'z']) await put(prefix + name, 'v');
      await open(`keys/${prefix}z`);
      await page.reload();
      await row('m').waitFor();
    }
    /** Adds a row above the others, and waits until the page could have shown it. */
    async function insertRow(prefix: string): Promise<void> {
      const isRefreshed = page.waitForResponse(async (response) => {
        return response.url().includes('?children') && (await response.text().catch(() => '')).includes('added-row');
      });
      await put(`${prefix}added-row`, 'v');
      await isRefreshed;
      await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
    }

    it('delivers a click to the row that was pressed, and then shows the changes', async () => {
      await openGroup('/pressed/');
      await row('m').hover();
      await page.mouse.down();
      await insertRow('/pressed/');
      await page.mouse.up();
      await row('added-row').waitFor();
      expect(page.url()).toBe(url('keys//pressed/m'));
    });

    it('keeps each row’s element, and the row that the keyboard has selected', async () => {
      await openGroup('/typed/');
      const element = await row('m').elementHandle();
      await page.locator('.row.active[aria-selected=true]').waitFor();
      await page.getByRole('tree').press('ArrowUp');
      await insertRow('/typed/');
      await row('added-row').waitFor();
      expect(await element!.textContent()).toBe('m');
      await page.keyboard.press('Enter');
      await expect.poll(() => page.url()).toBe(url('keys//typed/m'));
    });

    it('keeps a menu open if another part of the page scrolls', async () => {
      await button('View').click();
      const menu = page.locator('.menu:popover-open[style]');
      await menu.waitFor();
      await page.getByRole('tree').dispatchEvent('scroll');
      expect(await menu.count()).toBe(1);
      await page.keyboard.press('Escape');
    });
  });

  it('shows who changed what and why, and undoes the last change', async () => {
    await put('/config/prod/app.json', '{\n  "port": 80,\n  "host": "a"\n}\n', 'ann@pc', 'First version');
    await put('/config/prod/app.json', '{\n  "port": 81,\n  "host": "a"\n}\n', 'bob@pc', 'Port 80 is taken');
    await open('keys//config/prod/app.json');
    const entries = historyPane().getByRole('listitem');
    await expect.poll(() => entries.first().textContent()).toMatch(/^bob\d\d:\d\dPort 80 is taken.*port.*80.*81$/);
    // The host line is still attributed to the first version.
    await expect.poll(() => page.locator('.cm-notes').textContent()).toMatch(/bob, \d\d:\d\d.*ann, \d\d:\d\d/);
    await page.getByRole('region', { name: 'Latest change' }).getByText('Saved by bob').waitFor();
    await button('Undo…').click();
    await page.getByRole('dialog').getByRole('button', { name: 'Undo', exact: true }).click();
    await expect.poll(() => get('/config/prod/app.json')).toContain('"port": 80');
    expect(tab.errors).toEqual([]);
  });

  it.for([
    ['the key', 'keys//contested/key'],
    ['recent activity', ''],
  ] as const)('rejects an undo from %s if the key changes while the dialog is open', async ([origin, hash]) => {
    await put('/contested/key', 'first', 'ann@pc');
    await put('/contested/key', 'second', 'bob@pc', `Undo from ${origin}`);
    await open(hash);
    const entry =
      hash === ''
        ? page.getByRole('listitem').filter({ hasText: `Undo from ${origin}` })
        : page.getByRole('region', { name: 'Latest change' }).filter({ hasText: 'Saved by bob' });
    await entry.getByRole('button', { name: 'Undo…' }).click();
    const dialog = page.getByRole('dialog', { name: 'Undo bob’s change?' });
    await dialog.waitFor();
    await put('/contested/key', 'third', 'cleo@pc');
    await open('keys//contested/key');
    await page.getByText('Saved by cleo').waitFor();
    await dialog.getByRole('button', { name: 'Undo', exact: true }).click();
    await dialog.getByRole('alert').getByText('The key has been modified since this change.').waitFor();
    expect(await get('/contested/key')).toBe('third');
    await dialog.getByRole('button', { name: 'Cancel' }).click();
    await dialog.waitFor({ state: 'detached' });
  });

  it('keeps the outcome of an undo in view, and does not call a lost response a failure', async () => {
    const toLines = (word: string) => Array.from({ length: 100 }, (_, line) => `${word} ${line}\n`).join('');
    await put('/contested/long', toLines('old'));
    await put('/contested/long', toLines('new'), 'dana@pc');
    await open('keys//contested/long');
    await page.getByText('Saved by dana').waitFor();
    const dialog = page.getByRole('dialog');
    await button('Undo…').click();
    await dialog.getByRole('region', { name: 'Changes' }).waitFor();
    const writes: Route[] = [];
    await page.route('**/kv/txn', (route) =>
      route.request().postData()!.includes('request_put') ? writes.push(route) : route.continue(),
    );
    await button('Undo').click();
    await dialog.getByText('Closing this dialog does not cancel the change.').waitFor();
    await expect.poll(() => writes.length).toBe(1);
    await writes[0]!.fetch();
    await writes[0]!.abort();
    await page.unroute('**/kv/txn');
    await dialog.getByRole('alert').getByText('The change may or may not have been applied.').waitFor();
    expect(await get('/contested/long')).toBe(toLines('old'));
    expect(await dialog.evaluate((element) => element.scrollHeight - element.clientHeight)).toBe(0);
    await button('Cancel').click();
    await open('');
    await page.getByRole('listitem').filter({ hasText: 'long' }).getByText('Undo the change from').waitFor();
  });

  it.for([
    [503, 'etcdserver: request timed out', 'The change may or may not have been applied.'],
    [502, 'Bad Gateway', 'The change may or may not have been applied.'],
    [429, 'etcdserver: too many requests', 'Failed to save the key.'],
  ] as const)('calls a write a failure only if it was rejected: status %i', async ([status, error, heading]) => {
    const key = `/outcome/${status}`;
    await put(key, `value ${status}`);
    await open(`keys/${key}`);
    await editor().getByText(`value ${status}`).waitFor();
    await page.route('**/kv/txn', (route) =>
      route.request().postData()!.includes('request_put')
        ? route.fulfill({ status, json: { error } })
        : route.continue(),
    );
    await typeAtEnd(' edited');
    await button('Save').click();
    const message = error.replace('etcdserver: ', '');
    const alert = page.getByRole('alert').filter({ hasText: message });
    expect(await alert.textContent()).toBe(heading + message);
    await page.unroute('**/kv/txn');
    await button('Save').click();
    await expect.poll(() => get(key)).toBe(`value ${status} edited`);
  });

  it('drops the draft and the error once a save whose response was lost is seen in the store', async () => {
    await put('/outcome/lost', 'before');
    await open('keys//outcome/lost');
    await editor().getByText('before').waitFor();
    await page.route('**/kv/txn', (route) =>
      route.request().postData()!.includes('request_put') ? route.abort() : route.continue(),
    );
    await typeAtEnd(' and after');
    await button('Save').click();
    const warning = page.getByText('The change may or may not have been applied.');
    await warning.waitFor();
    await page.unroute('**/kv/txn');
    await put('/outcome/lost', 'before and after');
    await expect.poll(() => warning.count()).toBe(0);
    await page.getByRole('region', { name: 'Latest change' }).waitFor();
    expect(await page.getByRole('region', { name: 'Conflict' }).count()).toBe(0);
    expect(await editor().textContent()).toBe('before and after');
  });

  it('says why an undo cannot be prepared', async () => {
    await put('/contested/unread', 'first');
    await put('/contested/unread', 'second', 'erin@pc');
    await open('keys//contested/unread');
    await page.getByText('Saved by erin').waitFor();
    await page.route('**/kv/range', (route) => route.abort());
    await button('Undo…').click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText('The server is unreachable.').waitFor();
    await page.unroute('**/kv/range');
    await dialog.getByRole('button', { name: 'Close' }).click();
    await dialog.waitFor({ state: 'detached' });
  });

  it('compares settings with an earlier version and a sibling directory, and previews a copy before saving', async () => {
    await put('/config/prod/app.json', '{"port": 81, "host": "a"}');
    await put('/config/prod/app.json', '{"port": 80, "host": "a"}');
    await put('/config/staging/app.json', '{"port": 90, "host": "a", "debug": true}');
    // Sibling directories are looked up when a key is opened, and an earlier test left this key open, so close it
    // first.
    await open('keys');
    await page.getByRole('heading', { name: '/config/prod/app.json' }).waitFor({ state: 'detached' });
    await open('keys//config/prod/app.json');
    const compare = page.getByRole('region', { name: 'Compare' });
    await compare.getByText('Differences in 2 of 3 settings').waitFor();
    const row = compare.getByRole('row', { name: 'port' });
    expect(await row.getByRole('cell').allTextContents()).toEqual(['80', '81', '90']);
    await button('Copy prod to staging…').click();
    await reviewPane().getByText('90').waitFor();
    expect(await get('/config/staging/app.json')).toContain('90');
    await button('Save').click();
    await expect.poll(() => get('/config/staging/app.json')).toBe(await get('/config/prod/app.json'));
    await historyPane().getByText('Copied from prod').waitFor();
  });

  it('shows keys as of the time in the URL, and lists keys deleted by users', async () => {
    await put('/old/gone', 'x');
    const beforeDelete = new Date().toISOString();
    // A point in time includes the changes made in the same millisecond.
    await expect.poll(() => Date.now()).toBeGreaterThan(Date.parse(beforeDelete));
    await fetch(keyUrl('/old/gone'), { method: 'DELETE', headers: { 'x-roster-author': 'cleo@pc' } });
    await put('/new/key', 'x');
    await open(`keys?at=${beforeDelete}`);
    await page.getByRole('treeitem', { name: '/old/' }).waitFor();
    expect(await page.getByRole('treeitem', { name: '/new/' }).count()).toBe(0);
    await page.getByRole('link', { name: 'Back to latest' }).click();
    await page.getByRole('treeitem', { name: '/new/' }).waitFor();
    await button('View').click();
    await page.getByRole('link', { name: 'Deleted keys' }).click();
    await page.getByRole('link', { name: '/old/gone cleo' }).click();
    await editor().getByText('x').waitFor();
    await button('Restore…').click();
    await button('Create').click();
    await expect.poll(() => get('/old/gone')).toBe('x');
  });

  describe('restoring a key that had a lease', () => {
    const readLease = async (key: string) => {
      const body = JSON.stringify({ key: toBase64(key) });
      const response = await fetch(`http://${store.endpoint}/v3/kv/range`, { method: 'POST', body });
      const [pair] = ((await response.json()) as { kvs?: { lease?: string }[] }).kvs ?? [];
      return pair && (pair.lease ?? '0');
    };
    const putLeased = async (key: string, ID: string) => {
      await call('lease/grant', { ID, TTL: 600 });
      await call('kv/put', { key: toBase64(key), value: toBase64('leased'), lease: ID });
    };
    const confirmWithoutLease = async (key: string) => {
      await page.getByRole('dialog').getByText('never expires').waitFor();
      expect(await readLease(key)).toBeUndefined();
      await button('Restore without lease').click();
      await expect.poll(() => readLease(key)).toBe('0');
    };

    it.for([
      ['undo', 'live', '101'],
      ['undo', 'revoked', '102'],
      ['history', 'live', '103'],
      ['history', 'revoked', '104'],
    ] as const)('through %s, with a %s lease', async ([path, state, ID]) => {
      const key = `/leased/${ID}`;
      await putLeased(key, ID);
      await fetch(keyUrl(key), { method: 'DELETE', headers: { 'x-roster-author': 'cleo@pc' } });
      if (state === 'revoked') await call('lease/revoke', { ID });
      if (path === 'undo') {
        await open('');
        await page.getByRole('listitem').filter({ hasText: ID }).getByRole('button', { name: 'Undo…' }).click();
        if (state === 'live') await button('Undo').click();
      } else {
        await open('keys');
        await button('View').click();
        await page.getByRole('link', { name: 'Deleted keys' }).click();
        await page.getByRole('link', { name: `${key} cleo` }).click();
        await button('Restore…').click();
        await button('Create').click();
      }
      if (state === 'revoked') await confirmWithoutLease(key);
      else await expect.poll(() => readLease(key)).toBe(ID);
    });

    it('through an export', async () => {
      await putLeased('/leased/exported', '106');
      await put('/_roster/overrides/web/exported', '{"state":"draining"}');
      await open('tools');
      const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
      await page.getByText('Skipped leased keys, drains and route owners').waitFor();
      expect(await readFile(await download.path(), 'utf8')).not.toContain('/exported');
    });

    it('through a draft that outlives the lease', async () => {
      await putLeased('/leased/edited', '105');
      await open('keys//leased/edited');
      await page.getByRole('heading', { name: '/leased/edited' }).waitFor();
      await typeAtEnd('!');
      await call('lease/revoke', { ID: '105' });
      await button('Keep mine').click();
      await button('Create').click();
      await confirmWithoutLease('/leased/edited');
    });
  });

  it('copies and renames a directory, and deletes keys selected by mouse and keyboard', async () => {
    for (const name of ['port', 'db/host', 'db/name']) await put(`/moved/old/${name}`, name);
    await put('/moved/new/port', 'there already');
    await open('keys//moved/old/port');
    await button('View').click();
    await button('Select keys…').click();
    await page
      .getByRole('treeitem', { name: /^old\// })
      .locator('.box')
      .click();
    await button('Copy or rename…').click();
    const dialog = page.getByRole('dialog', { name: 'Copy or rename 3 keys' });
    await dialog.getByLabel('To', { exact: true }).fill('/moved/old/copy/');
    await dialog.getByLabel('To', { exact: true }).fill('/moved/new');
    await dialog.getByText('1 existing key will be overwritten: /moved/new/port').waitFor();
    await dialog.getByLabel('Rename (delete the original keys)').check();
    await dialog.getByLabel('Reason').fill('A better name');
    await dialog.getByRole('button', { name: 'Rename', exact: true }).click();
    await expect.poll(() => get('/moved/new/db/host')).toBe('db/host');
    expect([await get('/moved/new/port'), (await fetch(keyUrl('/moved/old/port'))).status]).toEqual(['port', 404]);

    await open('keys//moved/new/port');
    await historyPane().getByText('A better name').waitFor();
    await button('View').click();
    await button('Select keys…').click();
    await page.getByRole('treeitem', { name: 'port', exact: true, selected: true }).click();
    await page.keyboard.press('ArrowUp');
    await page.keyboard.press('Space');
    await page.getByText('2 selected').waitFor();
    await button('Delete…').click();
    const confirmDialog = page.getByRole('dialog', { name: 'Delete 3 keys?' });
    expect(await confirmDialog.getByRole('button', { name: 'Delete', exact: true }).isDisabled()).toBe(true);
    await confirmDialog.getByLabel('Type /moved/new/db/ to confirm').fill('/moved/new/db/');
    await confirmDialog.getByRole('button', { name: 'Delete', exact: true }).click();
    await expect.poll(async () => (await fetch(keyUrl('/moved/new/db/host'))).status).toBe(404);
    expect((await fetch(keyUrl('/moved/new/port'))).status).toBe(404);
  });

  it.each([
    ['on a page without a search box', '/8080'],
    ['while the Keys page is still opening', '3/8080'],
  ])('keeps text typed right after pressing / %s', async (_where, typed) => {
    const { page: fresh } = await openTab(browser, url('leases'));
    let releaseScript = () => {};
    const scriptReleased = new Promise<void>((resolve) => {
      releaseScript = resolve;
    });
    await fresh.route(/\/keys-[^/]*\.js$/, async (route) => {
      await scriptReleased;
      await route.continue();
    });
    await fresh.getByRole('heading', { name: /leases/ }).waitFor();
    const scriptRequested = fresh.waitForRequest(/\/keys-[^/]*\.js$/);
    await fresh.keyboard.type(typed);
    await scriptRequested;
    releaseScript();
    await expect.poll(() => fresh.getByLabel('Search keys and values').inputValue()).toBe('8080');
    await fresh.keyboard.type('1');
    await expect.poll(() => fresh.getByLabel('Search keys and values').inputValue()).toBe('80801');
    await fresh.context().close();
  });

  it('opens a search result on a phone and focuses its title', async () => {
    const phone = await openTab(browser, url('keys'), { viewport: { width: 390, height: 844 } });
    await phone.page.getByRole('button', { name: 'Skip', exact: true }).click();
    await phone.page.getByLabel('Search keys and values').fill('windows app');
    await phone.page.getByRole('link', { name: '/app/windows' }).click();
    await phone.page.getByRole('heading', { name: '/app/windows' }).waitFor();
    await expect.poll(() => phone.page.locator('h1').evaluate((title) => title.matches(':focus'))).toBe(true);
    await phone.page.context().close();
  });

  it.each(['keys//config/prod/app.json', 'keys//app/windows?rev=1', 'keys?list=deleted', 'keys//flat/k0000'])(
    '%s has no accessibility violations at phone or desktop width',
    async (hash) => {
      await open(hash);
      for (const width of [390, 1440]) {
        await page.setViewportSize({ width, height: 844 });
        await page.waitForLoadState('networkidle');
        await page.evaluate(axeSource);
        const violations = await page.evaluate(async () => {
          const { violations: all } = await (globalThis as unknown as Dom).axe.run();
          return all.map(({ id, nodes }) => [id, nodes.map(({ html }) => html)]);
        });
        expect([width, violations]).toEqual([width, []]);
        const scrollWidth = await page.evaluate(
          () => (globalThis as unknown as Dom).document.documentElement.scrollWidth,
        );
        expect(scrollWidth).toBeLessThanOrEqual(width);
      }
    },
  );

  /** Must run last, because it enables authentication. */
  it("roots the tree at the only prefix that a user can read, and clears the previous user's data", async () => {
    await put('/team/port', '8080');
    await call('auth/role/add', { name: 'reader' });
    const perm = { permType: 'READ', key: toBase64('/team/'), range_end: toBase64('/team0') };
    await call('auth/role/grant', { name: 'reader', perm });
    for (const [name, role] of [
      ['root', 'root'],
      ['mira', 'reader'],
    ] as const) {
      await call('auth/user/add', { name, password: 'pass' });
      await call('auth/user/grant', { user: name, role });
    }
    await open('keys//old/gone');
    await typeAtEnd('SECRET');
    await call('auth/enable', {});
    // The page reloads itself, so an explicit reload here would race with it.
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill('mira');
    const readSessionStorage = () => page.evaluate(() => JSON.stringify((globalThis as unknown as Dom).sessionStorage));
    expect(await readSessionStorage()).not.toContain('SECRET');
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await button('Log in').click();
    await open('keys');
    await page.getByRole('treeitem', { name: 'port' }).click();
    await editor().getByText('8080').waitFor();
    const rows = await page.getByRole('treeitem').allTextContents();
    expect(rows).toEqual(['/team/1', 'port']);
    expect(await page.getByRole('button', { name: /save|undo|delete|copy prod/i }).count()).toBe(0);
    expect(await readSessionStorage()).not.toContain('SECRET');
  });
});

/** The browser globals used in `page.evaluate`. The tests are compiled without DOM types. */
interface Dom {
  readonly sessionStorage: object;
  readonly document: { readonly documentElement: { readonly scrollWidth: number } };
  readonly axe: { run(): Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> };
}
