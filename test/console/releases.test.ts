import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { connect, type RosterClient } from '../../client/app/roster-client.ts';
import { runConfd } from '../../confd/cli/cli.ts';
import { RELEASES_PREFIX } from '../../model/releases/prefixes.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { createTempDirFactory } from '../ctl/temp-dirs.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';

/**
 * End-to-end tests that publish releases and run canaries in a browser while applications watch the configuration. Each
 * test builds on the previous one.
 */

const chromiumPath = findPeer('chromium');
const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const PREFIX = '/config/web/';

describe.skipIf(chromiumPath === undefined)('the Releases screen', () => {
  let store: EmbeddedStore;
  let browser: Browser;
  let client: RosterClient;
  let tab: Tab;
  let page: Page;
  const createDirectory = createTempDirFactory();
  /** Returns each instance's current `pool` value, keyed by instance name. */
  const pools = new Map<string, () => number>();
  const url = (hash: string) => `http://${store.endpoint}/console/#/${hash}`;
  const open = (hash: string) => page.goto(url(hash));
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const dialog = () => page.getByRole('dialog');
  const waitForTitle = (text: string | RegExp) => page.getByRole('heading', { level: 1, name: text }).waitFor();
  const saveAs = (release: number) => page.getByLabel(/^Save to /).filter({ hasText: `Release ${release} for all` });
  const readPools = () => [...pools.values()].map((read) => read());
  const editPool = async (value: string, reason: string, prefix = PREFIX) => {
    await open(`keys/${prefix}pool`);
    await page.locator('.cm-content').first().click();
    await page.keyboard.press('ControlOrMeta+A');
    await page.keyboard.type(value);
    await page.getByLabel('Reason').fill(reason);
  };

  beforeAll(async () => {
    [store, browser] = await Promise.all([startEmbedded(), startChromium(chromiumPath!)]);
    client = connect(store.endpoint);
    await client.put(`${PREFIX}pool`, '10');
    await client.put(`${PREFIX}port`, '8080');
    const schema = z.object({ pool: z.coerce.number().max(40), port: z.string() });
    for (const instance of ['web-1', 'web-2', 'web-3']) {
      const config = await client.config([PREFIX], { schema, instance });
      pools.set(instance, () => config.value.pool);
    }
    tab = await openTab(browser, url('releases'), { viewport: { width: 1440, height: 900 } });
    page = tab.page;
    await page.getByLabel('Display name').fill('ann');
    await page.keyboard.press('Enter');
  });
  beforeEach(() => void tab.errors.splice(0));
  afterAll(async () => {
    client?.close();
    await browser?.close();
    await store?.stop();
  });

  it('publishes the first release and shows how many instances run it', async () => {
    await waitForTitle('No releases yet');
    await button('Publish first release…').click();
    await page.getByLabel('Prefix').fill('/config/none');
    await page.getByLabel('Reason').fill('First release');
    await dialog().getByRole('button', { name: 'Publish', exact: true }).click();
    await dialog().getByText('There are no keys under /config/none/.').waitFor();
    await page.getByLabel('Prefix').fill('/config/web');
    await dialog().getByRole('button', { name: 'Publish', exact: true }).click();
    await waitForTitle('Release 1 is stable, running on 3/3 instances.');
    await page.getByRole('row', { name: /1 First release \(stable\) ann/ }).waitFor();
  });

  it('publishes a release with a reason when a key is saved, and all instances receive it', async () => {
    await editPool('20', '');
    await button('Publish').click();
    // Nothing is published without a reason.
    expect(await client.get(`${PREFIX}pool`)).toBe('10');
    await page.getByLabel('Reason').fill('More load');
    await button('Publish').click();
    await expect.poll(readPools).toEqual([20, 20, 20]);
    await open('releases');
    await waitForTitle('Release 2 is stable, running on 3/3 instances.');
    const history = await rosterctl(['--endpoints', store.endpoint, 'history', PREFIX]);
    expect(history.stdout).toMatch(/\* 2 .* ann \(unverified\) +all +More load/);
  });

  it('runs a canary on one instance and then promotes it', async () => {
    await editPool('30', 'For the sale');
    await saveAs(3).selectOption('instance=web-2');
    await button('Publish').click();
    await waitForTitle(/^Release 3 has been in canary since .*, running on 1\/1 canary instances\.$/);
    expect(readPools()).toEqual([20, 30, 20]);
    expect(await client.get(`${PREFIX}pool`)).toBe('20');
    await client.put(`${PREFIX}pool`, '25');
    await button('Promote…').click();
    await dialog().getByText('pool', { exact: true }).waitFor();
    await dialog().getByLabel('Also overwrite drifted keys: pool').check();
    await dialog().getByRole('button', { name: 'Promote', exact: true }).click();
    await waitForTitle('Release 3 is stable, running on 3/3 instances.');
    expect(readPools()).toEqual([30, 30, 30]);
  });

  it('shows which instance rejected a release and why, and aborts the canary', async () => {
    await editPool('50', 'Even more');
    await saveAs(4).selectOption('instance=web-3');
    await button('Publish').click();
    await waitForTitle(/^web-3 rejected release 4, in canary since/);
    await page
      .getByRole('region', { name: 'Instances by release' })
      .getByText(/pool.*40/)
      .waitFor();
    await open(`keys/${PREFIX}port`);
    await page.locator('.cm-content').first().click();
    await page.keyboard.type('1');
    await page.getByText('Canary in progress for release 4. Promote or abort it first.').waitFor();
    expect(await button('Publish').isDisabled()).toBe(true);
    await button('Discard').click();
    await open('releases');
    await button('Promote…').click();
    await dialog().getByLabel('Promote although web-3 rejected this release').waitFor();
    await button('Cancel').click();
    await button('Abort canary…').click();
    await dialog().getByText('The canaries will return to release 3,').waitFor();
    await dialog().getByRole('button', { name: 'Abort canary', exact: true }).click();
    await waitForTitle('Release 3 is stable, running on 3/3 instances.');
    expect(readPools()).toEqual([30, 30, 30]);
  });

  it('shows the schema rule that rejects a value, for both a release and a canary', async () => {
    await client.put(`/_roster/schemas/${PREFIX}`, '{"properties": {"pool": {"type": "integer"}}}');
    for (const [value, canary] of [
      ['many', undefined],
      ['lots', 'instance=web-2'],
    ]) {
      await editPool(value!, 'A mistake');
      if (canary !== undefined) await saveAs(5).selectOption(canary);
      await button('Publish').click();
      await page.getByText('/config/web/pool: expected an integer (schema of /config/web/)').waitFor();
      await button('Discard').click();
      await open('releases');
      await waitForTitle('Release 3 is stable, running on 3/3 instances.');
    }
    await client.delete(`/_roster/schemas/${PREFIX}`);
  });

  it('rolls back using only the keyboard, overwriting drift', async () => {
    await client.put(`${PREFIX}pool`, '35');
    await page.getByText('Drift detected in pool.').waitFor();
    await page.getByRole('link', { name: 'For the sale' }).focus();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await page.getByRole('region', { name: 'Release 1' }).waitFor();
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await dialog().getByText('Also overwrite drifted keys: pool').waitFor();
    await page.keyboard.press('Tab');
    await page.getByRole('checkbox').focus();
    await page.keyboard.press('Space');
    await page.getByLabel('Reason').focus();
    await page.keyboard.type('Too much');
    await page.keyboard.press('Enter');
    await waitForTitle('Release 5 is stable, running on 3/3 instances.');
    await page.getByRole('row', { name: /5 Too much \(rollback to release 1, stable\)/ }).waitFor();
    expect(readPools()).toEqual([10, 10, 10]);
  });

  it('publishes drifted values as a release', async () => {
    await client.put(`${PREFIX}pool`, '12');
    await button('Publish current values…').click();
    await page.getByLabel('Reason').fill('By hand');
    await dialog().getByRole('button', { name: 'Publish', exact: true }).click();
    await waitForTitle('Release 6 is stable, running on 3/3 instances.');
  });

  it('compares any two releases specified in the URL', async () => {
    await open(`releases/${PREFIX}?release=3&against=1`);
    const pane = page.getByRole('region', { name: 'Release 3' });
    await pane.getByRole('heading', { name: /Release 3 compared with .* 1 of 2 keys changed/ }).waitFor();
    expect(await pane.locator('ins').allTextContents()).toEqual(['30']);
    expect(await pane.locator('del').allTextContents()).toEqual(['10']);
  });

  it('renders in Chinese, fits a phone screen, and has no accessibility violations', async () => {
    expect(tab.errors).toEqual([]);
    const phone = await openTab(browser, url('releases'), { viewport: { width: 390, height: 844 }, locale: 'zh-CN' });
    await phone.page.getByRole('heading', { level: 1, name: '版本 6 已全量发布，3/3 个实例正在运行。' }).waitFor();
    await phone.page.getByRole('link', { name: 'By hand' }).waitFor();
    for (const target of [phone.page, page]) {
      await target.evaluate(axeSource);
      const violations = await target.evaluate(async () => {
        const { violations: all } = await (globalThis as unknown as Dom).axe.run();
        return all.map(({ id, nodes }) => [id, nodes.map(({ html }) => html)]);
      });
      expect(violations).toEqual([]);
    }
    const scrollWidth = await phone.page.evaluate(
      () => (globalThis as unknown as Dom).document.documentElement.scrollWidth,
    );
    expect(scrollWidth).toBeLessThanOrEqual(390);
    await phone.page.context().close();
  });

  it('promotes a canary created by apply, and apply keeps ownership of its keys', async () => {
    const apply = async (files: Record<string, string>, ...extraArgs: string[]) => {
      const args = ['--prefix', PREFIX, '--prune', '-m', 'From git', ...extraArgs];
      return rosterctl(['--endpoints', store.endpoint, 'apply', await createDirectory(files), ...args]);
    };
    const baseValues = { pool: '12', port: '8080' };
    await apply({ ...baseValues, mode: 'fast' }, '--canary', 'instance=web-2');
    await open(`releases/${PREFIX}`);
    await waitForTitle(/^Release 7 has been in canary/);
    await button('Abort canary…').click();
    await dialog().getByRole('button', { name: 'Abort canary', exact: true }).click();
    await waitForTitle('Release 6 is stable, running on 3/3 instances.');
    // The release was never promoted, so its keys still count as written by `apply`.
    await button('Roll back to release 7…').click();
    await dialog().getByRole('button', { name: 'Roll back', exact: true }).click();
    await expect.poll(() => client.get(`${PREFIX}mode`)).toBe('fast');

    await apply({ ...baseValues, zone: 'a' }, '--canary', 'instance=web-2');
    await button('Promote…').click();
    await dialog().getByRole('button', { name: 'Promote', exact: true }).click();
    await waitForTitle('Release 9 is stable, running on 3/3 instances.');
    expect([await client.get(`${PREFIX}mode`), await client.get(`${PREFIX}zone`)]).toEqual([undefined, 'a']);
    expect(await apply(baseValues)).toMatchObject({ code: 0 });
    expect(await client.get(`${PREFIX}zone`)).toBe(undefined);
  });

  it('offers a renderer as a canary, and makes abort the primary action once it rejects the release', async () => {
    const confdir = await createDirectory({
      'templates/pool': `{{getv "${PREFIX}pool"}}`,
      'conf.d/pool.toml': `[template]\nsrc = "pool"\ndest = "${await createDirectory({})}/pool"\nkeys = ["${PREFIX}"]\ncheck_cmd = "grep -q 12 {{.src}}"`,
    });
    const stop = new AbortController();
    const flags = ['--watch', '--confdir', confdir, '--publish', 'state', '--node-name', 'lb-1'];
    const rendering = runConfd(flags, stop.signal, { environment: {}, client: client.etcd });
    try {
      await waitForTitle('Release 10 is stable, running on 4/4 instances.');
      await editPool('13', 'Fails the check');
      await saveAs(11).selectOption('instance=lb-1');
      await button('Publish').click();
      await waitForTitle(/^lb-1 rejected release 11, in canary since/);
      expect(await page.locator('.lede .btn.main').allTextContents()).toEqual(['Abort canary…']);
      await button('Abort canary…').click();
      await dialog().getByRole('button', { name: 'Abort canary', exact: true }).click();
      await waitForTitle('Release 10 is stable, running on 4/4 instances.');
    } finally {
      stop.abort();
      await rendering;
    }
  });

  it.each([
    ['damaged', 12, (key: string) => client.put(key, 'junk')],
    ['deleted', 13, (key: string) => client.delete(key)],
  ])('reports a %s configuration record and repairs it with the next release', async (_name, next, damage) => {
    // With no prefix in the URL, the screen must discover the configuration itself.
    await open('releases');
    await damage(`/_roster/config/${PREFIX}`);
    const notice = page.getByText('The release records are damaged');
    await notice.waitFor();
    await button('Publish current values…').click();
    await page.getByLabel('Reason').fill('Repair');
    await dialog().getByRole('button', { name: 'Publish', exact: true }).click();
    await waitForTitle(`Release ${next} is stable, running on 3/3 instances.`);
    expect(await notice.count()).toBe(0);
    expect(await client.get(`/_roster/releases/${PREFIX}1`)).toContain('First release');
  });

  it('records console as the author of a release published without a display name', async () => {
    await page.keyboard.press('?');
    await dialog().getByLabel('Display name').fill('');
    await page.keyboard.press('Tab');
    await page.keyboard.press('Escape');
    await editPool('14', 'No name');
    await button('Publish').click();
    await expect.poll(readPools).toEqual([14, 14, 14]);
    expect(JSON.parse((await client.get(`/_roster/releases/${PREFIX}14`))!)).toMatchObject({ by: 'console' });
  });

  it('lists a pause in recent activity as a pause, not as a release', async () => {
    expect(await rosterctl(['--endpoints', store.endpoint, 'config', 'pause', PREFIX])).toMatchObject({ code: 0 });
    await open('');
    await page.getByRole('link', { name: `Paused the rollouts of ${PREFIX}` }).click();
    await waitForTitle(/^Release 14 is stable/);
  });

  it('rejects an edit that repeats a failed release, and asks before a rollback to that release', async () => {
    const prefix = '/config/failed/';
    for (const pool of ['1', '2', '3'])
      await rosterctl([
        '--endpoints',
        store.endpoint,
        'config',
        'publish',
        prefix,
        `pool=${pool}`,
        '-m',
        `Pool ${pool}`,
      ]);
    await client.put(`${RELEASES_PREFIX}${prefix}failed`, '{"2":"failed"}');
    const failure = 'Release 2 failed with the same changes to pool.';
    await editPool('2', 'Again', prefix);
    await saveAs(4).waitFor();
    await button('Publish').click();
    await page.getByText(failure).waitFor();
    await page.getByRole('button', { name: /^Discard/ }).click();
    await open(`releases/${prefix}`);
    await page.getByRole('row', { name: 'Pool 2' }).getByRole('link').first().click();
    await button('Roll back to release 2…').click();
    await dialog().getByLabel(failure).check();
    await dialog().getByRole('button', { name: 'Roll back', exact: true }).click();
    await expect.poll(() => client.get(`${prefix}pool`)).toBe('2');
  });
});

/** The browser globals used in `page.evaluate`. The tests are compiled without DOM types. */
interface Dom {
  document: { documentElement: { scrollWidth: number } };
  axe: { run(): Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> };
}
