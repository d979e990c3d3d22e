/** A shared table of stored release records, with the result that every reader must derive from them. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../client/index.ts';
import { runConfd } from '../../confd/cli/cli.ts';
import type { Subscriber } from '../../model/releases/subscribers.ts';
import { RendererFixture } from '../confd/renderer-fixture.ts';
import { rosterctl } from '../ctl/run-ctl.ts';

const PREFIX = '/config/web/';
const CONFIGURATION_KEY = `/_roster/config/${PREFIX}`;
const CANARY_KEY = `${CONFIGURATION_KEY}canary`;
const RELEASE_1 = `/_roster/releases/${PREFIX}1`;
const RELEASE_2 = `/_roster/releases/${PREFIX}2`;
const APPLICATION_KEY = `/_roster/subscribers/${PREFIX}app-1`;
const RENDERER_KEY = '/_roster/renderers/lb-1/a.toml';
const SECOND_TEMPLATE = '/_roster/renderers/lb-1/b.toml';

/** Objects are stored as JSON; undefined omits the key. */
type Keys = Readonly<Record<string, string | object | undefined>>;

const release = (pool: string) => ({ message: 'why', by: 'ann', at: '2026-01-01T00:00:00Z', on: 0, values: { pool } });
const report = (runs: number, rejects?: number) => ({
  runs: { [PREFIX]: runs },
  refuses: rejects === undefined ? {} : { [PREFIX]: { release: rejects, why: 'too large' } },
});
const renderer = (runs: number, rejects?: number) => ({ ...report(runs, rejects), state: 'ok', prefixes: [PREFIX] });

const application = (runs: number, rejects?: number) => ({
  runs,
  rejection: report(runs, rejects).refuses[PREFIX],
  labels: { zone: 'a' },
  process: '1',
  node: 'host-1',
});

const STABLE_KEYS: Keys = {
  [`${PREFIX}pool`]: '10',
  [CONFIGURATION_KEY]: { release: 1, previous: 0, last: 1 },
  [RELEASE_1]: release('10'),
};
const inCanary = (selector: object): Keys => ({
  ...STABLE_KEYS,
  [CONFIGURATION_KEY]: { release: 1, previous: 0, last: 2 },
  [RELEASE_2]: { ...release('20'), on: 1, canary: '1 of 2' },
  [CANARY_KEY]: { release: 2, ...selector },
});
const canaryOn = (instance: string): Keys => inCanary({ labels: { instance } });

/** The status that rosterctl and the console show. */
interface Status {
  readonly release: number;
  readonly canary?: number | undefined;
  readonly isDamaged?: boolean;
  /** `NAME RUNS/DUE`, followed by `rejects N`. */
  readonly subscribers?: readonly string[];
}

/** The value and release that an application and a renderer, both named web-1, use and report. */
interface Outcome {
  readonly pool: string;
  readonly runs: number | undefined;
  readonly rejects?: number | undefined;
}

interface Case {
  readonly name: string;
  readonly keys: Keys;
  readonly status: Status;
  readonly isCanaryRejected?: boolean;
  readonly instance: Outcome;
}

const RUNS_STABLE: Outcome = { pool: '10', runs: 1 };
const RUNS_CANARY: Outcome = { pool: '20', runs: 2 };
const RUNS_KEYS: Outcome = { pool: '10', runs: 0 };

