/** Draining nodes and instances in a real browser, and how the timeline shows it. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestDeployment } from '../e2e/fleet/deployment.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium } from './chromium.ts';

const chromiumPath = findPeer('chromium');

describe.skipIf(chromiumPath === undefined)('nodes in Chromium', () => {
  let store: EmbeddedStore;
  let fixture: TestDeployment;
  let browser: Browser;
  let page: Page;
  const open = (hash: string) => page.goto(`http://${store.endpoint}/console/#/${hash}`);
  const nodeRow = (name: string) => page.getByRole('row').filter({ has: page.getByText(name, { exact: true }) });
  const dialogButton = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true });
  const listOverrides = async () =>
    (await fixture.ctl('get --prefix --keys-only /_roster/overrides/')).stdout.match(/\S+/g) ?? [];

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    fixture = new TestDeployment(store.endpoint);
    await fixture.startAgent('app-1', [
      { name: 'web', port: 81 },
      { name: 'web', port: 82 },
    ]);
    await fixture.startAgent('app-10', [
      { name: 'web', port: 83 },
      { name: 'api', port: 84 },
    ]);
    await fixture.waitForOutput('service list', /web +3\/3/);
    ({ page } = await openTab(browser, `http://${store.endpoint}/console/#/nodes`));
    await page.getByLabel('Display name (shown next to your changes)').fill('Ana');
    await page.getByRole('button', { name: 'Save name' }).click();
  });
  afterAll(async () => {
    await browser?.close();
    await fixture?.close();
    await store?.stop();
  });

  it('lists only the services of the chosen node, and forgets that choice on leaving', async () => {
    const list = page.getByRole('region', { name: 'Services', exact: true });
    await nodeRow('app-1').getByRole('link', { name: '2 instances' }).click();
    await page.getByRole('heading', { name: 'web', exact: true }).waitFor();
    expect(await list.getByRole('listitem').getByRole('link').allTextContents()).toEqual(['web']);
    await open('services');
    await list.getByRole('link', { name: 'api' }).waitFor();
  });

  it('names an instance by its ID if its node has several', async () => {
    await open('services/web');
    await page.getByRole('row', { name: 'app-1:web:82' }).getByRole('button', { name: 'Drain…' }).click();
    await page.getByRole('dialog', { name: 'Stop traffic to web on app-1:web:82?' }).waitFor();
    await dialogButton('Cancel').click();
  });

  it('writes nothing if the drain would now cause an outage that the user has not seen', async () => {
    await open('nodes');
    await nodeRow('app-1').getByRole('button', { name: 'Drain…' }).click();
    await page.getByText('This stops new traffic to 2 instances: web.').waitFor();
    await fixture.prepare('service drain web --node app-10');
    await dialogButton('Drain').click();
    await page.getByText('The instances have changed since you opened this dialog').waitFor();
    await page.getByText('No healthy instance of web will remain in use.').waitFor();
    expect(await dialogButton('Drain').isDisabled()).toBe(true);
    expect(await listOverrides()).toHaveLength(1);
    await page.getByLabel('Reason').fill('kernel upgrade');
    await page.getByLabel('Type app-1 to confirm').fill('app-1');
    await dialogButton('Drain').click();
    await nodeRow('app-1').getByText('Drained', { exact: true }).waitFor();
    await fixture.waitForOutput('service list', /web +0\/3/);
  });

  it("shows a node's drain as one entry, without an undo", async () => {
    await open('overview');
    const entries = page
      .getByRole('complementary', { name: 'Recent activity' })
      .getByRole('listitem')
      .filter({ hasText: 'kernel upgrade' });
    await entries.getByRole('link', { name: 'Drained node app-1' }).waitFor();
    expect([await entries.count(), await entries.getByRole('button').count()]).toEqual([1, 0]);
  });

  it('rejects the resume of one instance of a drained node', async () => {
    await open('services/web');
    await page.getByRole('row', { name: 'app-1:web:82' }).getByRole('button', { name: 'Resume…' }).click();
    await page.getByRole('alert').getByText('The instances on app-1 stay drained until you resume it.').waitFor();
    expect(await dialogButton('Resume').isDisabled()).toBe(true);
    await dialogButton('Cancel').click();
  });

  it('resumes a node, and leaves a separate drain in place', async () => {
    await fixture.prepare('service drain web app-1:web:81');
    await open('nodes');
    await nodeRow('app-1').getByRole('button', { name: 'Resume…' }).click();
    await page.getByText('A separate drain or maintenance still covers 1 instance: web.').waitFor();
    await dialogButton('Resume').click();
    await nodeRow('app-1').getByText('Alive').waitFor();
    expect(await listOverrides()).toEqual([
      '/_roster/overrides/web/app-10:web:83',
      '/_roster/overrides/web/app-1:web:81',
    ]);
  });
});
