/**
 * Checks what rosterctl read commands and console screens show for each preset at its narrowest scope, when a second
 * team shares the cluster.
 */
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { openTab, startChromium } from '../../console/chromium.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { findPeer } from '../../support/peers.ts';
import { TestDeployment } from '../fleet/deployment.ts';
import { startTeams, USERS } from './two-teams.ts';

const chromium = findPeer('chromium');

const OTHER_TEAM = /pay-only/;
/** Messages that are false for both teams, and so must never appear. */
const FALSE_CLAIM =
  /no (?:healthy )?instances|no (?:failing|services|nodes|renderers?|releases|schemas|keys|user activity)|not found|expired:|no longer reported|services (?:healthy|available)/i;

const VIEWERS = ['viewer', 'any-viewer'];
const usersExcept = (...users: readonly string[]): string[] => USERS.filter((user) => !users.includes(user));
const RELEASE_READERS = usersExcept('agent');
const FAILURE_READERS = ['agent', ...VIEWERS];
const NODE_READERS = ['renderer', 'any-renderer', 'publisher', ...VIEWERS];
const FILE_READERS = ['renderer', 'viewer'];
const SCHEMA_READERS = ['application', 'publisher', ...VIEWERS];

/** The output expected for the listed users. All other users must get a permission error. */
type Expectation = readonly [subject: string, expected: RegExp, users?: readonly string[]];

let store: EmbeddedStore;
let fixture: TestDeployment;
beforeAll(async () => {
  store = await startEmbedded();
  fixture = new TestDeployment(store.endpoint);
  await startTeams(fixture);
});
afterAll(async () => {
  await fixture?.close();
  await store?.stop();
});

