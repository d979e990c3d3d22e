import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { formatPublishedKey, parsePublishedTemplate } from '../../model/renderer-report.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { rosterMain } from '../support/roster.ts';
import { openTab, startChromium } from './chromium.ts';

/** Tests how the console attributes changes, failures and recoveries when authentication is enabled. */

const chromiumPath = findPeer('chromium');
const AUTH = '/etcdserverpb.Auth/';
const GEO_OVERRIDE = '/_roster/overrides/geo/geo-1';

describe.skipIf(chromiumPath === undefined)('change attribution in the console', () => {
  let member: TestMember;
  let browser: Browser;
  let page: Page;
  let client: Client;
  let directory: string;
  let firstWrite: string;
  let agent: TestProcess;
  let renderer: TestProcess;
  const start = (...args: string[]) =>
    new TestProcess(process.execPath, [rosterMain, ...args, '--endpoints', member.endpoint]);
  const startAgent = () =>
    start(
      'registrator',
      '--no-docker',
      '--files',
      join(directory, 'sd'),
      '--hostname',
      'app-1',
      '--ip',
      '10.0.0.7',
      '--user',
      'fleet:pass',
      '--on-stop=release',
    );
  const open = (hash: string) => page.goto(`${member.url}/console/#/${hash}`);
  const read = async (key: string) => Buffer.from((await client.get(key))?.value ?? '').toString();
  const readReport = async () => parsePublishedTemplate(await read(formatPublishedKey('lb-1', 'lb.toml')));
  const expectRendered = (state: string, output: RegExp) =>
    expect.poll(readReport).toMatchObject({ state, output: expect.stringMatching(output) });
  const activity = (text: string) =>
    page.getByRole('complementary', { name: 'Recent activity' }).getByRole('listitem').filter({ hasText: text });

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-causes-'));
    [browser, member] = await Promise.all([startChromium(chromiumPath!), TestMember.start()]);
    for (const name of ['root', 'fleet']) {
      await member.ok(`${AUTH}UserAdd`, { name, password: 'pass' });
      await member.ok(`${AUTH}UserGrantRole`, { user: name, role: 'root' });
    }
    await member.ok(`${AUTH}AuthEnable`);
    client = new Client({ endpoints: [member.endpoint], user: 'root', password: 'pass' });
    const check = {
      command: ['test', '-e', join(directory, 'ready')],
      interval: '100ms',
      grace: '1ms',
      fall: 1,
      rise: 1,
    };
    const service = [
      { name: 'web', id: 'web-1', port: 80 },
      { name: 'geo', id: 'geo-1', port: 81, check },
    ];
    const files = {
      'sd/all.json': JSON.stringify({ service }),
      'templates/lb.tmpl':
        '{{range getvs "/lb/*"}}{{.}}\n{{end}}{{range getvs "/services/web/*"}}server {{.}}\n{{end}}',
      'conf.d/lb.toml': `[template]\nsrc = "lb.tmpl"\ndest = "${directory}/lb.conf"\nkeys = ["/lb", "/services/web"]
check_cmd = "grep -q server {{src}} && test ! -e ${directory}/blocked"
reload_cmd = "true"\nconfirm_reload = "status"\n`,
    };
    for (const name of ['sd', 'templates', 'conf.d']) await mkdir(join(directory, name));
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
    agent = startAgent();
    renderer = start(
      'confd',
      '--watch',
      '--confdir',
      directory,
      '--publish',
      'output',
      '--node-name',
      'lb-1',
      '--username',
      'fleet',
      '--password',
      'pass',
    );
    ({ page } = await openTab(browser, `${member.url}/console/#/overview`));
    await page.getByLabel('Username', { exact: true }).fill('root');
    await page.getByLabel('Password', { exact: true }).fill('pass');
    await page.keyboard.press('Enter');
  });
  afterAll(async () => {
    await browser?.close();
    await Promise.all([agent, renderer].map((actor) => actor?.kill('SIGKILL')));
    client?.close();
    await member?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it('lists changes by users but not by an authenticated agent', async () => {
    await expectRendered('ok', /server/);
    await client.put('/lb/timeout', 'timeout 30');
    await activity('lb/timeout').getByText('Reloaded lb.conf on lb-1').waitFor();
    expect(await activity('root').count()).toBe(1);
    firstWrite = (await readReport())!.writtenAt!;
  });

  it('blames the change that broke a file, not an earlier change that rendered successfully', async () => {
    await client.put('/_roster/overrides/web/web-1', '{"state":"maintenance"}');
    await activity('Started maintenance of web/web-1').getByText('Failed to update lb.conf on lb-1').waitFor();
    await activity('lb/timeout').getByText('Reloaded lb.conf on lb-1').waitFor();
    await open('files');
    await page.getByText('root changed web-1').waitFor();
  });

  it('does not blame a change that was made while the file was already failing', async () => {
    await client.put('/lb/retries', 'retries 3');
    await expectRendered('failed', /retries 3/);
    await open('overview');
    await activity('lb/retries').waitFor();
    // The new output is first reported as failed, which also happens during a slow check.
    await writeFile(join(directory, 'blocked'), '');
    await client.delete('/_roster/overrides/web/web-1');
    await expectRendered('failed', /server/);
    await rm(join(directory, 'blocked'));
    await activity('Resumed web/web-1').getByText('Reloaded lb.conf on lb-1').waitFor();
    expect(await activity('lb/retries').textContent()).not.toContain('lb.conf');
  });

  it("shows the render that a key triggered on the key's page, but not later renders", async () => {
    await open('keys/%2Flb%2Ftimeout');
    const trail = page.getByRole('region', { name: 'Latest change' });
    await trail.getByText('lb.conf updated').waitFor();
    expect(await trail.textContent()).toContain(`lb-1 at ${new Date(firstWrite).toLocaleTimeString('en-GB')}`);
    await open('keys/%2Flb%2Fretries');
    await trail.getByText('Saved by root').waitFor();
    expect(await trail.textContent()).not.toContain('lb.conf');
  });

  it('reports a recovery only when the instance is healthy, not when its agent restarts', async () => {
    await open('services/geo');
    await page.getByText(/^geo\/geo-1 .*became unhealthy$/).waitFor();
    await agent.kill('SIGTERM');
    agent = startAgent();
    await expect.poll(() => page.getByText(/^geo\/geo-1 .*became unhealthy$/).count()).toBe(2);
    await page.getByText(/^geo\/geo-1 .*deregistered$/).waitFor();
    expect(await page.getByText('recovered').count()).toBe(0);
    await writeFile(join(directory, 'ready'), '');
    await page.getByText(/^geo\/geo-1 .*recovered$/).waitFor();
  });

  it('blames the drain that broke a file whose template calls service', async () => {
    await writeFile(join(directory, 'templates/geo.tmpl'), '{{range service "geo"}}server {{.Endpoint}}{{end}}');
    await writeFile(
      join(directory, 'conf.d/geo.toml'),
      `[template]\nsrc = "geo.tmpl"\ndest = "${directory}/geo.conf"\ncheck_cmd = "grep -q server {{src}}"\n`,
    );
    await expect
      .poll(async () => parsePublishedTemplate(await read(formatPublishedKey('lb-1', 'geo.toml')))?.state)
      .toBe('ok');
    await open('overview');
    await client.put(GEO_OVERRIDE, '{"state":"draining"}');
    await activity('Drained geo/geo-1').getByText('Failed to update geo.conf on lb-1').waitFor();
    await client.delete(GEO_OVERRIDE);
    await activity('Resumed geo/geo-1').getByText('Updated geo.conf on lb-1').waitFor();
    // Undoing the resume would drain the last serving instance without the usual check.
    expect(await activity('Resumed geo/geo-1').getByRole('button', { name: 'Undo…' }).count()).toBe(0);
  });
});
