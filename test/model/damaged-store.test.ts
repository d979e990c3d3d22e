/**
 * Fills a store with mutated records of every kind and runs every reader against it. Each reader must survive and still
 * see the valid records, which are written last. `FC_SEED` selects different mutations, and `ROSTER_MUTATIONS` sets how
 * many are generated per kind.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Client, connect } from '../../client/index.ts';
import { openTab, startChromium } from '../console/chromium.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { AdsClient, ENDPOINTS_TYPE_URL, formatEndpointsByService } from '../registrator/serve/xds/ads.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { byTier, readEnvInteger } from '../support/tier.ts';
import { arbitraryMutation, RELEASE, type RecordKind, VALID_RECORDS } from './mutations.ts';

const MUTATIONS = readEnvInteger('ROSTER_MUTATIONS', byTier({ ci: 10, soak: 250 }));
const RELEASE_KINDS = ['configuration', 'canary', 'release'] as const;

const KEYS: Record<RecordKind, (i: number) => string> = {
  address: (i) => `/catalog/shop/address-${i}`,
  instance: (i) => `/catalog/shop/h${i}:shop:80`,
  override: (i) => `/_roster/overrides/${i === 0 ? 'own/h:own:80' : `shop/h${i}:shop:80`}`,
  failure: (i) => `/_roster/failures/shop/h${i + 1}:shop:80`,
  reads: (i) => `/_roster/reads/shop/h${i}`,
  subscriber: (i) => `/_roster/subscribers//config/configuration-${i}/p${i}`,
  renderer: (i) => `/_roster/renderers/h${i}/web.toml`,
  configuration: (i) => `/_roster/config//config/configuration-${i}/`,
  canary: (i) => `/_roster/config//config/canary-${i}/canary`,
  release: (i) => `/_roster/releases//config/release-${i}/${1 + (i % 2)}`,
  applied: (i) => `/roster/apply/git//config/applied//key-${i}`,
};
const prefixes = RELEASE_KINDS.flatMap((kind) => Array.from({ length: MUTATIONS }, (_, i) => `/config/${kind}-${i}/`));

let store: EmbeddedStore;
let client: Client;
let directory: string;
const children: ChildProcess[] = [];
const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});

const ctl = (command: string) => rosterctl(['--endpoints', store.endpoint, ...command.split(' ')]);
const put = (key: string, record: object) => client.put(key, JSON.stringify(record));

function start(command: string): { log: string } {
  const args = [rosterMain, ...command.split(' '), '--endpoints', store.endpoint];
  const child = spawn(process.execPath, args, { cwd: directory, stdio: ['ignore', 'ignore', 'pipe'] });
  children.push(child);
  const output = { log: '' };
  child.stderr.on('data', (chunk) => (output.log += chunk));
  return output;
}

/** Writes a configuration whose release 2 is in canary on every instance. */
async function putCanary(prefix: string): Promise<void> {
  await Promise.all([
    client.put(`${prefix}pool`, '10'),
    put(`/_roster/config/${prefix}`, VALID_RECORDS.configuration),
    put(`/_roster/config/${prefix}canary`, VALID_RECORDS.canary),
    put(`/_roster/releases/${prefix}1`, { ...RELEASE, values: { pool: '10' } }),
    put(`/_roster/releases/${prefix}2`, { ...RELEASE, values: { pool: '20' } }),
  ]);
}

beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint], timeoutMs: 60_000 });
  directory = await mkdtemp(join(tmpdir(), 'roster-damaged-'));
  for (const prefix of prefixes) await putCanary(prefix);
  for (const [kind, formatKey] of Object.entries(KEYS)) {
    // Reports and instances are cheap to read.
    const count = RELEASE_KINDS.includes(kind as never) ? MUTATIONS : 4 * MUTATIONS;
    await Promise.all(
      (await fc.sample(arbitraryMutation(kind as RecordKind), { numRuns: count })).map((value, i) =>
        client.put(formatKey(i), value),
      ),
    );
  }
  await putCanary('/config/good/');
  await put('/catalog/shop/good', { ip: '127.0.0.9', port: 81, tags: ['good'] });
});
afterAll(async () => {
  for (const child of children) if (child.exitCode === null && child.kill('SIGKILL')) await once(child, 'exit');
  client?.close();
  await store?.stop();
  await rm(directory, { recursive: true, force: true });
});

