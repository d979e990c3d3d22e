/**
 * Tests how the console shows rollouts, agent problems and the last healthy instance. Each test builds on the previous
 * one.
 */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../model/services/hold-marker.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { buildChange, buildHaltKeys, buildMemberKeys, buildTurnKeys } from '../e2e/fleet/rollout-records.ts';
import { buildInstanceKeys, buildProcessKeys, type Keys } from '../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';

const chromiumPath = findPeer('chromium');
const WEB = { prefix: '/config/web/', group: 'web' };
const DB = { prefix: '/config/db/', group: 'db' };

describe.skipIf(chromiumPath === undefined)('the console', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let client: Client;
  let tab: Tab;
  let page: Page;
  const url = (hash: string) => `http://${store.endpoint}/console/#/${hash}`;
  const ctl = (...args: string[]) => rosterctl(['--endpoints', store.endpoint, ...args]);
  const put = (keys: Keys) => Promise.all(Object.entries(keys).map(([key, value]) => client.put(key, value)));
  const change = async (group: typeof WEB, value: string) =>
    buildChange(group, (await client.put(`${group.prefix}pool`, value)).header!.revision);
  const waitForTitle = (name: string | RegExp) => page.getByRole('heading', { level: 1, name }).waitFor();
  const waitForRolloutText = (text: string | RegExp) =>
    page.getByRole('region', { name: 'Rollouts' }).getByText(text).waitFor();

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    client = new Client({ endpoints: [store.endpoint] });
    tab = await openTab(browser, url('releases'));
    page = tab.page;
    await page.getByLabel('Display name').fill('ann');
    await page.keyboard.press('Enter');
  });
  afterAll(async () => {
    client?.close();
    await browser?.close();
    await store?.stop();
  });

  it('shows rollout progress without mistaking rollout records for instances or configurations', async () => {
    const values = await change(WEB, '20');
    await ctl('config', 'publish', WEB.prefix, '-m', 'first');
    await put({
      ...buildMemberKeys(WEB, 'web-1', { state: 'current' }),
      ...buildMemberKeys(WEB, 'web-2', { state: 'restarting' }),
      ...buildMemberKeys(WEB, 'web-3', { state: 'waiting' }),
      ...buildTurnKeys(WEB, 'web-2', values, true),
    });
    await waitForRolloutText('Rolling out web: 1 of 3 instances updated');
    await waitForRolloutText('Restarting: web-2');
    await waitForTitle(/^Release 1 is stable/);
    expect(await page.getByRole('region', { name: 'Instances by release' }).count()).toBe(0);
    await page.getByRole('button', { name: WEB.prefix }).click();
    expect(await page.locator('.prefixes a').allTextContents()).toEqual([WEB.prefix]);
    await page.keyboard.press('Escape');
  });

  it('links from the overview to a halted rollout, with its cause and the resume command', async () => {
    await page.goto(url('overview'));
    await waitForTitle('Cluster healthy');
    await put({
      ...buildMemberKeys(WEB, 'web-2', { state: 'halted' }),
      ...buildHaltKeys(WEB, 'web-2', await change(WEB, 'none'), 'exited with <b>status 1</b>'),
    });
    await waitForTitle('The rollout of web is halted after 1 of 3 instances.');
    await page.getByText('web-2 exited with <b>status 1</b>.').waitFor();
    await page.getByRole('link', { name: `View ${WEB.prefix}` }).click();
    await waitForRolloutText('web-2 exited with <b>status 1</b>.');
    await waitForRolloutText(`rosterctl --endpoints ${store.endpoint} config resume ${WEB.prefix}`);
  });

  it('shows an abandoned rollout turn for a prefix that has no releases', async () => {
    await put(buildTurnKeys(DB, 'db-1', await change(DB, 'none'), false));
    await page.goto(url(`releases/${DB.prefix}`));
    await waitForTitle(`${DB.prefix} has no releases`);
    await waitForRolloutText('db-1 disappeared during its restart.');
    expect(await page.getByText('The rollout of web').count()).toBe(0);
  });

  it('omits halts that were resumed or superseded, even if no instance has removed their records', async () => {
    await page.goto(url('overview'));
    await waitForTitle(/is halted/);
    expect(await ctl('config', 'resume', DB.prefix)).toMatchObject({ code: 0 });
    await change(WEB, '30');
    await waitForTitle('Cluster healthy');
  });

  it('lists the unreachable instances that read a configuration, with or without releases', async () => {
    const marker = serializeMarker({ writer: 'lost', leases: { '/services/': '1' }, writtenMs: 1, fixedMs: undefined });
    const holds = [{ service: 'web', instances: ['web-4'], since: '2026-01-01T00:00:00Z' }];
    const keys = {
      [`${MARKERS_PREFIX}web/web-4`]: marker,
      [`${MARKERS_PREFIX}web/web-5`]: marker,
      [`${MARKERS_PREFIX}mail/mail-1`]: marker,
      ...buildProcessKeys('proxy', { role: 'renderer', holds }),
      ...buildProcessKeys('lost', { reads: { web: [WEB.prefix, `${DB.prefix}pool`], mail: ['/config/mail/'] } }, false),
    };
    await put(keys);
    const region = page.getByRole('region', { name: 'Unreachable instances' });
    for (const { prefix } of [DB, WEB]) {
      await page.goto(url(`releases/${prefix}`));
      await waitForTitle(prefix === DB.prefix ? /has no releases/ : /^Release 1/);
      await expect
        .poll(() => region.getByRole('paragraph').allTextContents())
        .toEqual([expect.stringMatching(/held .*: web-4$/), expect.stringMatching(/previous values: web-5$/)]);
    }
    await Promise.all(Object.keys(keys).map((key) => client.delete(key)));
    await region.waitFor({ state: 'detached' });
    await page.goto(url('overview'));
  });

  it('lists agent problems on the overview and under their node', async () => {
    await put(
      buildProcessKeys('app-1', { problems: [{ subject: 'web.toml', reason: 'the file is empty', services: [] }] }),
    );
    await waitForTitle('The agent on app-1 has a problem with web.toml.');
    await page.getByRole('link', { name: 'View app-1' }).click();
    await page.getByRole('row', { name: /app-1 .*web.toml: the file is empty/ }).waitFor();
  });

  it('warns before draining the last healthy instance', async () => {
    await put({ ...buildInstanceKeys('shop', 'app-1'), ...buildInstanceKeys('shop', 'app-2', { ip: '10.0.0.2' }) });
    await page.goto(url('services/shop'));
    const dialog = page.getByRole('dialog');
    const warning = dialog.getByText('No healthy instance of shop will remain in use.');
    await page.getByRole('row', { name: 'app-1' }).getByRole('button', { name: 'Drain…' }).click();
    await dialog.getByLabel('Reason').waitFor();
    expect(await warning.count()).toBe(0);
    await client.put('/_roster/overrides/shop/app-2:shop:80', '{"state":"draining"}');
    await warning.waitFor();
    expect(tab.errors).toEqual([]);
  });
});
