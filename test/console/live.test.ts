import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { TestMember } from '../server/api/security/member.ts';
import { Browser } from './browser.ts';

let member: TestMember;
let browser: Browser;
beforeAll(async () => {
  member = await TestMember.start();
  browser = new Browser(member.url);
  await browser.open();
});
afterAll(() => member.stop());

/** Opens watches on all keys over one WebSocket and collects the responses as they arrive. */
async function watchAll(...requests: readonly { watch_id: string; newest?: number; people?: boolean }[]) {
  const { cookie } = browser.headers;
  const socket = new WebSocket(`${member.url}/console/api/live`, { headers: { cookie: cookie! } });
  const responses: Record<string, unknown>[] = [];
  socket.on('message', (data: Buffer) => responses.push(...(JSON.parse(data.toString()).responses ?? [])));
  await new Promise((resolve) => socket.once('open', resolve));
  socket.send(JSON.stringify({ token: browser.token }));
  for (const { watch_id, ...options } of requests) {
    const create_request = { watch_id, key: btoa('\0'), range_end: btoa('\0') };
    socket.send(JSON.stringify({ create_request, ...options }));
  }
  await expect.poll(() => responses.filter(({ created }) => created).length).toBe(requests.length);
  return { socket, of: (id: string) => responses.filter((response) => response.watch_id === id && !response.created) };
}

it('sends only the newest changes if the watch requests it, and reports how many were skipped', async () => {
  const { socket, of } = await watchAll({ watch_id: '1', newest: 2 }, { watch_id: '2' });
  const names = ['a', 'b', 'c', 'd', 'e'];
  const success = names.map((name) => ({ request_put: { key: btoa(name), value: btoa(name) } }));
  expect((await browser.post('/v3/kv/txn', { success })).status).toBe(200);
  await expect.poll(() => [of('1').length, of('2').length]).toEqual([1, 1]);
  const extractKeys = (events: unknown) => (events as { kv: { key: string } }[]).map(({ kv }) => atob(kv.key));
  expect(of('1')[0]).toMatchObject({ skipped: '3', header: { revision: '2' } });
  expect(extractKeys(of('1')[0]!.events)).toEqual(['d', 'e']);
  expect(of('2')[0]).not.toHaveProperty('skipped');
  expect(extractKeys(of('2')[0]!.events)).toEqual(names);

  socket.send(JSON.stringify({ cancel_request: { watch_id: '1' } }));
  await expect.poll(() => of('1').at(-1)).toMatchObject({ canceled: true });
  socket.close();
});

it('counts every skipped change during a flood of writes', async () => {
  const { socket, of } = await watchAll({ watch_id: '1', newest: 3 });
  const count = 200;
  await Promise.all(
    Array.from({ length: count }, (_, i) => browser.post('/v3/kv/put', { key: btoa(`flood/${i}`), value: '' })),
  );
  const seen = () =>
    of('1').reduce((sum, { events, skipped }) => sum + (events as object[]).length + Number(skipped ?? 0), 0);
  await expect.poll(seen).toBe(count);
  expect(Math.max(...of('1').map(({ events }) => (events as object[]).length))).toBeLessThanOrEqual(3);
  socket.close();
});

it('sends changes by users even if automated writes far outnumber them', async () => {
  const { socket, of } = await watchAll({ watch_id: '1', newest: 5, people: true });
  const put = (name: string, author: string) =>
    browser.post('/v3/kv/put', { key: btoa(name), value: '' }, { 'x-roster-author': author });
  const flood = (round: number) =>
    Promise.all(Array.from({ length: 30 }, (_, i) => put(`flood/${round}/${i}`, i % 2 === 0 ? '' : 'registrator@a')));
  const users = ['ann', 'ben', 'cleo', 'dora'];
  await Promise.all(users.flatMap((name, i) => [put(`by/${name}`, name), flood(i)]));
  const seen = () =>
    of('1').flatMap(({ events }) => (events as { kv: { key: string } }[]).map(({ kv }) => atob(kv.key)));
  const count = () => of('1').reduce((sum, { skipped }) => sum + Number(skipped ?? 0), seen().length);
  await expect.poll(count).toBe(users.length * 31);
  expect(
    seen()
      .filter((key) => key.startsWith('by/'))
      .sort(),
  ).toEqual(users.map((name) => `by/${name}`));
  expect(new Set(seen()).size).toBe(seen().length);
  socket.close();
});

it('buffers at most a few hundred kilobytes of changes per page, regardless of the requested count', async () => {
  const { socket, of } = await watchAll({ watch_id: '1', newest: 1_000_000_000 });
  const value = Buffer.alloc(100_000, 'v').toString('base64');
  const success = ['a', 'b', 'c', 'd', 'e'].map((name) => ({ request_put: { key: btoa(name), value } }));
  expect((await browser.post('/v3/kv/txn', { success })).status).toBe(200);
  await expect.poll(() => of('1')).toHaveLength(1);
  expect(of('1')[0]).toMatchObject({ skipped: '3', events: [expect.anything(), expect.anything()] });
  socket.close();
});