const CASES: readonly Case[] = [
  {
    name: 'a stable release',
    keys: { ...STABLE_KEYS, [APPLICATION_KEY]: application(1), [RENDERER_KEY]: renderer(1) },
    status: { release: 1, subscribers: ['app-1 1/1', 'lb-1 1/1'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'a canary selected by name',
    keys: canaryOn('web-1'),
    status: { release: 1, canary: 2 },
    instance: RUNS_CANARY,
  },
  {
    // SHA-256 of `/config/web/ 2 NAME` starts with 9311 for web-1, bd13 for lb-1 and bd39 for app-1.
    name: 'a canary selected by hash',
    keys: { ...inCanary({ upTo: 'bd13a231' }), [APPLICATION_KEY]: application(1), [RENDERER_KEY]: renderer(1) },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/1', 'lb-1 1/2'] },
    instance: RUNS_CANARY,
  },
  {
    name: 'an application that runs the canary',
    keys: { ...inCanary({ labels: { zone: 'a' } }), [APPLICATION_KEY]: application(2), [RENDERER_KEY]: renderer(1) },
    status: { release: 1, canary: 2, subscribers: ['app-1 2/2', 'lb-1 1/1'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'an application that rejects the canary',
    keys: { ...canaryOn('app-1'), [APPLICATION_KEY]: application(1, 2) },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/2 rejects 2'] },
    isCanaryRejected: true,
    instance: RUNS_STABLE,
  },
  {
    name: 'reports for one configuration, merged with those of templates',
    keys: {
      ...canaryOn('app-1'),
      [APPLICATION_KEY]: application(1, 2),
      [`/_roster/subscribers/${PREFIX}lb-2@a`]: application(1),
      '/_roster/subscribers//config/pay/pay-1': application(1),
      [RENDERER_KEY]: renderer(1),
    },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/2 rejects 2', 'lb-1 1/1', 'lb-2 1/1'] },
    isCanaryRejected: true,
    instance: RUNS_STABLE,
  },
  {
    name: 'an application that has not reported the canary',
    keys: { ...canaryOn('app-1'), [APPLICATION_KEY]: application(1) },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/2'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'a renderer that runs the canary',
    keys: { ...canaryOn('lb-1'), [RENDERER_KEY]: renderer(2), [SECOND_TEMPLATE]: renderer(2) },
    status: { release: 1, canary: 2, subscribers: ['lb-1 2/2'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'a renderer that rejects the canary',
    keys: { ...canaryOn('lb-1'), [APPLICATION_KEY]: application(1), [RENDERER_KEY]: renderer(1, 2) },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/1', 'lb-1 1/2 rejects 2'] },
    isCanaryRejected: true,
    instance: RUNS_STABLE,
  },
  {
    name: 'a renderer whose templates reject different releases',
    keys: { ...canaryOn('lb-1'), [RENDERER_KEY]: renderer(1, 2), [SECOND_TEMPLATE]: renderer(1, 1) },
    status: { release: 1, canary: 2, subscribers: ['lb-1 1/2 rejects 2'] },
    isCanaryRejected: true,
    instance: RUNS_STABLE,
  },
  {
    name: 'a renderer with a template that has not reported the canary',
    keys: { ...canaryOn('lb-1'), [RENDERER_KEY]: renderer(2), [SECOND_TEMPLATE]: renderer(1) },
    status: { release: 1, canary: 2, subscribers: ['lb-1 1/2'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'unknown fields in every record',
    keys: {
      ...inCanary({ labels: { instance: 'web-1' }, future: 1 }),
      [CONFIGURATION_KEY]: { release: 1, previous: 0, last: 2, future: 1 },
      [RELEASE_2]: { ...release('20'), on: 1, canary: '1 of 2', future: 1 },
      [APPLICATION_KEY]: { ...application(1), future: 1 },
      [RENDERER_KEY]: { ...renderer(1), future: 1 },
    },
    status: { release: 1, canary: 2, subscribers: ['app-1 1/1', 'lb-1 1/1'] },
    instance: RUNS_CANARY,
  },
  {
    name: 'damaged reports',
    keys: {
      ...STABLE_KEYS,
      [APPLICATION_KEY]: 'junk',
      [RENDERER_KEY]: { runs: { [PREFIX]: 'one' } },
      [SECOND_TEMPLATE]: renderer(1),
    },
    status: { release: 1, subscribers: ['lb-1 1/1'] },
    instance: RUNS_STABLE,
  },
  {
    name: 'a damaged configuration record',
    keys: { ...STABLE_KEYS, [CONFIGURATION_KEY]: 'junk' },
    status: { release: 1, isDamaged: true },
    instance: RUNS_KEYS,
  },
  {
    name: 'a damaged configuration record during a canary',
    keys: { ...canaryOn('web-1'), [CONFIGURATION_KEY]: 'junk' },
    status: { release: 1, isDamaged: true },
    instance: RUNS_KEYS,
  },
  {
    name: 'a missing configuration record during a canary',
    keys: { ...canaryOn('web-1'), [CONFIGURATION_KEY]: undefined },
    status: { release: 1, isDamaged: true },
    instance: RUNS_KEYS,
  },
  {
    name: 'a damaged canary record',
    keys: { ...canaryOn('web-1'), [CANARY_KEY]: { release: 2 } },
    status: { release: 1, isDamaged: true },
    instance: RUNS_STABLE,
  },
  {
    name: 'a missing stable release',
    keys: { ...STABLE_KEYS, [RELEASE_1]: undefined },
    status: { release: 1, isDamaged: true },
    instance: RUNS_STABLE,
  },
  {
    name: 'a damaged canary release',
    keys: { ...canaryOn('web-1'), [RELEASE_2]: 'junk' },
    status: { release: 1, canary: 2, isDamaged: true },
    instance: { ...RUNS_STABLE, rejects: 2 },
  },
  {
    name: 'a missing canary release',
    keys: { ...canaryOn('web-1'), [RELEASE_2]: undefined },
    status: { release: 1, canary: 2, isDamaged: true },
    instance: { ...RUNS_STABLE, rejects: 2 },
  },
];

const fixture = new RendererFixture();
const ctl = (...args: string[]) => rosterctl(['--endpoints', fixture.endpoint, ...args]);
/** The console has its own compiler settings, so its modules are loaded without types. */
const importModule = (name: string) =>
  import(/* @vite-ignore */ new URL(`../../console/${name}.ts`, import.meta.url).pathname);

async function putKeys(keys: Keys): Promise<void> {
  for (const [key, value] of Object.entries(keys)) {
    if (value !== undefined) await fixture.client.put(key, typeof value === 'string' ? value : JSON.stringify(value));
  }
}

async function getText(key: string): Promise<string | undefined> {
  const pair = await fixture.client.get(key);
  return pair && Buffer.from(pair.value).toString();
}

function formatSubscriber({ name, runs, due, rejection }: Omit<Subscriber, 'entry'>): string {
  return `${name} ${runs}/${due}${rejection === undefined ? '' : ` rejects ${rejection.release}`}`;
}

async function readWithRosterctl(): Promise<Status> {
  const { stdout, stderr } = await ctl('config', 'status', PREFIX, '-w', 'json');
  const { release: stable, canary, programs } = JSON.parse(stdout);
  const subscribers = programs.map((program: Subscriber & { refuses: Subscriber['rejection'] }) =>
    formatSubscriber({ ...program, rejection: program.refuses }),
  );
  return { release: stable, canary, isDamaged: stderr.includes('are damaged'), subscribers };
}

async function readWithConsole(): Promise<Status & { isCanaryRejected: boolean }> {
  const live = await importModule('releases/configurations');
  const { reader } = await importModule('releases/reader');
  const { isCanaryRejected } = await importModule('screens/releases/summary');
  const { subscribers: reports } = await importModule('fleet/records');
  const mirrors = [live.configurationsMirror, reports, (await importModule('store/templates')).mirror];
  onTestFinished(() => {
    for (const mirror of mirrors) {
      mirror.state.value = 'reading';
      mirror.pairs.value = new Map();
    }
  });
  onTestFinished(live.watchConfigurations());
  onTestFinished(live.watchReports());
  await vi.waitUntil(() => mirrors.every((mirror) => mirror.state.value !== 'reading'), { timeout: 30_000 });
  expect(mirrors.flatMap((mirror) => mirror.error.value ?? [])).toEqual([]);
  const status = await reader.readStatus(PREFIX);
  const state = live.resolveState(PREFIX, status);
  const subscribers = live.findSubscribers(state);
  return {
    release: state.record.release,
    canary: state.canary?.release,
    isDamaged: status.isDamaged,
    subscribers: subscribers.map(formatSubscriber),
    isCanaryRejected: isCanaryRejected(state, subscribers),
  };
}

/** Returns undefined until the report exists. */
async function readOutcome(reportKey: string, pool: string | undefined): Promise<object | undefined> {
  const text = await getText(reportKey);
  if (text === undefined) return undefined;
  const { runs, refuses, rejection } = JSON.parse(text);
  if (typeof runs === 'number') return { pool, runs, rejects: rejection?.release };
  // A renderer omits configurations without a record.
  return { pool, runs: runs?.[PREFIX] ?? 0, rejects: refuses?.[PREFIX]?.release };
}

describe('release records', () => {
  beforeAll(async () => {
    // Emulate a browser: add the page's origin and cookie to the console's requests.
    const send = fetch;
    let cookie = '';
    vi.stubGlobal('fetch', async (path: string, init: RequestInit = {}) => {
      const origin = `http://${fixture.endpoint}`;
      const headers = { ...(init.headers as Record<string, string>), cookie, origin };
      const response = await send(new URL(path, `${origin}/console/`), { ...init, headers });
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
      return response;
    });
    await (await importModule('store/session')).loadSession();
  });
  afterAll(async () => {
    (await importModule('store/session')).session.value = undefined;
    vi.unstubAllGlobals();
  });

  it.for(CASES)('all readers agree on $name', async ({ keys, status, isCanaryRejected = false, instance }) => {
    await putKeys(keys);
    const expected = { isDamaged: false, subscribers: [], ...status };
    expect(await readWithRosterctl(), 'rosterctl').toEqual(expected);
    expect(await readWithConsole(), 'console').toEqual({ ...expected, isCanaryRejected });

    const client = connect(fixture.endpoint);
    const stop = new AbortController();
    await fixture.writeTemplate('pool', `{{getv "${PREFIX}pool"}}`);
    await fixture.writeResource('pool', '[template]\nsrc = "pool"\ndest = "OUT/pool"\nkeys = ["/config/web"]');
    const flags = ['--watch', '--confdir', fixture.directory, '--publish', 'state', '--node-name', 'web-1'];
    const rendering = runConfd([...flags, '--log-level', 'error'], stop.signal, {
      environment: {},
      client: fixture.client,
    });
    try {
      const config = await client.config<{ pool: string }>(PREFIX, { instance: 'web-1' });
      const readBoth = async () => ({
        application: await readOutcome(`/_roster/subscribers/${PREFIX}web-1`, config.value.pool),
        renderer: await readOutcome('/_roster/renderers/web-1/pool.toml', fixture.read('pool')),
      });
      await expect.poll(readBoth, { timeout: 30_000 }).toEqual({ application: instance, renderer: instance });
    } finally {
      client.close();
      stop.abort();
      await rendering;
    }
  });

  it('lists a configuration whose record is missing until an overlapping configuration replaces it', async () => {
    await putKeys({ ...STABLE_KEYS, [CONFIGURATION_KEY]: undefined });
    const { reader } = await importModule('releases/reader');
    expect(await reader.listConfigurations()).toEqual([PREFIX]);
    expect(await ctl('config', 'status')).toMatchObject({ code: 2, stdout: expect.stringContaining(PREFIX) });
    await ctl('config', 'publish', '/config/', '-m', 'replace');
    expect(await reader.listConfigurations()).toEqual(['/config/']);
    expect(await ctl('config', 'status')).toMatchObject({ code: 0 });
  });

  it('reports a damaged canary release instead of promoting it', async () => {
    await putKeys({ ...canaryOn('web-1'), [RELEASE_2]: 'junk' });
    const { stderr } = await ctl('config', 'publish', `${PREFIX}@2`);
    expect(stderr).toContain(`release 2 of ${PREFIX} is missing or damaged`);
    expect(stderr).toContain(`abort the canary first: rosterctl config abort ${PREFIX}`);
  });

  it('require force to overwrite drift in a console rollback', async () => {
    await putKeys({ ...STABLE_KEYS, [`${PREFIX}pool`]: '11' });
    const { reader } = await importModule('releases/reader');
    const { rollBack } = await importModule('releases/publish');
    const [configuration, record] = [await reader.readConfiguration(PREFIX), await reader.readRelease(PREFIX, 1)];
    await expect(rollBack(configuration, { number: 1, record }, '', false)).rejects.toThrow('overwrite drift in pool');
    expect(await getText(`${PREFIX}pool`)).toBe('11');
    await rollBack(configuration, { number: 1, record }, '', true);
    expect(await getText(`${PREFIX}pool`)).toBe('10');
  });

  it('reports which schema to remove when it blocks a console rollback', async () => {
    await putKeys({
      ...STABLE_KEYS,
      [`${PREFIX}pool`]: '11',
      [`/_roster/schemas/${PREFIX}`]: { properties: { pool: { type: 'integer', minimum: 11 } } },
    });
    const { reader } = await importModule('releases/reader');
    const { rollBack } = await importModule('releases/publish');
    const source = { number: 1, record: await reader.readRelease(PREFIX, 1) };
    await expect(rollBack(await reader.readConfiguration(PREFIX), source, '', true)).rejects.toMatchObject({
      message: expect.stringContaining('expected at least 11'),
      hint: expect.stringContaining(`schema at /_roster/schemas/${PREFIX},`),
    });
  });

  const aborters = {
    rosterctl: async () => expect(await ctl('config', 'publish', `${PREFIX}@1`)).toMatchObject({ code: 0 }),
    'the console': async () => {
      const { reader } = await importModule('releases/reader');
      const { abortCanary } = await importModule('releases/publish');
      await abortCanary(await reader.readConfiguration(PREFIX), 2, await reader.readRelease(PREFIX, 2));
    },
  };

  describe.each(Object.entries(aborters))('%s', (_name, abort) => {
    it.each([RELEASE_1, RELEASE_2])('aborts a canary even if %s is damaged', async (key) => {
      await putKeys({ ...canaryOn('web-1'), [key]: 'junk' });
      await abort();
      expect([await getText(CANARY_KEY), await getText(`${PREFIX}pool`)]).toEqual([undefined, '10']);
    });
  });

  const publishers = {
    rosterctl: async () => expect(await ctl('config', 'publish', PREFIX, '-m', 'repair')).toMatchObject({ code: 0 }),
    'the console': async () => {
      const { reader } = await importModule('releases/reader');
      await (await importModule('releases/publish')).publishCurrentValues(
        await reader.readConfiguration(PREFIX),
        'repair',
      );
    },
  };

  describe.each(Object.entries(publishers))('%s', (_name, publish) => {
    it.for(CASES.filter(({ status }) => status.isDamaged && status.canary === undefined))(
      'repairs $name and keeps all releases',
      async ({ keys }) => {
        await putKeys(keys);
        const before = [await getText(RELEASE_1), await getText(RELEASE_2)];
        const next = keys[RELEASE_2] === undefined ? 2 : 3;
        await publish();
        expect(await readWithRosterctl()).toEqual({ release: next, isDamaged: false, subscribers: [] });
        const after = [await getText(RELEASE_1), await getText(RELEASE_2)];
        expect(after.slice(0, next - 1)).toEqual(before.slice(0, next - 1));
      },
    );
  });
});
