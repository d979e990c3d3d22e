/**
 * A release that passes its health check but fails a fifth of its requests stops at one instance, behind each real proxy.
 * Only the soak tier uses default flags and checks the time, and it reports the failed requests.
 */
import { afterAll, describe, expect, it, type TestContext } from 'vitest';
import { sendRequest, startTraffic } from '../../../bench/outages/traffic.ts';
import { formatTable } from '../../../bench/report/tables.ts';
import { findPeer } from '../../support/peers.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { byTier, SOAK_ONLY, TIER } from '../../support/tier.ts';
import { Balancer } from '../routes/balancer.ts';
import { type Build, selectBuilds } from '../routes/builds.ts';
import { CONCURRENT_TEST_OPTIONS, Fleet, PREFIX, waitUntil } from './fleet.ts';
import { type HandWrittenProxy, startHandWrittenProxy } from './hand-written-proxy.ts';

const REQUESTS_PER_SECOND = byTier({ ci: 50, soak: 200 });
const SITE = 'web.test';
const HALT_MS_MAX = 15_000;
/** A canary analysis first sends too few requests to show these failures. */
const ANALYZED_HALT_MS_MAX = 45_000;

interface Rig {
  readonly store: RunningRoster;
  readonly fleet: Fleet;
  readonly context: TestContext;
}

/** Resolves with the port of a running load balancer. */
type Setup = (rig: Rig, name: string) => Promise<number>;

const generated =
  ({ proxy, program }: Build): Setup =>
  async ({ store, context }, name) => {
    if (program === undefined) context.skip();
    const balancer = new Balancer(proxy, program, name);
    context.onTestFinished(() => balancer.close());
    await balancer.open(store);
    await balancer.start();
    return balancer.httpPort;
  };

const handWritten =
  (proxy: HandWrittenProxy['proxy'], { program }: Build): Setup =>
  ({ fleet, context }, name) =>
    program === undefined ? context.skip() : startHandWrittenProxy(fleet, { proxy, program, name }, context);

const SETUPS = selectBuilds(['haproxy', 'nginx', 'caddy-newest']).flatMap(([name, build]) => {
  const setups: [string, Setup][] = [[name, generated(build)]];
  if (TIER === 'soak' && (name === 'nginx' || name === 'haproxy'))
    setups.push([`hand-written ${name}`, handWritten(name, build)]);
  return setups;
});

const PAIR = { size: 2, balancers: 1, isCanary: false };
const TEN = { ...PAIR, size: 10 };
const SCENARIOS = byTier<Record<string, typeof PAIR>>({
  ci: { 'two instances': PAIR },
  soak: {
    'ten instances': TEN,
    'two instances': PAIR,
    'two load balancers': { ...TEN, balancers: 2 },
    'a canary': { ...TEN, isCanary: true },
  },
});

const rows: string[][] = [];
afterAll(() => {
  if (TIER === 'soak')
    console.log(formatTable(['Proxy', 'Scenario', 'Seconds', 'Requests', 'Failed'], rows, [2, 3, 4]));
});

