import { setTimeout as delay } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findPeer } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { type RunningCluster, startCluster } from '../support/roster.ts';
import { openTab, startChromium, type Tab } from './chromium.ts';
import { type FleetFixture, LISTEN_KEY, startFleet } from './fleet-fixture.ts';

/** Tests the overview headline while real services, files and members fail. */

const [chromium, nginx, haproxy] = [findPeer('chromium'), findPeer('nginx'), findPeer('haproxy')];

describe.skipIf(chromium === undefined || nginx === undefined || haproxy === undefined)('the overview', () => {
  let cluster: RunningCluster;
  let fleet: FleetFixture;
  let browser: Browser;
  let tab: Tab;
  let page: Page;
  const heading = () => page.getByRole('heading', { level: 1 });
  const setListenPort = async (port: number, author: string) => {
    const url = `http://${cluster.endpoints[0]}/kv/${encodeURIComponent(LISTEN_KEY)}`;
    const request = { method: 'PUT', body: JSON.stringify({ port }), headers: { 'x-roster-author': author } };
    // A cluster on a busy disk may briefly have no leader.
    while (!(await fetch(url, request)).ok) await delay(100);
  };

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([startCluster(3), startChromium(chromium!)]);
    fleet = await startFleet(cluster, { nginx: nginx!, haproxy: haproxy! });
    await setListenPort(fleet.port, 'mira@laptop');
    tab = await openTab(browser, `http://${cluster.endpoints[0]}/console/#/overview`);
    page = tab.page;
  });
  afterAll(async () => {
    await browser?.close();
    await fleet?.stop();
    await cluster?.stop();
  });

  it('reports all services healthy and draws a connector for each service and file', async () => {
    await expect.poll(() => fleet.fetchBody()).toBe('web');
    await heading().getByText('All services healthy').waitFor();
    await page.getByRole('region', { name: 'Services' }).getByRole('link', { name: 'web', exact: true }).waitFor();
    for (const file of ['upstreams.conf', 'backends.cfg']) await page.getByRole('link', { name: file }).waitFor();
  });

  it('shows which service is down, why, and the change that preceded it', async () => {
    await setListenPort(await freePort(), 'tomas@laptop');
    await heading()
      .getByText(/^web has been down/)
      .waitFor();
    await expect.poll(() => heading().textContent()).toMatch(/since .*, \d+ seconds? after tomas changed its port\.$/);
    await page.getByText(`Connection refused on port ${fleet.port}.`, { exact: true }).waitFor();
  });

  it('shows which file fails to update as a result', async () => {
    await page.getByRole('link', { name: /^backends.cfg on web-1 has been failing to update since/ }).waitFor();
    await page.getByText('Update failed', { exact: true }).waitFor();
  });

  it('undoes the change and reports all services healthy again', async () => {
    await page.getByRole('button', { name: 'Undo tomas’s change…' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Undo', exact: true }).click();
    await heading().getByText('All services healthy').waitFor();
    await expect.poll(() => fleet.fetchBody()).toBe('web');
    expect(tab.errors).toEqual([]);
  });

  it('reports a host that another member has rejected', async () => {
    const body = JSON.stringify({ name: 'stray', hash: Buffer.alloc(32, 1).toString('base64') });
    const response = await fetch(`http://${cluster.endpoints[1]}/v3/credentials/host/enroll`, { method: 'POST', body });
    expect(response.ok).toBe(false);
    await heading().getByText('stray cannot enroll').waitFor();
  });

  it('reports loss of quorum when two of three members are down', async () => {
    await Promise.all(cluster.members.slice(1).map((member) => member.kill()));
    await heading()
      .getByText(/^Cluster has (lost|had no) quorum$/)
      .waitFor();
    await expect.poll(() => heading().textContent()).toMatch(/only 1 of 3 members is reachable\.$/);
    // A freshly loaded page can still show this member's local data.
    await page.reload();
    await heading()
      .getByText(/^Cluster has (lost|had no) quorum$/)
      .waitFor();
    await page.getByRole('region', { name: 'Services' }).getByRole('link', { name: 'web', exact: true }).waitFor();
    await page.getByRole('region', { name: 'Services' }).getByRole('link', { name: 'web', exact: true }).click();
    await page.getByText(/^The cluster has no quorum\. This page shows the state as of /).waitFor();
    await page.getByRole('region', { name: 'web', exact: true }).getByText('Health is unknown.').waitFor();
  });
});
