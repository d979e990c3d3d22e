import { expect, it } from 'vitest';
import { EventFeed } from '../../../model/events/feed.ts';
import { TimelineReader } from '../../../model/events/reader.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import type { ServiceState } from '../../../model/services/instance.ts';
import { describeAll, MemoryHistory } from './history.ts';

const instance = (id: string, state?: ServiceState) => ({
  [`/catalog/web/${id}`]: state && JSON.stringify({ ip: '10.0.0.1', port: 80, state }),
});
const failure = (fields: object) => ({
  '/_roster/failures/web/1': JSON.stringify({
    since: 'now',
    address: '10.0.0.1:80',
    agent: 'a',
    checks: [{ check: 'tcp', output: 'gone' }],
    ...fields,
  }),
});
const route = (node: string, state: string) => ({
  [`/_roster/traffic/web/routes/${node}`]: JSON.stringify({ node, routes: [{ route: 'web.test', state }] }),
});

/** Returns a function that reads twice, so that everything has settled, and resolves with the new entries. */
async function follow(history: MemoryHistory, limit = 1_000) {
  const limits = { scanned: limit, records: limit, bytes: 1_000_000 };
  const reader = new TimelineReader(history, { roots: DEFAULT_ROOTS, limits });
  let last = history.revision;
  const feed = new EventFeed(await reader.read(2, last), last, history.nowMs ?? 0);
  const take = async () => {
    const first = last + 1;
    last = history.revision;
    return feed.take(await reader.read(first, last), last, history.nowMs ?? 0);
  };
  return async () => [...(await take()), ...(await take())];
}

it('reports a deregistration that follows the printed withdrawal, at its own revision', async () => {
  const history = new MemoryHistory();
  history.write({ ...instance('1', 'up'), ...instance('2', 'up') });
  const take = await follow(history);
  history.write({ ...instance('1', 'draining'), ...instance('2', 'draining') });
  expect(await take()).toMatchObject([{ kind: 'instance-withdrawn' }]);
  for (const id of ['2', '1']) {
    history.write(instance(id));
    expect(await take()).toMatchObject([
      { kind: 'instance-stopped', instances: [{ id }], change: { revision: history.revision } },
    ]);
  }
  expect(await take()).toEqual([]);
});

it('reports a slow load balancer on its own', async () => {
  const history = new MemoryHistory();
  history.write(route('lb-1', 'conflict'));
  const take = await follow(history);
  history.write(route('lb-2', 'conflict'));
  expect(describeAll(await take())).toEqual(['Route web.test of web has a problem on lb-2: conflict']);
});

it.each([
  ['a late crash record', instance('1'), failure({ exited: true }), ['web/1 (10.0.0.1:80) crashed: gone']],
  ['late check output', instance('1', 'failing'), failure({}), ['web/1 (10.0.0.1:80) became unhealthy: tcp: gone']],
  ['nothing for the deregistration after a crash', failure({ exited: true }), instance('1'), []],
])('reports %s', async (_, first, second, expected) => {
  const history = new MemoryHistory();
  history.write(instance('1', 'up'));
  const take = await follow(history);
  history.write(first);
  expect(await take()).toHaveLength(1);
  history.write(second);
  expect(describeAll(await take())).toEqual(expected);
});

it('counts repeated writes once a minute, also after the reader has dropped the first ones', async () => {
  const history = new MemoryHistory();
  history.write({ '/counter': 'x' }, {});
  const take = await follow(history, 5);
  const lines: string[] = [];
  for (let count = 0; count < 9; count++) {
    history.write({ '/counter': String(count) }, {});
    lines.push(...describeAll(await take()));
    history.wait(20_000);
  }
  history.wait(60_000);
  lines.push(...describeAll(await take()));
  const thrice = 'Changed /counter, 3 times';
  expect(lines).toEqual(['Changed /counter', thrice, thrice, 'Changed /counter, 2 times']);
});

it('does not report an old event again when the reader drops its first write', async () => {
  const history = new MemoryHistory();
  const take = await follow(history, 3);
  for (const state of ['up', 'draining', undefined] as const) history.write(instance('1', state));
  await take();
  for (const id of ['2', '3']) {
    history.write(instance(id, 'up'));
    expect(describeAll(await take())).toEqual([`web/${id} (10.0.0.1:80) registered`]);
  }
});
