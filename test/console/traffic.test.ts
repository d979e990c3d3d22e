import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { formatPublishedKey } from '../../model/renderer-report.ts';
import { describeFinding } from '../../model/traffic/finding-text.ts';
import { TRAFFIC_PREFIX } from '../../model/traffic/prefix.ts';
import { type Finding, formatTrafficKey } from '../../model/traffic/records.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { enableTokens, type TokenCluster } from '../support/tokens.ts';
import { openTab, startChromium } from './chromium.ts';

const chromiumPath = findPeer('chromium');

const FAILING_INSTANCE: Finding = {
  node: 'lb-1',
  route: 'shop.test',
  instance: 'shop-2',
  endpoints: ['10.0.0.2:80'],
  cause: 'status',
  evidence: { own: { requests: 200, failures: 38 }, others: { requests: 1000, failures: 2 } },
  sinceMs: Date.now() - 60_000,
};
const FAILING_ROUTE: Finding = {
  node: 'lb-1',
  route: 'blog.test',
  endpoints: ['10.0.0.3:80'],
  cause: 'connection',
  sinceMs: Date.now(),
};

describe.skipIf(chromiumPath === undefined)('failing requests in Chromium', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let cluster: TokenCluster;
  let rootToken: string;

  async function succeed(line: string): Promise<string> {
    const { code, stdout, stderr } = await cluster.ctl(line, { env: { ROSTER_TOKEN: rootToken } });
    expect(code, stderr).toBe(0);
    return stdout.trim();
  }
  const put = (key: string, record: object) => succeed(`put ${key} ${JSON.stringify(record)}`);

  async function publish(service: string, name: string, finding: Finding): Promise<void> {
    const key = formatTrafficKey(service, 'finding', name);
    await put(key, finding);
    onTestFinished(async () => {
      await succeed(`del ${key}`);
    });
  }

  async function logIn(token: string): Promise<Page> {
    const { page } = await openTab(browser, `http://${store.endpoint}/console/#/overview`);
    onTestFinished(() => page.context().close());
    await page.getByRole('button', { name: 'Use a token' }).click();
    await page.getByLabel('Token', { exact: true }).fill(token);
    await page.getByRole('button', { name: 'Log in', exact: true }).click();
    await page.getByRole('link', { name: 'Keys' }).waitFor();
    return page;
  }
  const open = (page: Page, hash: string) => page.goto(`http://${store.endpoint}/console/#/${hash}`);
  const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
  const listStates = (page: Page, route: string) =>
    page.getByRole('row', { name: route }).locator('.state').allTextContents();

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    cluster = await enableTokens(store.endpoint);
    rootToken = await cluster.succeed('token create admin --user root');
    for (const n of [1, 2])
      await put(`/catalog/shop/shop-${n}`, { ip: `10.0.0.${n}`, port: 80, routes: ['shop.test'] });
    await put('/catalog/blog/blog-1', { ip: '10.0.0.3', port: 80, routes: ['blog.test:sticky'] });
    const policy = { domains: {}, allowHostless: true, allowLoopback: true };
    const routing = { policy, retained: [], held: [], refused: [], certificateProblems: [] };
    const report = { state: 'ok', reads: [], prefixes: [], reloads: 0, otherServices: {}, routing };
    await put(formatPublishedKey('lb-1', 'routes.toml'), report);
    for (const [service, route] of Object.entries({ shop: 'shop.test', blog: 'blog.test:sticky' }))
      await put(formatTrafficKey(service, 'routes', 'lb'), { node: 'lb-1', routes: [{ route, state: 'active' }] });
  });
  afterAll(async () => {
    await browser?.close();
    await store?.stop();
  });

  it('shows findings on the overview, the routes and the service, until they end', async () => {
    const page = await logIn(rootToken);
    await page.getByRole('heading', { name: 'All services healthy' }).waitFor();
    await publish('shop', 'a', FAILING_INSTANCE);
    await publish('shop', 'b', { ...FAILING_INSTANCE, node: 'lb-2' });
    await publish('blog', 'a', FAILING_ROUTE);
    await page.getByRole('heading', { name: /^Requests for blog\.test have been failing since / }).waitFor();
    await page.getByText('Check that the registered address and port are reachable from lb-1.').waitFor();
    await page.getByRole('link', { name: /^shop\/shop-2 has been failing requests since / }).click();

    await region(page, 'Routes')
      .getByText(describeFinding(FAILING_INSTANCE))
      .filter({ hasText: 'On lb-2 since' })
      .waitFor();
    expect(await listStates(page, 'shop-1')).toEqual(['Healthy']);
    expect(await listStates(page, 'shop-2')).toEqual(['Healthy', 'Failing requests']);
    await region(page, 'Services').getByText('1 instance failing requests').waitFor();

    await open(page, 'services?view=routes');
    await page.getByText('2 routes, 2 need attention').waitFor();
    expect(await listStates(page, 'blog.test')).toEqual(['Failing']);
    expect(await listStates(page, 'shop.test')).toEqual(['Active', '1 instance failing']);
    await page.getByLabel('Search routes').fill('active');
    await expect.poll(() => page.getByRole('table').locator('code').allTextContents()).toEqual(['shop.test']);
    await succeed(`del --prefix ${TRAFFIC_PREFIX}blog/finding/`);
    await expect.poll(() => listStates(page, 'blog.test')).toEqual(['Active']);
  });

  it('shows a hand-written backend as text, limits its findings, and ignores an invalid record', async () => {
    const route = '<b>*web*</b>\u202e';
    for (let n = 1; n <= 6; n++) await publish('shop', `lb-${n}`, { ...FAILING_ROUTE, route, node: `lb-${n}` });
    await publish('shop', 'invalid', { route } as Finding);
    const page = await logIn(rootToken);
    await open(page, 'services/shop');
    await page.getByRole('heading', { name: 'Requests for <b>*web*</b>\\u{202e} have been failing' }).waitFor();
    await region(page, 'Routes').getByRole('listitem').filter({ hasText: '*web*' }).getByText('and 1 more').waitFor();
  });

  it("shows a team the states and findings of its own routes, and nothing of another team's", async () => {
    await publish('shop', 'a', FAILING_INSTANCE);
    await publish('blog', 'a', FAILING_ROUTE);
    const page = await logIn(await succeed('token create team --preset viewer --service shop'));
    await page.getByRole('heading', { name: /^shop\/shop-2 has been failing requests/ }).waitFor();
    expect(await page.getByRole('main').textContent()).not.toMatch(/blog|Failing requests may be hidden/);
    await open(page, 'services?view=routes');
    await expect.poll(() => listStates(page, 'shop.test')).toEqual(['Active', '1 instance failing']);
    expect(await page.getByRole('main').textContent()).not.toMatch(/blog|Failing requests may be hidden/);

    const entries = [{ name: 'shop.test', state: 'expired' }];
    await put(formatTrafficKey('shop', 'routes', 'lb'), {
      node: 'lb-1',
      routes: [{ route: 'shop.test', state: 'active' }],
      certificates: { group: 'default', access: 'granted', entries, omitted: 0 },
    });
    await expect.poll(() => listStates(page, 'shop.test')).toContain('Certificate expired');
    await open(page, '');
    await page.getByText('The certificate for shop.test has expired').first().waitFor();
  });

  it.for([
    ['all', '', TRAFFIC_PREFIX, 'Active'],
    ['scoped', ' --service blog', `${TRAFFIC_PREFIX}blog/`, 'Status unknown'],
  ] as const)('warns the user %s, who may not read findings', async ([user, flags, prefix, state]) => {
    await publish('blog', 'a', FAILING_ROUTE);
    const token = await succeed(`token create ${user} --preset viewer${flags}`);
    await succeed(`role revoke-permission --prefix roster:viewer:${user} ${prefix}`);
    const page = await logIn(token);
    const warning = `Failing requests may be hidden: you do not have permission to read ${TRAFFIC_PREFIX}.`;
    await region(page, 'Status').getByText(warning).waitFor();
    await open(page, 'services/blog');
    await region(page, 'Routes').getByText(warning).waitFor();
    await open(page, 'services?view=routes');
    await expect.poll(() => listStates(page, 'blog.test')).toEqual([state]);
    await page.getByText(warning).waitFor();
  });
});