function login(user: string) {
  const client = connect({ endpoints: [store.endpoint], user, password: 'pw', timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  return client.etcd;
}

it.each(USERS)("%s cannot read any key that contains the other team's data", async (user) => {
  const { kvs } = await login('root').getPrefix('/');
  const keys = kvs.filter(({ value }) => OTHER_TEAM.test(Buffer.from(value).toString())).map(({ key }) => key);
  expect(keys).toContain('/_roster/renderers/pay-proxy/good.toml');
  const client = login(`web-${user}`);
  for (const key of keys) await expect(client.get(key), key).rejects.toThrow('permission denied');
});

describe('rosterctl', () => {
  const COMMANDS: readonly Expectation[] = [
    ['service list', /^SERVICE .*\nweb +1\/2 +1 unhealthy, 1 unchecked +web-only-tag\n(?:Warning: .*\n)+$/],
    ['service get web', /broken .* unhealthy .*\ngood .* unchecked /],
    ['service explain web', /good: in use/],
    ['service explain web', /web-good.conf on web-proxy: up to date/, FILE_READERS],
    ['service wait web', /web has 1 unchecked instance/],
    ['service wait web --rendered --timeout 0s', /web-bad.conf on web-proxy/, ['viewer']],
    ['node list', /web-host +agent .* 2 +alive/, NODE_READERS],
    ['failing', /web-only-check/, FAILURE_READERS],
    ['failing', /web-bad.conf/, ['viewer']],
    ['failing web', /web-only-check/, FAILURE_READERS],
    ['doctor', /1\/1 members healthy|^Warning: reads from /],
    ['get --prefix /config/web/', /web-only-value/],
    ['du /config/web/', /password/],
    ['export --prefix /config/web/', /web-only-value/],
    ['history /config/web/', /web-only-reason/],
    ['history /config/web/ --changes', /web-only-old/],
    ['diff /config/web/@1 /config/web/@2', /web-only-old/, RELEASE_READERS],
    ['config show /config/web/', /web-only-value/],
    ['config status', /^\/config\/web\/\n.*\n +web-proxy .* rejected release 2/, RELEASE_READERS],
    ['config status /config/web/', /web-proxy .* rejected release 2/, RELEASE_READERS],
    ['config schema', /^\/config\/web\/\nWarning/, SCHEMA_READERS],
    ['config schema /config/web/', /web-only-schema/, SCHEMA_READERS],
    ...[
      ...['get', 'explain', 'wait', 'watch'].map((verb) => `service ${verb} pay`),
      ...['config show', 'config status', 'config schema', 'history', 'du'].map((verb) => `${verb} /config/pay/`),
      ...['get --prefix', 'watch --rev 1 --prefix', 'history'].map((verb) => `${verb} /_roster/renderers/`),
      'diff /config/web/ /config/pay/',
      'failing pay',
      'export',
      'lease list',
    ].map((line): Expectation => [line, OTHER_TEAM, []]),
  ];

  async function run(line: string, user: string): Promise<string> {
    const { stdout, stderr } = await fixture.ctl(`--command-timeout=30s ${line}`, {}, `${user}:pw`);
    return stdout + stderr;
  }

  it.each(USERS)("shows %s their own team's data and none of the other team's", async (user) => {
    for (const [line, expected, users = USERS] of COMMANDS) {
      const output = await run(line, `web-${user}`);
      expect.soft(output, line).toMatch(users.includes(user) ? expected : /permission/);
      expect.soft(output, line).not.toMatch(OTHER_TEAM);
      expect.soft(output, line).not.toMatch(FALSE_CLAIM);
    }
  });

  it('does not report a file as up to date if the user cannot read its report', async () => {
    await run('user add partial:pw --preset viewer --service web --service pay --node web-proxy', 'root');
    expect(await run('service wait pay --rendered', 'partial')).toContain(
      'Error: the renderer on pay-proxy: unknown without read permission on /_roster/renderers/pay-proxy/',
    );
  });

  it('does not drain a node if the user can read only some of its services', async () => {
    expect(await run('node drain web-host', 'web-viewer')).toContain('needs read permission on /services/ and');
  });
});

describe.skipIf(chromium === undefined)('the console', () => {
  const SCREENS: readonly Expectation[] = [
    ['overview', /web 1 of 2 unhealthy.* Recent activity .*web-only-reason/],
    ['overview', /web-good.conf/, FILE_READERS],
    ['overview/changes', /password/],
    ['overview/store', /Cluster healthy/],
    ['services/web', /broken .* Unhealthy .* good .* Unchecked/],
    ['services/web', /web-only-check/, FAILURE_READERS],
    ['services/pay', OTHER_TEAM, []],
    ['nodes', /web-host Agent \S+ 2 Alive/, NODE_READERS],
    ['files/web-proxy/good.toml', /web-bad.conf.* web-only-value \d+/, FILE_READERS],
    ['files/pay-proxy/good.toml', OTHER_TEAM, []],
    ['keys//config/web/password', /web-only-value/],
    ['keys//config/pay/password', OTHER_TEAM, []],
    ['releases', /web-proxy rejected release 2.*web-only-reason/, RELEASE_READERS],
    ['watch//config/web/?from=1', /web-only-value/],
    ['leases', OTHER_TEAM, []],
    ['access', OTHER_TEAM, []],
    ['tools', /Export/],
  ];
  const DENIAL = /permission|You need/;

  let browser: Browser;
  beforeAll(async () => {
    browser = await startChromium(chromium!);
  });
  afterAll(() => browser?.close());

  it.each(USERS)("shows %s their own team's data and none of the other team's", async (user) => {
    const url = `http://${store.endpoint}/console/#/`;
    const { page } = await openTab(browser, url);
    onTestFinished(() => page.context().close());
    await page.getByLabel('Username', { exact: true }).fill(`web-${user}`);
    await page.getByLabel('Password', { exact: true }).fill('pw');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: `web-${user}`, exact: true }).waitFor();
    for (const [route, expected, users = USERS] of SCREENS) {
      await page.goto(url + route);
      const main = page.locator(`[data-screen=${route.split('/')[0]}] main`);
      // Collects every text that the screen displays, including while it is loading.
      const seen = new Set<string>();
      const read = async (): Promise<string> => {
        const text = (await main.allInnerTexts()).join().replace(/\s+/g, ' ');
        seen.add(text);
        return text;
      };
      await expect.poll(read, { message: route, timeout: 30_000 }).toMatch(users.includes(user) ? expected : DENIAL);
      for (const pattern of [OTHER_TEAM, FALSE_CLAIM]) expect.soft([...seen].join('\n'), route).not.toMatch(pattern);
    }
  });
});
