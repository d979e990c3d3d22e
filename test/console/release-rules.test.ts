import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { listGrants } from '../../model/access/presets.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium } from './chromium.ts';

/**
 * The console applies the same rules as rosterctl for a user with only the publisher preset. Each test builds on the
 * previous one.
 */

const chromiumPath = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';
const PREFIX = '/config/web/';
const SCHEMA = `/_roster/schemas/${PREFIX}`;

describe.skipIf(chromiumPath === undefined)('a user who can publish only one configuration', () => {
  let member: TestMember;
  let browser: Browser;
  let page: Page;
  let token = '';
  const ctl = async (...args: string[]) => {
    const credentials = token === '' ? [] : ['--user', 'root:pass'];
    const result = await rosterctl(['--endpoints', member.endpoint, ...credentials, ...args]);
    expect(result).toMatchObject({ code: 0 });
    return result.stdout;
  };
  const put = (key: string, value: string | object) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    return member.ok('/etcdserverpb.KV/Put', { key, value: Buffer.from(text) }, token === '' ? {} : { token });
  };
  const get = async (name: string) => (await ctl('get', PREFIX + name, '--print-value-only')).trim();
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const dialog = () => page.getByRole('dialog');
  const confirm = (name: string) => dialog().getByRole('button', { name, exact: true }).click();
  const waitForTitle = (name: string | RegExp) => page.getByRole('heading', { level: 1, name }).waitFor();
  const open = (hash: string) => page.goto(`${member.url}/console/#/${hash}`);
  const readCommand = async () => {
    await confirm('Copy as');
    await confirm('rosterctl');
    await dialog().getByRole('button', { name: 'Copied' }).waitFor();
    return page.evaluate('navigator.clipboard.readText()');
  };

  beforeAll(async () => {
    [member, browser] = await Promise.all([TestMember.start(), startChromium(chromiumPath!)]);
    for (const team of ['web', 'pay']) {
      await ctl('config', 'publish', `/config/${team}/`, 'pool=10', 'port=80', '-m', 'First');
      await put(`/_roster/subscribers//config/${team}/${team}-1`, { runs: 1, labels: {}, process: '1', node: 'a' });
    }
    await ctl('role', 'add', 'web');
    for (const { prefix, access } of listGrants('publisher', { prefix: [PREFIX], service: [] }))
      await ctl('role', 'grant-permission', 'web', access, prefix, '--prefix');
    for (const [name, role] of [
      ['root', 'root'],
      ['mira', 'web'],
    ]) {
      await member.ok(`${AUTH}UserAdd`, { name, password: 'pass' });
      await member.ok(`${AUTH}UserGrantRole`, { user: name, role });
    }
    await member.ok(`${AUTH}AuthEnable`);
    token = await member.login('root', 'pass');
    ({ page } = await openTab(browser, `${member.url}/console/#/releases`, {
      viewport: { width: 1440, height: 900 },
      permissions: ['clipboard-read', 'clipboard-write'],
    }));
    await page.getByRole('textbox', { name: 'Username', exact: true }).fill('mira');
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await click('Log in');
  });
  afterAll(async () => {
    await browser?.close();
    await member?.stop();
  });

  it("sees their own releases and instances, and gets a permission error naming another team's key", async () => {
    await waitForTitle('Release 1 is stable, running on 1/1 instances.');
    await page.getByRole('row', { name: /1 First \(stable\) .* \(unverified\)/ }).waitFor();
    expect(await page.locator('main').textContent()).not.toContain('pay');
    await open('releases//config/pay/');
    await page.getByText('Permission denied: cannot read the key /_roster/config//config/pay/').waitFor();
  });

  it('can resume their paused configuration', async () => {
    await open(`releases/${PREFIX}`);
    await ctl('config', 'pause', PREFIX);
    const pause = page.getByText(`root paused ${PREFIX}.`);
    await pause.waitFor();
    await click('Resume…');
    expect(await readCommand()).toMatch(/config resume \/config\/web\/$/);
    await confirm('Resume');
    await pause.waitFor({ state: 'detached' });
  });

  it('is told that unreachable instances are unknown if they cannot read a linked service', async () => {
    const key = `/_roster/subscribers/${PREFIX}web-1`;
    const report = { runs: 1, labels: {}, process: '1', node: 'a' };
    const region = page.getByRole('region', { name: 'Unreachable instances' });
    await open(`releases/${PREFIX}`);
    await put(key, { ...report, service: 'web' });
    await region.getByText(/^Some may not be listed. You do not have permission to read .*\/services\/web\//).waitFor();
    await put(key, report);
    await region.waitFor({ state: 'detached' });
  });

  it.each([
    { status: 403, reason: 'You do not have permission to read' },
    { status: 500, reason: 'Failed to read' },
  ])(
    'is told that unreachable instances are unknown while the nodes load, and after a $status',
    async ({ status, reason }) => {
      const region = page.getByRole('region', { name: 'Unreachable instances' });
      await page.route('**/kv/range', async (route) => {
        if (route.request().postDataJSON().key !== btoa(NODES_PREFIX)) return route.continue();
        await region.getByText('Loading…').waitFor();
        await route.fulfill({ status, json: { error: 'injected' } });
        await page.unroute('**/kv/range');
      });
      await page.reload();
      await region.getByText(`Some may not be listed. ${reason} ${NODES_PREFIX}.`).waitFor();
      await page.reload();
      await waitForTitle(/^Release 1 is stable/);
      await region.waitFor({ state: 'detached' });
    },
  );

  it('saves a key as a canary only if the whole release is valid', async () => {
    await put(SCHEMA, { required: ['host'] });
    await open(`keys/${PREFIX}pool`);
    await page.locator('.cm-content').first().click();
    await page.keyboard.press('ControlOrMeta+A');
    await page.keyboard.type('20');
    await page.getByLabel('Reason').fill('More load');
    await page.getByLabel(/^Save to /).selectOption('instance=web-1');
    await click('Publish');
    await page.getByText(`does not match the schema for ${PREFIX}: missing required property "host"`).waitFor();
    await put(SCHEMA, { required: ['host'], 'x-layers': ['/config/common/'] });
    await click('Publish');
    await page.getByText('Permission denied: cannot read the prefix /config/common/').waitFor();
    await put(`${PREFIX}host`, 'a');
    await page.getByText('The release also includes the drift in host.').waitFor();
    await click('Publish');
    await waitForTitle(/^Release 2 has been in canary/);
  });

  it("sees the canary's effective changes after hotfixes", async () => {
    const pane = page.getByRole('region', { name: 'Release 2' });
    await put(`${PREFIX}pool`, '15');
    await pane.getByText('Drift overrides the canary’s changes to pool.').waitFor();
    await pane.getByText('No differences.').waitFor();
    await put(`${PREFIX}port`, '81');
    await put(`${PREFIX}pool`, '10');
    await expect.poll(() => pane.locator('ins').allTextContents()).toEqual(['20']);
  });

  it('promotes only a valid release and keeps a hotfix', async () => {
    await put(SCHEMA, { required: ['zone'] });
    await click('Promote…');
    await dialog().getByText('The drift in port is kept.').waitFor();
    expect(await readCommand()).toMatch(/config promote \/config\/web\/$/);
    await confirm('Promote');
    await dialog().getByText('missing required property "zone"').waitFor();
    await put(SCHEMA, {});
    await confirm('Promote');
    await waitForTitle(/^Release 2 is stable/);
    expect([await get('pool'), await get('port')]).toEqual(['20', '81']);
  });

  it("aborts a canary and appears in that release's history", async () => {
    await ctl('config', 'publish', PREFIX, 'pool=30', '-m', 'Too much', '--canary', 'instance=web-1');
    await click('Abort canary…');
    expect(await readCommand()).toMatch(/config abort \/config\/web\/$/);
    await confirm('Abort canary');
    await page.getByRole('row', { name: /^3 Too much .* Also written by mira root (?!\(unverified)/ }).waitFor();
    expect(await page.getByRole('row', { name: /^2 More load/ }).textContent()).not.toMatch(/Also|unverified/);
    await click('Roll back to release 3…');
    await dialog().getByText('pool', { exact: true }).waitFor();
    expect(await readCommand()).toMatch(/config publish '?\/config\/web\/@3'?$/);
    await confirm('Cancel');
  });

  it('gets an error instead of a frozen page if a pattern backtracks', async () => {
    await put(`${PREFIX}a.yaml`, `name: ${'a'.repeat(60)}!`);
    const name = { type: 'string', pattern: '^(a+)+$' };
    await put(SCHEMA, { properties: { 'a.yaml': { type: 'object', properties: { name } } } });
    await click('Publish current values…');
    await page.getByLabel('Reason').fill('By hand');
    await confirm('Publish');
    await dialog().getByText('validation timed out').waitFor();
    await confirm('Cancel');
  });

  it('rolls back over 1,000 keys despite a newer schema, and resumes after an interruption', async () => {
    await put(SCHEMA, { required: ['zone'] });
    const buildPuts = (from: number) =>
      Array.from({ length: 100 }, (_, i) => ({
        request_put: { key: `${PREFIX}k${from + i}`, value: Buffer.from('1') },
      }));
    for (let from = 0; from < 1_000; from += 100)
      await member.ok('/etcdserverpb.KV/Txn', { success: buildPuts(from) }, { token });
    await click('Roll back to release 1…');
    await dialog()
      .getByText(/^Warning: .* missing required property "zone"/)
      .waitFor();
    await dialog().getByRole('checkbox').check();
    expect(await readCommand()).toMatch(/config rollback \/config\/web\/ --to 1 --force$/);
    let commits = 0;
    await page.route('**/kv/txn', async (route) => {
      if ('compare' in route.request().postDataJSON() && ++commits === 2) {
        await dialog()
          .getByText(/^Rolling back: 60 of 1,?004 keys/)
          .waitFor();
        // This key is in the second batch.
        await put(`${PREFIX}k160`, '2');
      }
      await route.continue();
    });
    await confirm('Roll back');
    await dialog()
      .getByText(/The configuration changed after 60 of 1,?004 keys were rolled back/)
      .waitFor();
    expect(await dialog().getByRole('checkbox').isChecked()).toBe(false);
    await dialog().getByRole('checkbox').check();
    await confirm('Roll back');
    await waitForTitle(/^Release 4 is stable/);
    // The remaining keys fit in one transaction.
    expect(commits).toBe(3);
    expect(await ctl('get', PREFIX, '--prefix')).toBe(`${PREFIX}pool\n10\n${PREFIX}port\n80\n`);
  });
});
