/**
 * Tests how the console shows rollouts, agent problems and the last healthy instance. Each test builds on the previous
 * one.
 */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { SUBSCRIBERS_PREFIX } from '../../model/releases/prefixes.ts';
import type { RolloutVersion } from '../../model/rollouts/change.ts';
import {
  formatGroupPrefix,
  formatRecord,
  type RolloutMember,
  SECTIONS,
  type Section,
} from '../../model/rollouts/records.ts';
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
const API = { prefix: '/config/api/', group: 'api' };
const SHARED = '/config/shared/';

const buildApiKeys = (
  section: Section,
  name: string,
  record: Parameters<typeof formatRecord>[0],
  prefix = API.prefix,
): Keys => ({
  [formatGroupPrefix({ ...API, prefix }) + SECTIONS[section] + name]: formatRecord(record),
});

/** The member record and the report of an instance that has read `change`. */
function buildApiInstance(
  instance: string,
  { stamps, releases }: RolloutVersion,
  fields: Partial<RolloutMember> = {},
  unconfirmed = false,
): Keys {
  const release = releases[API.prefix]!;
  const member = {
    ...API,
    instance,
    state: 'current',
    availability: 'serving',
    stamps,
    release,
    runs: release,
    ...fields,
  } as const;
  const report = { runs: member.runs, labels: {}, process: instance, node: instance, unconfirmed };
  return {
    ...buildApiKeys('members', instance, member),
    [SUBSCRIBERS_PREFIX + API.prefix + instance]: JSON.stringify(report),
  };
}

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
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const confirm = async (name: string) => {
    await page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  };
  const waitForRow = (name: string) =>
    page.getByRole('region', { name: 'Instances', exact: true }).getByRole('row', { name }).waitFor();
  const waitForActions = (...names: string[]) =>
    expect.poll(() => page.getByRole('region', { name: 'Rollouts' }).locator('.btn').allTextContents()).toEqual(names);
  const readChange = async (prefix: string, release: number): Promise<RolloutVersion> => {
    const { kvs } = await client.range({ key: `${prefix}pool` });
    return { ...buildChange({ ...API, prefix }, kvs[0]!.mod_revision), releases: { [prefix]: release } };
  };
  const publish = async (prefix: string, release: number): Promise<RolloutVersion> => {
    await client.put(`${prefix}pool`, `pool ${release}`);
    expect(await ctl('config', 'publish', prefix, '-m', `change ${release}`)).toMatchObject({ code: 0 });
    return readChange(prefix, release);
  };
  const readControl = async (name: string) =>
    (await ctl('get', `/_roster/releases/${API.prefix}${name}`, '--print-value-only')).stdout.trim();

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
      ...buildMemberKeys(WEB, 'web-1', { state: 'current', stamps: values.stamps }),
      ...buildMemberKeys(WEB, 'web-2', { state: 'restarting' }),
      ...buildMemberKeys(WEB, 'web-3', { state: 'waiting' }),
      ...buildTurnKeys(WEB, 'web-2', values, true),
    });
    await waitForRolloutText('Rolling out web: 1 of 3 instances updated');
    await waitForRow('web-2 Updating Restarting');
    await waitForTitle('Release 1 is stable, running on 1/3 instances.');
    await page.getByRole('button', { name: WEB.prefix }).click();
    expect(await page.locator('.prefixes a').allTextContents()).toEqual([WEB.prefix]);
    await page.keyboard.press('Escape');
  });

  it('links from the overview to a halted rollout, with its cause', async () => {
    await page.goto(url('overview'));
    await waitForTitle('Cluster healthy');
    await put({
      ...buildMemberKeys(WEB, 'web-2', { state: 'halted' }),
      ...buildHaltKeys(WEB, 'web-2', await change(WEB, 'none'), 'exited with <b>status 1</b>'),
    });
    await waitForTitle('The rollout of web is halted.');
    await page.getByText('web-2 exited with <b>status 1</b>.').waitFor();
    await page.getByRole('link', { name: `View ${WEB.prefix}` }).click();
    await waitForRolloutText('web-2 exited with <b>status 1</b>.');
    await waitForActions('Resume…');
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

  it('counts the same instances as config status, and lists those that are not updated', async () => {
    const first = await publish(API.prefix, 1);
    await put({
      ...buildApiInstance('api-1', first),
      // A copy under another prefix refers to that prefix's release.
      ...buildApiKeys(
        'readers',
        'api-1',
        { ...API, instance: 'api-1', state: 'current', availability: 'serving', stamps: {}, release: 7 },
        SHARED,
      ),
      ...buildApiInstance('api-2', first, {}, true),
      ...buildApiInstance('api-3', first, { stamps: { [API.prefix]: [1, 1] } }),
    });
    await page.goto(url(`releases/${API.prefix}`));
    await waitForRow('api-2 Unconfirmed Reload sent, not confirmed');
    await waitForRow('api-3 Waiting Has not applied the current values');
    await waitForTitle('Release 1 is stable, running on 1/3 instances.');
    expect((await ctl('config', 'status', API.prefix)).stdout).toContain('running on 1 of 3 instances');
    await page.getByRole('region', { name: 'Instances by release' }).getByText('1 of 3').waitFor();

    const many = Array.from({ length: 12 }, (_, i) => buildApiInstance(`more-${i}`, first, { state: 'waiting' }));
    await Promise.all(many.map(put));
    const rows = page.getByRole('region', { name: 'Instances', exact: true }).locator('tbody tr');
    await button('Show all instances (15)').waitFor();
    expect(await rows.count()).toBe(10);
    await button('Show all instances (15)').click();
    await waitForRow('api-1 Updated');
    await Promise.all(many.flatMap(Object.keys).map((key) => client.delete(key)));
  });

  it('pauses and resumes a rollout, and does not blame the instance that a pause holds back', async () => {
    const [previous, change] = [await readChange(API.prefix, 1), await publish(API.prefix, 2)];
    await put(buildApiInstance('api-1', change, { state: 'waiting', runs: 1 }));
    await button('Pause…').click();
    await confirm('Pause');
    await waitForRolloutText('Rollouts are paused');
    await waitForActions('Resume…');
    const pause = { prefix: API.prefix, by: 'ann' };
    await put(
      buildApiKeys('halts', 'track', {
        id: 'pause',
        instance: 'api-1',
        change,
        previous,
        reason: 'is held back',
        pause,
      }),
    );
    await waitForRolloutText('The rollout of api is paused');
    await waitForRolloutText(`ann paused ${API.prefix}.`);
    await waitForActions('Roll back to release 1…', 'Resume…');
    expect(await page.getByText(/is held back|Failed/).count()).toBe(0);
    await button('Resume…').click();
    await confirm('Resume');
    await waitForActions('Pause…');
    expect(await readControl('pause')).toBe('');
  });

  it('names the instances that block a rollout, and overrides it after a warning', async () => {
    const change = await readChange(API.prefix, 2);
    const shortage = { required: 3, serving: 1, unavailable: [{ instance: 'api-2', cause: 'drained' }] } as const;
    await put({
      ...buildApiInstance('api-1', change, { state: 'waiting', runs: 1, shortage }),
      ...buildApiKeys('blocked', 'api-1', { id: 'blocked', instance: 'api-1', change }),
    });
    await page.goto(url('overview'));
    await waitForTitle('The rollout of api is blocked.');
    await page.getByRole('link', { name: `View ${API.prefix}` }).click();
    await waitForRolloutText('Waiting for api-2 (drained) and 1 more instance to join or return.');
    await button('Override…').click();
    await page.getByRole('dialog').getByText('This can cause an outage').waitFor();
    await confirm('Restart anyway');
    expect(JSON.parse(await readControl('resume'))).toMatchObject({ waivers: [{ group: 'api', change }] });
  });

  it('records a failed release when replacing it, and rolls back to the last good one', async () => {
    const halt = async (previous: RolloutVersion, change: RolloutVersion) =>
      put({
        ...buildApiInstance('api-1', change, { state: 'halted', runs: 1 }),
        ...buildApiKeys('halts', 'track', {
          id: `halt-${change.revision}`,
          instance: 'api-1',
          change,
          previous,
          reason: 'exited',
          log: 'roster exec on host-1',
        }),
      });
    const second = await readChange(API.prefix, 2);
    await halt({ ...buildChange(API, 1), releases: { [API.prefix]: 1 } }, second);
    await waitForRolloutText(`To undo the change, roll back release 2 of ${API.prefix}.`);
    await waitForRolloutText('The output is in the log of roster exec on host-1.');
    await page.getByRole('row', { name: 'change 2 (stable) Failed' }).waitFor();

    await page.goto(url(`keys/${API.prefix}pool`));
    await page.locator('.cm-content').first().click();
    await page.keyboard.type('0');
    await page.getByLabel('Reason').fill('change 3');
    await button('Publish').click();
    await expect.poll(() => readControl('failed')).toBe('{"2":"failed"}');

    await halt(second, await readChange(API.prefix, 3));
    await page.goto(url(`releases/${API.prefix}`));
    await waitForActions('Roll back to release 1…', 'Resume…');
    await page.getByRole('region', { name: 'Rollouts' }).getByRole('button').first().click();
    await confirm('Roll back');
    await waitForTitle(/^Release 4 is stable/);
    await page.getByRole('row', { name: 'change 3 Failed' }).waitFor();
    expect(await readControl('failed')).toBe('{"2":"failed","3":"failed"}');
  });

  it('links to the shared prefix that has caused a halt or is paused', async () => {
    const [previous, change] = [await publish(SHARED, 1), await publish(SHARED, 2)];
    const halt = { id: 'shared', instance: 'api-1', change, previous, reason: 'exited' };
    await put(buildApiKeys('halts', 'track', { ...halt, pause: { prefix: SHARED, by: 'bob' } }));
    await waitForActions(`Roll back in ${SHARED}`, `Resume in ${SHARED}`);
    const { header } = await client.put(...Object.entries(buildApiKeys('halts', 'track', halt))[0]!);
    await waitForActions(`Roll back in ${SHARED}`, 'Resume…');
    const copy = {
      ...API,
      ...halt,
      state: 'halted',
      availability: 'serving',
      stamps: change.stamps,
      halt: { ...halt, revision: header!.revision },
    } as const;
    await put(buildApiKeys('readers', 'api-1', copy, SHARED));
    await page.getByRole('link', { name: `Roll back in ${SHARED}` }).click();
    await waitForRolloutText(`To undo the change, roll back release 2 of ${SHARED}.`);
    await waitForActions('Roll back to release 1…', `Resume in ${API.prefix}`);
    expect(await ctl('config', 'resume', API.prefix)).toMatchObject({ code: 0 });
  });

  it('reports a crash loop until its values are replaced', async () => {
    const change = await readChange(API.prefix, 4);
    await put(
      buildApiKeys('crashes', 'api-2', {
        id: 'crash',
        instance: 'api-2',
        change,
        reason: 'exited',
        isRepeat: true,
        atMs: 1,
      }),
    );
    await page.goto(url('overview'));
    await waitForTitle('api-2 keeps crashing.');
    await page.getByRole('link', { name: `View ${API.prefix}` }).click();
    await waitForRow('api-2 Failed Keeps crashing: exited');
    await waitForActions('Roll back to release 1…');
    await publish(API.prefix, 5);
    await waitForActions();
    await page.goto(url('overview'));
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

  it('drains the last serving instance only after the service name is typed', async () => {
    await put({ ...buildInstanceKeys('shop', 'app-1'), ...buildInstanceKeys('shop', 'app-2', { ip: '10.0.0.2' }) });
    await page.goto(url('services/shop'));
    const dialog = page.getByRole('dialog');
    const warning = dialog.getByText('No healthy instance of shop will remain in use.');
    await page.getByRole('row', { name: 'app-1' }).getByRole('button', { name: 'Drain…' }).click();
    const confirm = dialog.getByRole('button', { name: 'Drain', exact: true });
    await expect.poll(() => confirm.isEnabled()).toBe(true);
    expect(await warning.count()).toBe(0);
    await client.put('/_roster/overrides/shop/app-2:shop:80', '{"state":"draining"}');
    await confirm.click();
    await warning.waitFor();
    expect(await confirm.isDisabled()).toBe(true);
    await dialog.getByLabel('Type shop to confirm').fill('shop');
    await confirm.click();
    await page.getByRole('row', { name: 'app-1' }).getByRole('button', { name: 'Resume' }).waitFor();
    expect(tab.errors).toEqual([]);
  });

  it('shows that a node is drained', async () => {
    await client.put('/_roster/overrides/node:app-1', '{"state":"draining"}');
    await page.goto(url('nodes'));
    await page.getByRole('row', { name: /app-1 .*Drained.*until you resume the node/ }).waitFor();
  });

  it('leads to a canary that failing requests have halted, counts only the canaries, and warns before a resume', async () => {
    const prefix = '/config/zoo/';
    const zoo = { prefix, group: 'zoo' };
    const previous = await publish(prefix, 1);
    const report = async (instance: string, fields: Partial<RolloutMember>) => {
      const member = {
        ...zoo,
        instance,
        state: 'current',
        availability: 'serving',
        stamps: previous.stamps,
        release: 1,
        runs: 1,
        ...fields,
      } as const;
      await put({
        [formatGroupPrefix(zoo) + SECTIONS.members + instance]: formatRecord(member),
        [SUBSCRIBERS_PREFIX + prefix + instance]: JSON.stringify({
          runs: 1,
          labels: {},
          process: instance,
          node: instance,
        }),
      });
    };
    for (const instance of ['zoo-1', 'zoo-2', 'zoo-3']) await report(instance, {});
    expect(await ctl('config', 'publish', prefix, 'pool=0', '--canary', 'instance=zoo-1', '-m', 'bad')).toMatchObject({
      code: 0,
    });
    await report('zoo-1', { state: 'halted', release: 2 });
    const change = { ...previous, track: 'track-canary', releases: { [prefix]: 2 } };
    const halt = { id: 'halt-zoo', instance: 'zoo-1', change, previous, reason: 'fails requests', isFinding: true };
    await put({ [`${formatGroupPrefix(zoo)}${SECTIONS.halts}${change.track}`]: formatRecord(halt) });

    await page.goto(url(`keys/${prefix}pool`));
    await page.getByRole('region', { name: 'Latest change' }).getByText('The rollout of zoo is halted').waitFor();
    await page.getByRole('link', { name: 'View canary' }).click();
    await waitForRolloutText('0 of 1 instances updated');
    await page.getByRole('button', { name: prefix }).click();
    await page.getByRole('link', { name: `${prefix} Needs attention` }).waitFor();
    await page.keyboard.press('Escape');
    await button('Promote…').click();
    await page.getByRole('dialog').getByText('The canary has halted: zoo-1 fails requests.').waitFor();
    expect(await button('Promote').isDisabled()).toBe(true);
    await button('Cancel').click();
    await button('Resume…').click();
    await page.getByRole('dialog').getByText('Failing requests then no longer halt this change').waitFor();
    await confirm('Resume');
    await page.getByRole('heading', { name: 'The rollout of zoo is halted' }).waitFor({ state: 'detached' });
    await put(buildInstanceKeys('zoo', 'zoo-1', { state: 'failing' }));
    await page.getByRole('region', { name: 'Status' }).getByRole('link', { name: 'zoo is down.' }).waitFor();
  });
});
