/** For random fleets, `rosterctl failing`, the metric, a fresh tab and a tab that was open all along agree. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { toByteString } from '../../core/util/bytes.ts';
import type { Context } from '../../ctl/context/context.ts';
import { describeProblems } from '../../ctl/commands/diagnose/issues.ts';
import type { AnyProblem } from '../../model/problems/problem.ts';
import { formatPublishedKey } from '../../model/renderer-report.ts';
import { DEFAULT_POLICY } from '../../model/routes/policy.ts';
import { formatNodeDrainKey, NODE_DRAIN_RECORD } from '../../model/services/node-drain.ts';
import { formatFindingPrefix } from '../../model/traffic/records.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { buildInstanceKeys, buildProcessKeys, type Keys } from '../model/fleet/keys.ts';
import { type EmbeddedStore, startEmbedded } from '../support/embedded.ts';

const SINCE = '2026-03-03T07:12:04.000Z';
const HARMLESS = ['up', 'stopped', 'drained', 'sick in maintenance', 'on a drained node that is off'] as const;
const FAULTS = ['unhealthy', 'crashed', 'expired', 'lost', 'invalid', 'slow', 'held'] as const;
type Fate = (typeof HARMLESS | typeof FAULTS)[number];

const fleets = fc.record({
  services: fc.array(
    fc.record({
      fates: fc.array(fc.oneof(fc.constantFrom<Fate>(...HARMLESS), fc.constantFrom<Fate>(...FAULTS)), {
        minLength: 1,
        maxLength: 3,
      }),
      route: fc.constantFrom('own', 'own', 'own', 'shared', 'mistyped'),
    }),
    { maxLength: 4 },
  ),
  file: fc.constantFrom({}, {}, { state: 'failed', error: 'check: no', failedAt: SINCE }, { onDisk: 'differs' }),
});
type RandomFleet = typeof fleets extends fc.Arbitrary<infer T> ? T : never;

function buildInstance(name: string, node: string, route: string, fate: Fate): Keys {
  const id = `${node}:${name}:80`;
  const register = (state: 'up' | 'failing' | 'draining' | 'maintenance') =>
    buildInstanceKeys(name, node, { state, routes: [route] });
  const fail = (exited?: true) => ({
    [`/_roster/failures/${name}/${id}`]: JSON.stringify({
      since: SINCE,
      address: '10.0.0.1:80',
      agent: node,
      exited,
      checks: [{ check: 'tcp', since: SINCE, output: 'no' }],
    }),
  });
  const override = (state: string) => ({ [`/_roster/overrides/${name}/${id}`]: JSON.stringify({ state }) });
  const marker = {
    [`/_roster/holds/instances/${name}/${id}`]: JSON.stringify({
      leases: { '/catalog/': '7' },
      writer: node,
      writtenMs: 1,
    }),
  };
  const vanished = buildProcessKeys(node, { instances: 1, services: { [name]: 1 } }, false);
  const finding = { node: 'lb', route, instance: id, endpoints: ['10.0.0.1:80'], cause: 'connection', sinceMs: 1 };
  const holds = [{ service: name, instances: [id], since: SINCE }];
  return {
    up: register('up'),
    stopped: {},
    drained: { ...register('draining'), ...override('draining') },
    'sick in maintenance': { ...register('maintenance'), ...override('maintenance'), ...fail() },
    'on a drained node that is off': { ...marker, ...vanished, [formatNodeDrainKey(node)]: NODE_DRAIN_RECORD },
    unhealthy: { ...register('failing'), ...fail() },
    crashed: fail(true),
    expired: marker,
    lost: vanished,
    invalid: { [`/catalog/${name}/${id}`]: '{' },
    slow: { ...register('up'), [`${formatFindingPrefix(name, id)}lb`]: JSON.stringify(finding) },
    held: { ...marker, ...buildProcessKeys(`reader-${node}`, { role: 'renderer', holds }) },
  }[fate];
}

function buildKeys({ services, file }: RandomFleet): Keys {
  const named = services.map(({ fates, route: kind }, at) => {
    const route = { own: `s${at}.test`, shared: 'shared.test', mistyped: `s${at}.test:stirp` }[kind];
    return { service: `s${at}`, route, fates };
  });
  const instances = named.flatMap(({ service, route, fates }) =>
    fates.map((fate, at) => buildInstance(service, `${service}-h${at}`, route, fate)),
  );
  const retained = named.map(({ service }) => ({ service, route: `${service}.test` }));
  const routing = { policy: DEFAULT_POLICY, retained, held: [], refused: [], certificateProblems: [] };
  const report = { resource: 'r', dest: '/lb.conf', prefixes: [], reloads: 1, state: 'ok', otherServices: {}, routing };
  return Object.assign({ [formatPublishedKey('lb', 'r')]: JSON.stringify({ ...report, ...file }) }, ...instances);
}

interface Pair {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
}

/** Browser modules are imported dynamically because their types are not available to the tests. */
async function openTab() {
  vi.resetModules();
  const load = (path: string) => import(/* @vite-ignore */ `${import.meta.dirname}/../../console/${path}.ts`);
  const [records, services, traffic] = [
    await load('fleet/records'),
    await load('fleet/services'),
    await load('fleet/traffic'),
  ];
  const { listedProblems, recordProblems } = await load('fleet/record-problems');
  const mirrors = [
    [services.mirror, /^\/(catalog|services)\//],
    [records.failures, /^\/_roster\/failures\//],
    [records.markers, /^\/_roster\/holds\/instances\//],
    [records.nodeRecords, /^\/_roster\/nodes\//],
    [(await load('store/overrides')).mirror, /^\/_roster\/overrides\//],
    [(await load('store/templates')).mirror, new RegExp(`^${formatPublishedKey('lb', '')}`)],
    [traffic.trafficMirror, /^\/_roster\/traffic\//],
  ];
  return (pairs: readonly Pair[]) => {
    for (const [mirror, pattern] of mirrors) {
      mirror.pairs.value = new Map(pairs.filter(({ key }) => pattern.test(key)).map((pair) => [pair.key, pair]));
      mirror.state.value = 'ready';
    }
    const shown: { title: string; sources: AnyProblem[] }[] = recordProblems.value;
    const sources = shown.flatMap((each) => each.sources);
    expect(sources).toHaveLength(listedProblems.value.length);
    return { titles: shown.map(({ title }) => title), sources };
  };
}

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client.close();
  await store.stop();
});

/** Unchanged keys keep their objects, as in a mirror. */
async function replaceKeys(keys: Keys, before: readonly Pair[]): Promise<Pair[]> {
  const kept = new Map(before.filter(({ key, value }) => keys[key] === value).map((pair) => [pair.key, pair]));
  for (const { key } of before) if (!kept.has(key)) await client.delete(key);
  for (const [key, value] of Object.entries(keys)) if (!kept.has(key)) await client.put(key, value);
  return (await client.getPrefix('/')).kvs.map(
    ({ key, value, create_revision: createRevision }) =>
      kept.get(key) ?? { key, value: toByteString(value), createRevision, modRevision: createRevision, lease: '0' },
  );
}

const readJson = async (...args: string[]) =>
  JSON.parse((await rosterctl(['--endpoints', store.endpoint, '-w', 'json', ...args])).stdout);
const sortAsText = (items: readonly unknown[]) => items.map((item) => JSON.stringify(item)).sort();

async function readMetric(): Promise<number[]> {
  const text = await (await fetch(`http://${store.endpoint}/metrics`)).text();
  return ['critical', 'warning'].map((name) =>
    Number(RegExp(`^roster_fleet_problems.*"${name}"} (\\d+)`, 'm').exec(text)?.[1]),
  );
}

it('lists the same problems everywhere, and one for every 503 that nobody has asked for', async () => {
  const oldTab = await openTab();
  let pairs: Pair[] = [];
  const kinds = new Set<string>();
  for (const [round, fleet] of (await fc.sample(fleets, { seed: 7, numRuns: 60 })).entries()) {
    pairs = await replaceKeys(buildKeys(fleet), pairs);
    const [seen, fresh] = [oldTab(pairs), (await openTab())(pairs)];
    expect(seen).toEqual(fresh);
    const issues = await describeProblems({ client, call: {} } as unknown as Context, seen.sources);
    expect(sortAsText(await readJson('failing'))).toEqual(sortAsText(issues));
    for (const { kind } of seen.sources) kinds.add(kind);

    const routes: { service: string; status: string }[] = await readJson('route', 'list');
    for (const [at, { fates, route }] of fleet.services.entries()) {
      const isFaulty = fates.some((fate) => FAULTS.some((fault) => fault === fate));
      const listed = await readJson('failing', `s${at}`);
      const isNamed = seen.titles.some((title) => title.includes(`s${at}`));
      if (isFaulty) expect([listed.length > 0, isNamed]).toEqual([true, true]);
      else if (route === 'own' && !('error' in fleet.file) && !('onDisk' in fleet.file))
        expect([listed, isNamed]).toEqual([[], false]);
      const hasOutage = routes.some(
        ({ service, status }) => service === `s${at}` && /^(retained|no healthy)/.test(status),
      );
      const hasFailed = fates.some((fate) => fate !== 'held' && FAULTS.some((fault) => fault === fate));
      if (hasOutage && hasFailed && route === 'own')
        expect(listed).toContainEqual(expect.objectContaining({ kind: 'route', name: `s${at}.test` }));
      const isRefused = routes.some(({ service, status }) => service === `s${at}` && status === 'invalid');
      if (isRefused) expect(isNamed).toBe(true);
    }

    if (round % 15 !== 14) continue;
    const count = (severity: string) => seen.sources.filter((each) => each.severity === severity).length;
    await expect.poll(readMetric, { interval: 200 }).toEqual([count('critical'), count('warning')]);
  }
  expect([...kinds].sort().join(' ')).toBe('expired file hold invalid lost outage route traffic unhealthy unreachable');
});