it('the agent serves DNS, xDS, Prometheus and the Consul API', async () => {
  const [api, dns, xds] = [await freePort(), await freePort(), await freePort()];
  const listeners = `--api 127.0.0.1:${api} --dns-listen 127.0.0.1:${dns} --xds-listen 127.0.0.1:${xds}`;
  const agent = start(
    `registrator --no-docker --layout json --hostname h --ip 127.0.0.1 --allow-loopback ${listeners}`,
  );
  const call = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${api}${path}`, init);
  const get = async (path: string) => {
    const response = await call(path);
    expect(response.status, path).toBe(200);
    return JSON.stringify(await response.json());
  };
  await expect.poll(() => get('/v1/catalog/service/shop')).toContain('127.0.0.9');
  await expect.poll(() => agent.log).toContain('invalid service record skipped');

  // Deliver the same kinds of mutations through the watch.
  const live = await fc.sample(fc.oneof(arbitraryMutation('address'), arbitraryMutation('instance')), {
    numRuns: 4 * MUTATIONS,
  });
  await Promise.all(live.map((value, i) => client.put(`/catalog/shop/live-${i}`, value)));
  await put('/catalog/shop/last', { ip: '127.0.0.10', port: 81 });
  await expect.poll(() => get('/v1/health/service/shop?passing')).toContain('127.0.0.10');
  expect(await get('/sd/prometheus')).toContain('127.0.0.10:81');
  for (const path of ['catalog/services', 'catalog/nodes', 'health/state/any', 'health/checks/shop'])
    await get(`/v1/${path}`);

  const resolver = new Resolver({ timeout: 30_000 });
  resolver.setServers([`127.0.0.1:${dns}`]);
  expect(await resolver.resolve4('shop.service.roster')).toContain('127.0.0.10');
  expect(await resolver.resolveTxt('good.shop.service.roster')).toEqual([['id=good', 'tag=good']]);

  const ads = new AdsClient(xds);
  try {
    ads.send({ type_url: ENDPOINTS_TYPE_URL, resource_names: ['shop'] });
    expect(formatEndpointsByService(await ads.waitForResponse(1)).shop!.join()).toContain('127.0.0.10:81');
  } finally {
    ads.close();
  }

  const register = (body: object) => call('/services', { method: 'POST', body: JSON.stringify(body) });
  const zoned = await register({ name: 'printer', port: 80, ip: 'fd00::1%eth0' });
  expect([zoned.status, await zoned.text()]).toEqual([400, expect.stringContaining('without a zone')]);
  await register({ name: 'own', port: 80 });
  await expect.poll(() => get('/v1/catalog/service/own')).toContain('h:own:80');
});

it('the renderer renders the valid canary', async () => {
  for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name));
  const dest = join(directory, 'out');
  await writeFile(
    join(directory, 'conf.d/out.toml'),
    `[template]\nsrc = "out.tmpl"\ndest = "${dest}"\nkeys = ["/config"]\n`,
  );
  await writeFile(join(directory, 'templates/out.tmpl'), '{{getv "/config/good/pool"}}');
  const renderer = start('confd --watch --confdir . --publish state --node-name own');
  await expect.poll(() => readFile(dest, 'utf8')).toBe('20');
  await expect.poll(() => renderer.log).toContain('invalid release record skipped');
});

it('the client library resolves the service and loads every configuration', async () => {
  const library = connect(store.endpoint);
  try {
    expect((await library.resolve('shop')).value.map(({ address }) => address)).toContain('127.0.0.9:81');
    expect(warnings).toHaveBeenCalledWith(expect.stringMatching(/^skipped invalid record "\/catalog/), 'RosterWarning');
    for (const prefix of prefixes) (await library.config(prefix, { instance: 'own-app' })).close();
    expect((await library.config('/config/good/', { instance: 'own-app' })).value).toEqual({ pool: '20' });
  } finally {
    library.close();
  }
});

it('an application does not report running a canary that it cannot read', async () => {
  await putCanary('/config/unreadable/');
  await put('/_roster/releases//config/unreadable/2', { ...RELEASE, values: { pool: { base64: '!!' } } });
  const library = connect(store.endpoint);
  try {
    expect((await library.config('/config/unreadable/', { instance: 'honest' })).value).toEqual({ pool: '10' });
    await expect
      .poll(async () => JSON.parse((await library.get('/_roster/subscribers//config/unreadable/honest'))!))
      .toMatchObject({ runs: 1, rejection: { release: 2 } });
    expect(await ctl('config publish /config/unreadable/@1')).toMatchObject({ code: 0 });
    expect(await library.get('/_roster/config//config/unreadable/canary')).toBeUndefined();
  } finally {
    library.close();
  }
});

it('rosterctl lists the valid records and warns about invalid ones', async () => {
  const status = await ctl('config status');
  expect(status.stdout).toContain('/config/good/\n  Release 1');
  expect(status).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('Warning: the release records of /config/configuration-'),
  });
  for (const format of ['simple', 'json']) {
    const failing = await ctl(`failing -w ${format}`);
    expect(failing).toMatchObject({ code: 1, stdout: expect.stringContaining('tcp 127.0.0.1:80: refused') });
    expect(failing.stderr).toContain('Warning: skipped invalid record /_roster/failures/');
  }
  // A crash would reject the promise and fail the test.
  for (const prefix of prefixes) {
    for (const command of [`history ${prefix}`, `config show ${prefix}@2`, `config publish ${prefix}@2 --plan`]) {
      const { code, stderr } = await ctl(command);
      if (code !== 0 && code !== 2) expect(stderr, command).toContain('Error: ');
    }
  }
  await mkdir(join(directory, 'git'));
  await writeFile(join(directory, 'git/key-1'), 'x');
  expect(await ctl(`apply ${join(directory, 'git')} --prefix /config/applied/ --name git --force`)).toMatchObject({
    code: 0,
  });
});

it.each([
  ['release', '/_roster/releases/PREFIX2', JSON.stringify({ ...RELEASE, values: { pool: { base64: '!!' } } })],
  ['record', '/_roster/config/PREFIX', 'junk'],
  ['canary', '/_roster/config/PREFIXcanary', 'junk'],
  ['counter', '/_roster/config/PREFIX', '{"release":1,"previous":0,"last":1}'],
  ['overflow', '/_roster/config/PREFIX', '{"release":2,"previous":1,"last":9007199254740991}'],
  ['deletion', '/_roster/config/PREFIX', undefined],
])(
  'a new release repairs a corrupt configuration (%s) without overwriting existing releases',
  async (name, key, value) => {
    const prefix = `/repair/${name}/`;
    for (const pool of [1, 2]) await ctl(`config publish ${prefix} pool=${pool} -m why`);
    const damaged = key.replace('PREFIX', prefix);
    await (value === undefined ? client.deleteRange({ key: damaged }) : client.put(damaged, value));
    expect(await ctl(`config status ${prefix}`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`the release records of ${prefix} are damaged`),
    });
    expect((await ctl(`config show ${prefix}@1`)).stdout).toMatch(/pool\W+1/);
    expect(await ctl(`config publish ${prefix} -m repair`)).toMatchObject({ code: 0 });
    expect(await ctl(`config status ${prefix}`)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^Release 3/),
    });
    expect((await ctl(`config show ${prefix}@1`)).stdout).toMatch(/pool\W+1/);
  },
);

it('the console renders every page', async (context) => {
  const browser = await startChromium(requirePeers(context, 'chromium').chromium);
  try {
    const url = (hash: string) => `http://${store.endpoint}/console/#/${hash}`;
    const { page, errors } = await openTab(browser, url('overview'));
    const visit = async (hash: string, text: string) => {
      await page.goto(url(hash));
      await expect
        .poll(async () => errors.length > 0 || (await page.locator('main').textContent())!.includes(text))
        .toBe(true);
      expect(errors, hash).toEqual([]);
    };
    await visit('overview', 'shop');
    await visit('services/shop', '127.0.0.1:80');
    await visit('files', '/etc/web.conf');
    await visit('releases//config/good/', 'why');
    for (const prefix of prefixes.slice(-MUTATIONS)) await visit(`releases/${prefix}`, prefix);
  } finally {
    await browser.close();
  }
});
