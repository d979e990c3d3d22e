import { readFile } from 'node:fs/promises';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { connect, type RosterClient } from '../../client/app/roster-client.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium } from './chromium.ts';

/** The console's editor and dialogs against a second writer, with delayed and lost responses. */

const chromiumPath = findPeer('chromium');

describe.skipIf(chromiumPath === undefined)('writes from the console', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let client: RosterClient;
  let page: Page;
  const url = (hash: string) => `http://${store.endpoint}/console/#/${hash}`;
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const keyMenu = () => page.getByRole('main').getByRole('button', { name: 'More' });
  const dialog = () => page.getByRole('dialog');
  const editor = () => page.locator('.cm-content').first();
  const audience = () => page.getByLabel(/^Save to /);
  const ctl = async (...args: string[]) => (await rosterctl(['--endpoints', store.endpoint, ...args])).stdout;
  const openKey = async (key: string) => {
    await page.goto(url(`keys/${key}`));
    await page.getByRole('heading', { name: key }).waitFor();
  };
  const type = async (text: string) => {
    await editor().click();
    await page.keyboard.press('ControlOrMeta+End');
    await page.keyboard.type(text);
  };
  /** Holds back the next write, and resolves with it. */
  const holdWrite = async (start: () => Promise<void>): Promise<Route> => {
    const held: Route[] = [];
    await page.route('**/kv/txn', (route) =>
      held.length === 0 && /"compare".*request_put/.test(route.request().postData()!)
        ? held.push(route)
        : route.continue(),
    );
    await start();
    await expect.poll(() => held.length).toBe(1);
    return held[0]!;
  };
  const publish = (prefix: string) => ctl('config', 'publish', prefix, 'pool=1', 'port=80', '-m', 'First');

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    client = connect(store.endpoint);
    ({ page } = await openTab(browser, url('keys'), { permissions: ['clipboard-read', 'clipboard-write'] }));
    await button('Skip').click();
  });
  afterAll(async () => {
    client?.close();
    await browser?.close();
    await store?.stop();
  });

  it('does not overwrite or delete a value that was saved behind a confirmation', async () => {
    await client.put('/app/a.json', '{}');
    await openKey('/app/a.json');
    await type('x');
    await button('Save').click();
    await dialog().waitFor();
    await client.put('/app/a.json', '[1]');
    await page.getByText('while you were editing it').waitFor();
    await button('Save anyway').click();
    await button('Use theirs').click();
    await keyMenu().click();
    await button('Delete…').click();
    expect(await client.get('/app/a.json')).toBe('[1]');
    await client.put('/app/a.json', '[2]');
    await editor().getByText('2').waitFor();
    await button('Delete').click();
    await dialog().getByText('The key has been modified since you opened it.').waitFor();
    expect(await client.get('/app/a.json')).toBe('[2]');
    await button('Cancel').click();
  });

  it('keeps text that is typed into a large value while another user saves it', async () => {
    await client.put('/app/large', 'line\n'.repeat(11_000));
    await openKey('/app/large');
    await type('first ');
    await client.put('/app/large', `theirs\n${'line\n'.repeat(11_000)}`);
    await button('Merge').hover();
    // The click comes before the editor has reported these keys.
    await page.keyboard.type('second');
    await page.mouse.down();
    await page.mouse.up();
    await button('Save').click();
    await expect
      .poll(async () => (await client.get('/app/large'))?.replaceAll('line\n', ''))
      .toBe('theirs\nfirst second');
  });

  it('keeps text that is typed during a save, and asks before a restore replaces it', async () => {
    await client.put('/app/slow', 'a');
    await openKey('/app/slow');
    await type('b');
    const write = await holdWrite(() => button('Save').click());
    await button('Saving…').waitFor();
    await type('c');
    await write.continue();
    await button('Save').waitFor();
    expect([await editor().textContent(), await client.get('/app/slow')]).toEqual(['abc', 'ab']);
    await page.getByRole('complementary', { name: 'History' }).getByRole('link', { name: 'Created' }).click();
    await button('Restore this version…').click();
    await page
      .getByRole('dialog', { name: 'Replace your unsaved draft?' })
      .getByRole('button', { name: 'Cancel' })
      .click();
    await page.getByRole('link', { name: 'Back to latest' }).click();
    await button('Save').click();
    await expect.poll(() => client.get('/app/slow')).toBe('abc');
  });

  it('asks before saving invalid YAML', async () => {
    await client.put('/app/db.yaml', 'host: ');
    await openKey('/app/db.yaml');
    await type('[oops');
    await button('Save').click();
    await page.getByRole('dialog', { name: 'Save invalid YAML?' }).getByRole('button', { name: 'Cancel' }).click();
    await button('Discard').click();
  });

  it('keeps a canary choice across a reload and a lost response', async () => {
    await publish('/config/web/');
    const schema = z.object({ pool: z.string() });
    const configs = await Promise.all(
      ['web-1', 'web-2'].map((instance) => client.config(['/config/web/'], { schema, instance })),
    );
    await openKey('/config/web/pool');
    await type('0');
    await page.getByLabel('Reason').fill('Try it');
    await audience().selectOption('instance=web-1');
    await page.reload();
    await audience().getByText('Release 2 for all instances').waitFor({ state: 'attached' });
    await audience().getByText('Canary on web-2').waitFor({ state: 'attached' });
    expect(await audience().inputValue()).toBe('instance=web-1');
    await keyMenu().click();
    await button('Copy as rosterctl').click();
    await button('Copied').waitFor();
    expect(await page.evaluate('navigator.clipboard.readText()')).toMatch(
      /config publish \/config\/web\/ --canary '?instance=web-1'? -m 'Try it' '?pool=10'?$/,
    );
    const write = await holdWrite(() => button('Publish').click());
    await write.fetch();
    await write.abort();
    await page.getByText('Canary in progress for release 2.').waitFor();
    await page.getByLabel('Reason').press('Enter');
    expect(await button('Publish').isDisabled()).toBe(true);
    await expect.poll(() => configs.map(({ value }) => value.pool)).toEqual(['10', '1']);
    expect(await client.get('/config/web/pool')).toBe('1');
    await button('Discard').click();
  });

  it('undoes and deletes a released key through a release, and shows the pause and the drift', async () => {
    await publish('/config/shop/');
    await ctl('config', 'publish', '/config/shop/', 'pool=2', '-m', 'Second');
    await ctl('config', 'pause', '/config/shop/');
    await client.put('/config/shop/port', '81');
    await openKey('/config/shop/pool');
    await button('Undo…').click();
    await dialog().getByText('The release also includes the drift in port.').waitFor();
    await dialog().getByText('paused /config/shop/').waitFor();
    await button('Undo').click();
    await page.getByRole('link', { name: 'View release 3' }).waitFor();
    expect(await client.get('/config/shop/pool')).toBe('1');
    await keyMenu().click();
    await button('Delete…').click();
    await audience().waitFor();
    await dialog().getByLabel('Reason').fill('Unused');
    await button('Delete').click();
    await page.getByRole('link', { name: 'View release 4' }).waitFor();
    expect(await ctl('config', 'status', '/config/shop/')).not.toContain('Drift');
  });

  it('does not compare a release with one that is not retained', async () => {
    await page.goto(url('releases//config/shop/?release=2&against=99'));
    await page.getByText('Release 99 is not available.').waitFor();
    await page.goto(url('releases//config/shop/?release=99'));
    await page.getByText('Release 99 is missing or damaged.').waitFor();
  });

  it('shows the comparison next to a release in a long history', async () => {
    for (let pool = 1; pool <= 30; pool++)
      await ctl('config', 'publish', '/config/long/', `pool=${pool}`, '-m', `Pool ${pool}`);
    await page.goto(url('releases//config/long/'));
    await page
      .getByRole('row', { name: /Pool 2\b/ })
      .getByRole('link')
      .first()
      .click();
    const heading = page.getByRole('heading', { name: /^Release 2 compared/ });
    await expect.poll(async () => (await heading.boundingBox())!.y).toSatisfy((y: number) => y >= 0 && y < 700);
  });

  it('deletes only the keys that it has counted, and forgets the reason afterward', async () => {
    const remove = async (prefix: string, prepare: () => Promise<unknown>) => {
      await client.put(`${prefix}old`, '1');
      await page.getByRole('region', { name: 'Delete keys' }).getByLabel('Prefix').fill(prefix);
      await button('Delete…').click();
      await page.getByLabel(`Type ${prefix} to confirm`).fill(prefix);
      await prepare();
      await button('Delete').click();
      await dialog().waitFor({ state: 'detached' });
    };
    await page.goto(url('tools'));
    await remove('/first/', () => dialog().getByLabel('Reason').fill('TICKET-1'));
    await remove('/second/', () => client.put('/second/new', '1'));
    expect([await client.get('/second/old'), await client.get('/second/new')]).toEqual([undefined, '1']);
    expect(await ctl('history', '/first/old')).toContain('TICKET-1');
    expect(await ctl('history', '/second/old')).not.toContain('TICKET-1');
  });

  it('replaces a role’s permission for the same keys', async () => {
    await page.goto(url('access'));
    await button('New role…').click();
    await dialog().getByLabel('Name', { exact: true }).fill('editor');
    await dialog().getByLabel('Keys', { exact: true }).fill('/app/');
    await button('Add role').click();
    await page.getByText('Read/write /app/').waitFor();
    await page
      .getByRole('region', { name: 'Roles' })
      .getByRole('button', { name: /editor/ })
      .click();
    await dialog()
      .getByRole('group', { name: 'Add permission' })
      .getByLabel('Permission')
      .selectOption({ label: 'Read' });
    await dialog().getByLabel('Keys', { exact: true }).fill('/app/');
    await button('Save').click();
    await page.getByRole('region', { name: 'Roles' }).getByText('Read /app/').waitFor();
  });

  it('keeps the View menu open to show that a time has no history', async () => {
    await page.goto(url('keys'));
    await button('View').click();
    await page.locator('form.at').getByRole('button', { name: 'Apply' }).click();
    await page.getByText('History is available only from').waitFor();
    await page.keyboard.press('Escape');
  });

  it('imports its export byte for byte, and copies it, with large values, large numbers and binary values', async () => {
    for (let i = 0; i < 40; i++) await client.put(`/big/${i}`, `${i}é\r\n`.padEnd(54_000, 'x'));
    await client.put('/big/number', '12345678901234567890');
    await client.put('/big/json', '{"a": 9007199254740993, "b": 1.10}');
    await client.put(
      '/big/binary',
      Uint8Array.from({ length: 256 }, (_, byte) => byte),
    );
    await client.put('/big/empty', '');
    const original = await ctl('export', '--prefix', '/big/');
    const tool = (name: string) => page.getByRole('region', { name });
    await page.goto(url('tools'));
    await tool('Export').getByLabel('Prefix').fill('/big/');
    const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
    const buffer = await readFile(await download.path());
    await client.delete('/big/', { prefix: true });
    await page.getByLabel('File to import').setInputFiles({ name: 'keys.json', mimeType: 'application/json', buffer });
    await button('Import 44 keys').click();
    await page.getByText('44 keys written').waitFor();
    expect(await ctl('export', '--prefix', '/big/')).toBe(original);

    await page.goto(url('keys'));
    await button('View').click();
    await button('Select keys…').click();
    await page.getByRole('treeitem', { name: '/big/' }).locator('.box').click();
    await button('Copy or rename…').click();
    await dialog().getByLabel('To', { exact: true }).fill('/copy');
    await button('Copy').click();
    await dialog().waitFor({ state: 'detached' });
    expect(await ctl('export', '--prefix', '/copy/')).toBe(original.replaceAll('"/big/', '"/copy/'));
  });
});
