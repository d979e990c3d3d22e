import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { CertificateEntry } from '../../model/certificate-report.ts';
import { formatPublishedKey } from '../../model/renderer-report.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { FakeEngine } from '../registrator/sources/docker/fake-engine.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { rosterMain } from '../support/roster.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';

/** End-to-end tests of operator tasks on the Services and Files screens, with real agents and a real browser. */

const chromiumPath = findPeer('chromium');

describe.skipIf(chromiumPath === undefined)('services and files in Chromium', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let tab: Tab;
  let page: Page;
  let directory: string;
  const agents: TestProcess[] = [];
  const open = (hash: string) => page.goto(`http://${store.endpoint}/console/#/${hash}`);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const dialogButton = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true });
  const region = (name: string) => page.getByRole('region', { name, exact: true });
  const get = async (key: string) => (await fetch(`http://${store.endpoint}/kv/${encodeURIComponent(key)}`)).text();
  const put = (key: string, record: object) =>
    fetch(`http://${store.endpoint}/kv/${encodeURIComponent(key)}`, { method: 'PUT', body: JSON.stringify(record) });
  const remove = (key: string) => fetch(`http://${store.endpoint}/kv/${encodeURIComponent(key)}`, { method: 'DELETE' });

  const register = async (host: string, services: readonly object[]) => {
    await mkdir(join(directory, host));
    await writeFile(join(directory, host, 'all.json'), JSON.stringify({ service: services }));
    const args = ['--no-docker', '--files', join(directory, host), '--hostname', host, '--ip', '10.0.0.7'];
    const layouts = ['--layout', 'address', '--layout', 'json'];
    agents.push(
      new TestProcess(process.execPath, [
        rosterMain,
        'registrator',
        '--endpoints',
        store.endpoint,
        ...args,
        ...layouts,
      ]),
    );
  };

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-things-'));
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    const command = ['/bin/sh', '-c', 'echo no route to the database; exit 7'];
    const shop = { name: 'shop', port: 80, tags: ['blue'], attrs: { weight: '5', zone: 'a' } };
    await register('host-7', [shop, { name: 'geo', port: 81, check: { command, grace: '100ms', fall: 1 } }]);
    await register('host-8', [{ ...shop, tags: ['green'], attrs: { weight: '5', zone: 'b' } }]);
    const conf = join(directory, 'confd');
    for (const name of ['conf.d', 'templates']) await mkdir(join(conf, name), { recursive: true });
    await writeFile(join(conf, 'templates/a'), '{{range gets "/services/shop/*"}}{{.Value}}\n{{end}}');
    const resource = (name: string) =>
      `[template]\nsrc = "a"\ndest = "${join(directory, name)}"\nkeys = ["/services/shop"]\n`;
    await writeFile(join(conf, 'conf.d/good.toml'), resource('good.cfg'));
    await writeFile(
      join(conf, 'conf.d/never.toml'),
      `${resource('never.cfg')}check_cmd = "echo no such word; exit 1"\n`,
    );
    const args = ['--watch', '--publish', 'output', '--node-name', 'web-1', '--confdir', conf];
    agents.push(new TestProcess(process.execPath, [rosterMain, 'confd', '--endpoints', store.endpoint, ...args]));
    tab = await openTab(browser, `http://${store.endpoint}/console/#/services`);
    page = tab.page;
    await page.getByLabel('Display name (shown next to your changes)').fill('Ana');
    await button('Save name').click();
  });
  afterAll(async () => {
    await browser?.close();
    await Promise.all(agents.map((agent) => agent.kill('SIGKILL')));
    await store?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it('shows why an instance is unhealthy, on which host, and since when', async () => {
    await open('services/geo');
    const row = page.getByRole('row', { name: 'host-7' });
    await row.getByText('Unhealthy').waitFor();
    await page.getByRole('cell', { name: 'no route to the database' }).waitFor();
    expect(await row.textContent()).toMatch(/\d\d:\d\d:\d\d/);
    await region('Services')
      .getByText(/Down since \d\d:\d\d:\d\d/)
      .waitFor();
  });

  it('finds instances by host', async () => {
    await open('services');
    await page.getByLabel('Search services').fill('host-8');
    await region('Services').getByText('10.0.0.7:80').waitFor();
    expect(await region('Services').getByRole('listitem').getByRole('link').allTextContents()).toEqual(['shop']);
    await page.getByLabel('Search services').fill('');
  });

  it('keeps text typed right after pressing / while services are loading', async () => {
    const { page: fresh } = await openTab(browser, `http://${store.endpoint}/console/#/leases`);
    let releaseScript = () => {};
    const scriptReleased = new Promise<void>((resolve) => {
      releaseScript = resolve;
    });
    const scriptPattern = /\/services-[^/]*\.js$/;
    await fresh.route(scriptPattern, async (route) => {
      await scriptReleased;
      await route.continue();
    });
    await fresh.getByRole('heading', { name: /leases/ }).waitFor();
    const scriptRequested = fresh.waitForRequest(scriptPattern);
    await fresh.keyboard.press('2');
    await scriptRequested;
    await fresh.keyboard.type('/sho');
    releaseScript();
    await fresh.getByRole('heading', { name: 'Results 1 of 2' }).waitFor();
    expect(await fresh.getByLabel('Search services').inputValue()).toBe('sho');
    await fresh.context().close();
  });

  it('navigates from the search to a service and back using only the keyboard', async () => {
    await open('services');
    const readFocusedText = () =>
      page.evaluate(() => (globalThis as unknown as Dom).document.activeElement.textContent);
    await region('Services').getByRole('link', { name: 'shop' }).waitFor();
    await page.getByLabel('Search services').blur();
    await page.keyboard.press('/');
    await page.keyboard.type('sho');
    await region('Services').getByRole('heading', { name: 'Results 1 of 2' }).waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await region('shop').getByText('host-7', { exact: true }).waitFor();
    await page.keyboard.press('ArrowRight');
    expect(await readFocusedText()).toContain('host-7');
    await page.keyboard.press('Escape');
    expect(await readFocusedText()).toBe('shop');
    await page.getByLabel('Search services').fill('');
  });

  it("shows an instance's weight and changes it with a reason", async () => {
    await open('services/shop');
    await button('Edit weight on host-7, currently 5').click();
    await page.getByLabel('Weight (leave blank').fill('3');
    await page.getByLabel('Reason').fill('slow disk');
    await dialogButton('Save').click();
    await button('Edit weight on host-7, currently 3').waitFor();
    expect(JSON.parse(await get('/catalog/shop/host-7:shop:80'))).toMatchObject({ weight: 3 });
    await page.getByText('Set the weight of shop/host-7:shop:80 to 3').waitFor();
    await page.getByText('“slow disk”').waitFor();
    await region('Services').getByText('Weight 3 on host-7, 5 elsewhere').waitFor();
  });

  it('drains an instance using the keyboard, and shows who drained it and why', async () => {
    await open('services/shop');
    const row = page.getByRole('row', { name: 'host-8' });
    await row.getByRole('button', { name: 'Drain…' }).focus();
    await page.keyboard.press('Enter');
    await page.getByLabel('Reason').fill('new disk');
    await expect.poll(() => dialogButton('Drain').isEnabled()).toBe(true);
    await page.keyboard.press('Enter');
    await row.getByText('Drained').waitFor();
    await region('Services')
      .getByText(/1 of 2 drained since .* \(Ana\): “new disk”/)
      .waitFor();
    await row.getByRole('button', { name: 'Resume…' }).click();
    await dialogButton('Resume').click();
    await row.getByText('Unchecked', { exact: true }).waitFor();
  });

  it('shows the ID and tags of each instance', async () => {
    await open('services/shop');
    const row = page.getByRole('row', { name: 'host-8:shop:80' });
    await expect.poll(() => row.getByRole('listitem').allTextContents()).toEqual(['green']);
  });

  it("preserves an instance's weight during maintenance, and its state when the weight changes", async () => {
    await open('services/shop');
    const row = page.getByRole('row', { name: 'host-7' });
    await row.getByRole('button', { name: 'Maintenance…' }).click();
    await dialogButton('Start maintenance').click();
    await row.getByText('Maintenance', { exact: true }).waitFor();
    await button('Edit weight on host-7, currently 3').click();
    await page.getByLabel('Weight (leave blank').fill('4');
    await dialogButton('Save').click();
    await button('Edit weight on host-7, currently 4').waitFor();
    expect(JSON.parse(await get('/_roster/overrides/shop/host-7:shop:80'))).toEqual({
      state: 'maintenance',
      weight: 4,
    });
    await row.getByRole('button', { name: 'Resume…' }).click();
    await dialogButton('Resume').click();
    await row.getByText('Unchecked', { exact: true }).waitFor();
    expect(JSON.parse(await get('/catalog/shop/host-7:shop:80'))).toMatchObject({ state: 'up', weight: 4 });
  });

  it('shows invalid records with their reasons, and never as drained or healthy', async () => {
    const records = {
      '/_roster/overrides/shop/host-8:shop:80': '{"state":"draining","reason":"disk swap"}',
      '/catalog/shop/host-9:shop:80': '{"ip":"db.example.com","port":80}',
    };
    const url = (key: string) => `http://${store.endpoint}/kv/${encodeURIComponent(key)}`;
    const headers = { 'x-roster-author': 'ben' };
    for (const [key, body] of Object.entries(records)) await fetch(url(key), { method: 'PUT', body, headers });
    await open('services/shop');
    await page.getByRole('heading', { name: 'shop has an invalid record' }).waitFor();
    const table = () => page.getByRole('table').textContent();
    await expect
      .poll(table)
      .toMatch(/host-8.*Unchecked.*unknown field "reason".*host-9.*Invalid.*ip must be an IP address/);
    await open('overview');
    await page
      .getByRole('listitem')
      .filter({ hasText: 'Wrote an invalid override' })
      .getByText('unknown field "reason"')
      .waitFor();
    for (const key of Object.keys(records)) await fetch(url(key), { method: 'DELETE' });
  });

  it("keeps diff lines aligned after this screen's styles have loaded", async () => {
    const key = `http://${store.endpoint}/kv/lines`;
    await fetch(key, { method: 'PUT', body: 'one\ntwo' });
    await open('services');
    await region('shop').or(region('geo')).waitFor();
    await open('keys/lines');
    await page.locator('.cm-line', { hasText: 'two' }).click();
    await page.keyboard.type('x');
    const measureLeft = async (kind: string) => (await page.locator(`.l.${kind} > i`).boundingBox())!.x;
    expect(await measureLeft('same')).toBe(await measureLeft('add'));
    expect(await page.evaluate("getComputedStyle(document.querySelector('.l.same')).columnCount")).toBe('auto');
    await button('Discard').click();
  });

  it('shows that a file has never been written, and why', async () => {
    await open('files');
    const files = region('Files');
    await files.getByText('The file has never been written.').waitFor();
    await files.getByText('no such word').waitFor();
    await files.getByRole('link', { name: 'good.cfg' }).click();
    await page.getByText(/^Last updated on web-1 at \d\d:\d\d:\d\d\.$/).waitFor();
    await page.locator('.cm-content').getByText('10.0.0.7:80').first().waitFor();
    expect([existsSync(join(directory, 'good.cfg')), existsSync(join(directory, 'never.cfg'))]).toEqual([true, false]);
    expect(tab.errors).toEqual([]);
  });

  it('explains how to declare the first route, but calls routes unknown if they cannot be read', async () => {
    await open('services');
    await page.getByRole('link', { name: 'Routes', exact: true }).click();
    await page.getByText('roster.route=shop.example.com').waitFor();
    await page.route('**/kv/range', (route) => route.abort());
    await page.reload();
    await page.getByText(/^Routes are unknown\. Failed to read /).waitFor();
    await page.unroute('**/kv/range');
    await page.reload();
    await page.getByText('No routes yet.').waitFor();
  });

  it("shows a service's routes as text, and does not call them active without a renderer", async () => {
    const routes = ['docs.example.com/v1', '<img src=x>\u202e'];
    await put('/catalog/docs/a', { ip: '10.0.0.9', port: 80, routes });
    await open('services/docs');
    const rows = region('Routes').getByRole('listitem');
    await rows.filter({ hasText: 'docs.example.com/v1' }).getByText('No renderer', { exact: true }).waitFor();
    await rows.filter({ hasText: '<img src=x>\\u{202e}' }).getByText('Invalid', { exact: true }).waitFor();
  });

  it('lists all routes with problems first, and finds them by host, URL, option, service or status', async () => {
    const routes = ['admin.example.com/x:strip:sticky:use=sso', '*.corp.test/api', 'old.example.com'];
    await put('/catalog/portal/a', { ip: '10.0.0.9', port: 80, routes });
    const refused = [{ route: 'admin.example.com/x', reason: 'the snippet sso does not exist' }];
    const policy = { domains: {}, allowHostless: true, allowLoopback: true };
    const routing = { policy, retained: [], held: [], refused, certificateProblems: [] };
    const report = { state: 'ok', reads: [], prefixes: [], reloads: 0, otherServices: {}, routing };
    await put(formatPublishedKey('lb-1', 'routes.toml'), report);
    await open('services?view=routes');
    const search = page.getByLabel('Search routes');
    const listRoutes = () => page.getByRole('table').locator('code').allTextContents();
    const invalid = '"<img src=x>\\u{202e}"';
    const admin = page.getByRole('row', { name: 'admin.example.com/x' });
    await admin.getByText('Refused (503)').waitFor();
    await admin.getByText('the snippet sso does not exist').waitFor();
    await admin.getByRole('cell', { name: '1/1' }).waitFor();
    expect(await admin.getByRole('listitem').allTextContents()).toEqual(['strip', 'sticky', 'use=sso']);
    await page.getByText('5 routes, 2 need attention').waitFor();
    expect((await listRoutes()).slice(0, 3)).toEqual([invalid, 'admin.example.com/x', '*.corp.test/api']);

    const searches = {
      'use=sso': ['admin.example.com/x'],
      'a.corp.test': ['*.corp.test/api'],
      'docs active': ['docs.example.com/v1'],
      invalid: [invalid],
      'a.b.corp.test': [],
      'https://admin.example.com/': [],
      'https://admin.example.com/X': [],
      'https://A.corp.test:8443/api/users?id=1#top': ['*.corp.test/api'],
    };
    for (const [query, expected] of Object.entries(searches)) {
      await search.fill(query);
      await page.waitForURL(({ hash }) => new URLSearchParams(hash).get('find') === query);
      await expect.poll(listRoutes).toEqual(expected);
    }
    await page.reload();
    await page.getByText('5 routes, 2 need attention, 1 match').waitFor();
    expect(await search.inputValue()).toBe(Object.keys(searches).at(-1));
    await page.getByRole('link', { name: 'portal' }).click();
    await region('portal').getByText('Refused (503)', { exact: true }).waitFor();
    await region('Status')
      .getByText('The route admin.example.com/x:strip:sticky:use=sso of portal has a problem')
      .waitFor();
  });

  it('shows the certificates of routes, and their problems on the overview and the file', async () => {
    const policy = { domains: {}, allowHostless: true, allowLoopback: true };
    const expiresMs = Date.UTC(2099, 5, 15, 12);
    const publish = (node: string, entries: readonly CertificateEntry[], certificateProblems: string[] = []) => {
      const certificates = { group: 'default', access: 'granted', entries, omitted: 0 };
      const routing = { policy, retained: [], held: [], refused: [], certificateProblems, certificates };
      const report = { state: 'ok', reads: [], prefixes: [], reloads: 0, otherServices: {}, routing };
      return put(formatPublishedKey(node, 'tls.toml'), report);
    };
    onTestFinished(async () => {
      for (const node of ['lb-2', 'lb-3']) await remove(formatPublishedKey(node, 'tls.toml'));
    });
    const valid = { name: '*.corp.test', state: 'valid', expiresMs, isServed: true } as const;
    const old = { name: 'old.example.com', state: 'expiring', expiresMs } as const;
    await publish(
      'lb-2',
      [valid, { name: old.name, state: 'missing', detail: '<b>rate limited</b>' }],
      ['no certificate'],
    );
    await publish('lb-3', [valid, old], ['expires soon']);
    await open('services?view=routes');
    await page.getByRole('row', { name: '*.corp.test/api' }).getByText('(until 15 Jun 2099)').waitFor();
    await page.getByLabel('Search routes').fill('certificate missing');
    await expect.poll(() => page.getByRole('table').locator('code').allTextContents()).toEqual([old.name]);
    await page.getByRole('link', { name: 'portal' }).click();
    await region('Routes').getByText('Certificate missing on lb-2: <b>rate limited</b>').waitFor();

    await open('overview');
    await page.getByRole('link', { name: 'old.example.com has no certificate on lb-2.' }).click();
    await region('Certificates').getByText('Certificate valid').waitFor();
    await region('Files').getByText('The certificate for old.example.com expires soon on lb-3.').waitFor();
    await publish('lb-2', [valid], ['a.pem has no private key']);
    await region('Status').getByText('tls.toml on lb-2 has a certificate problem').waitFor();
    await region('Certificates').getByText('a.pem has no private key').waitFor();
  });

  it('finds a service by the host of its route', async () => {
    await open('services');
    await page.getByLabel('Search services').fill('a.corp.test');
    await region('Services').getByRole('listitem').filter({ hasText: 'portal' }).getByText('*.corp.test/api').waitFor();
    await page.getByLabel('Search services').fill('');
  });

  it('shows at most 100 routes, but searches all of them', async () => {
    for (const id of ['a', 'b', 'c', 'd']) {
      const routes = Array.from({ length: 60 }, (_, i) => `${id}${i}.bulk.test`);
      await put(`/catalog/bulk/${id}`, { ip: '10.0.0.9', port: 80, routes });
    }
    await open('services?view=routes');
    await page.getByText(/^245 routes.*Showing the first 100 routes/).waitFor();
    expect(await page.locator('tbody tr').count()).toBe(100);
    await page.getByLabel('Search routes').fill('d59.bulk');
    await page.getByText('d59.bulk.test').waitFor();
  });

  it("ends a container's drain when it is replaced, even after a weight change", async () => {
    const engine = new FakeEngine();
    await engine.open();
    onTestFinished(() => engine.close());
    engine.start('old', { Name: '/web-1' });
    const args = ['--docker', `unix://${engine.socketPath}`, '--hostname', 'host-9', '--ip', '10.0.0.7'];
    agents.push(new TestProcess(process.execPath, [rosterMain, 'registrator', '--endpoints', store.endpoint, ...args]));
    await open('services/web');
    const row = page.getByRole('row', { name: 'host-9' });
    await row.getByRole('button', { name: 'Drain…' }).click();
    await page.getByText('The drain also ends when a new container replaces this one.').waitFor();
    await page.getByLabel(/^Type .* to confirm$/).fill('web');
    await dialogButton('Drain').click();
    await row.getByText('Drained').waitFor();
    await button('Edit weight on host-9, currently 1').click();
    await page.getByLabel('Weight (leave blank').fill('4');
    await dialogButton('Save').click();
    await button('Edit weight on host-9, currently 4').waitFor();
    engine.destroy('old');
    engine.start('new', { Name: '/web-1' });
    await row.getByText('Unchecked', { exact: true }).waitFor();
    expect(await get('/_roster/overrides/web/host-9:web-1:80')).toBe('{"weight":4}');
  });

  it('says which route and instances receive a URL, and which instances declare a route', async () => {
    const routes = {
      'front/1': ['shop.url.test', 'myshop.url.test', '*.url.test'],
      'back/1': ['shop.url.test/api:strip', 'shop.url.test/admin'],
      'back/2': ['shop.url.test/api:strip'],
      'next/1': ['shop.url.test/api/v2'],
    };
    onTestFinished(async () => {
      for (const key of Object.keys(routes)) await remove(`/catalog/${key}`);
    });
    for (const [at, [key, own]] of Object.entries(routes).entries())
      await put(`/catalog/${key}`, { ip: `10.0.1.${at + 1}`, port: 80, routes: own });
    await open('services?view=routes');
    const search = page.getByLabel('Search routes');
    const listRoutes = () => page.getByRole('table').locator('code').allTextContents();
    const answer = region('Who receives this URL');
    const searches = {
      'https://shop.url.test/api/v2/users': [
        'shop.url.test/api/v2',
        'shop.url.test/api',
        'shop.url.test',
        '*.url.test',
      ],
      'https://shop.url.test/API/users': ['shop.url.test', '*.url.test'],
      'shop.url.test': ['', '/api/v2', '/admin', '/api']
        .map((path) => `shop.url.test${path}`)
        .concat('*.url.test', 'myshop.url.test'),
      'shop.url.test/api/x': ['shop.url.test/api', 'shop.url.test', '*.url.test'],
    };
    for (const [query, expected] of Object.entries(searches)) {
      await search.fill(query);
      await expect.poll(listRoutes).toEqual(expected);
      const marked = page.getByRole('row').filter({ hasText: 'Selected for this URL' });
      expect(await marked.locator('code').allTextContents()).toEqual(expected.slice(0, 1));
    }
    await answer.getByText('goes to back, by the route shop.url.test/api:strip.').waitFor();
    expect(await answer.getByRole('listitem').allTextContents()).toEqual(['1 (10.0.1.2:80)', '2 (10.0.1.3:80)']);
    await page.getByRole('link', { name: 'back' }).click();
    await region('back').getByText('Declared only by 1').waitFor();
  });
});

/** The browser globals used in `page.evaluate`. The tests are compiled without DOM types. */
interface Dom {
  readonly document: { readonly activeElement: { readonly textContent: string } };
}