describe.for(SETUPS)('%s', { ...CONCURRENT_TEST_OPTIONS, concurrent: TIER === 'ci' }, ([name, setup]) => {
  it.for(Object.entries(SCENARIOS))(
    'halts a release with %s',
    async ([scenario, { size, balancers, isCanary }], context) => {
      const store = await startRoster();
      const fleet = await Fleet.start(context, Promise.resolve(store));
      await fleet.publishOk('good');
      fleet.setFault('bad', 'failing');
      // On a loaded machine, the turn must outlast a late finding.
      const minHealthy = byTier({ ci: '25s', soak: null });
      await fleet.add('registrator exec', size, { minHealthy, flags: ['--route', SITE, '--check-http', '/pool'] });
      await fleet.waitUntilServing('good');
      const names = Array.from({ length: balancers }, (_, at) => `lb${at + 1}`);
      const ports = await Promise.all(names.map((each) => setup({ store, fleet, context }, each)));
      await Promise.all([fleet.waitUntilSettled(), fleet.waitForReports()]);
      for (const port of ports)
        await waitUntil(async () => expect((await sendRequest('127.0.0.1', port, SITE)).ok).toBe(true));
      const stops = ports.map((port) =>
        startTraffic('127.0.0.1', port, { site: SITE, perSecond: REQUESTS_PER_SECOND / balancers }),
      );
      const stopTraffic = async () => (await Promise.all(stops.map((stop) => stop()))).flat();
      context.onTestFinished(async () => {
        await stopTraffic();
      });

      const { code, stderr } = await fleet.publish('bad', isCanary ? '--canary 1 --promote-after 1m' : '--wait');
      const haltedMs = Date.now();
      expect([code, stderr]).toEqual([
        1,
        expect.stringMatching(/web-\d+ .*failed \d+% of its requests.* previous values/s),
      ]);
      await fleet.waitUntilServing('good');
      const outcomes = await stopTraffic();
      expect(fleet.listInstancesByEvent('bad')).toHaveLength(1);
      if (isCanary) expect(await fleet.ctlOk(`history ${PREFIX}`)).toContain('1 of 10, failed');

      const elapsedMs = haltedMs - Number(fleet.read('first-request'));
      const failed = outcomes.filter(({ ok }) => !ok).length;
      rows.push([name, scenario, (elapsedMs / 1_000).toFixed(1), `${outcomes.length}`, `${failed}`]);
      const isAnalyzed = /^(haproxy|nginx)/.test(name);
      if (TIER === 'soak') expect(elapsedMs).toBeLessThan(isAnalyzed ? ANALYZED_HALT_MS_MAX : HALT_MS_MAX);
    },
  );
});

it('halts a release whose requests hang, by its canary analysis', CONCURRENT_TEST_OPTIONS, async (context) => {
  const store = await startRoster();
  const fleet = await Fleet.start(context, Promise.resolve(store));
  await fleet.publishOk('good');
  fleet.setFault('bad', 'stalling');
  await fleet.add('registrator exec', 2, { flags: ['--route', SITE, '--check-http', '/pool'] });
  await fleet.waitUntilServing('good');
  const [[, build]] = selectBuilds(['nginx']) as [[string, Build]];
  const port = await generated(build)({ store, fleet, context }, 'lb1');
  await Promise.all([fleet.waitUntilSettled(), fleet.waitForReports()]);
  const stop = startTraffic('127.0.0.1', port, { site: SITE, perSecond: 20 });
  context.onTestFinished(async () => {
    await stop();
  });
  await waitUntil(async () => expect(await fleet.ctlOk('route list --traffic')).toMatch(/ 2\/2 +\d\d /));

  const { code, stderr } = await fleet.publish('bad', '--wait');
  expect([code, stderr]).toEqual([1, expect.stringMatching(/after 0 of 2 .* returned to its previous values/s)]);
  expect(fleet.listInstancesByEvent('bad')).toHaveLength(1);
  expect(await fleet.ctlOk('events')).toContain('Rejected the new instances of web');
});

it('halts a release that answers 500 after at most 20 requests', SOAK_ONLY, async (context) => {
  const store = await startRoster();
  const fleet = await Fleet.start(context, Promise.resolve(store));
  await fleet.publishOk('good');
  fleet.setFault('bad', 'broken');
  await fleet.add('registrator exec', 3, { minHealthy: null, flags: ['--route', SITE, '--check-http', '/pool'] });
  await fleet.waitUntilServing('good');
  const ports = await Promise.all(
    (['haproxy', 'nginx'] as const).map((proxy) =>
      generated({ proxy, program: findPeer(proxy) })({ store, fleet, context }, proxy),
    ),
  );
  await Promise.all([fleet.waitUntilSettled(), fleet.waitForReports()]);
  const stops = ports.map((port) => startTraffic('127.0.0.1', port, { site: SITE, perSecond: 50 }));
  const stopTraffic = async () => (await Promise.all(stops.map((stop) => stop()))).flat();
  context.onTestFinished(async () => {
    await stopTraffic();
  });
  await waitUntil(async () => expect(await fleet.ctlOk('route list --traffic')).toMatch(/ 3\/3 +\d{2,3} /));

  expect((await fleet.publish('bad', '--wait')).code).toBe(1);
  await fleet.waitUntilServing('good');
  const failed = (await stopTraffic()).filter(({ ok }) => !ok).length;
  console.info(`${failed} requests failed`);
  expect(fleet.listInstancesByEvent('bad')).toHaveLength(1);
  expect(failed).toBeLessThanOrEqual(20);
});
