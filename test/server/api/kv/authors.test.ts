import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMember } from '../security/member.ts';
import { send } from './http-requests.ts';

interface Change {
  type: string;
  key: string;
  modRevision: number;
  author: { time: string; name?: string; kind: string; reason?: string } | null;
}

let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start();
});
afterAll(() => member.stop());

const get = async (path: string) => (await send(member.url, path)).json;
const put = (path: string, body: string, name: string, reason = '') =>
  send(member.url, path, {
    method: 'PUT',
    headers: { 'X-Roster-Author': name, ...(reason !== '' && { 'X-Roster-Reason': reason }) },
    body,
  });

describe('change authorship over plain HTTP', () => {
  it('lists the changes to a key and paginates the changes under a prefix', async () => {
    await put('/kv/a/1', 'x', 'ann@pc', 'first');
    await put('/kv/a/2', 'x', 'bob@pc', encodeURIComponent('größer'));
    await send(member.url, '/kv/a/1', { method: 'DELETE' });
    const { changes } = (await get('/kv/a/1?history')) as unknown as { changes: Change[] };
    const time = expect.stringMatching(/^2\d{3}-\d\d-\d\dT.*Z$/);
    expect(changes).toEqual([
      { type: 'delete', key: 'a/1', modRevision: 4, author: { time, kind: 'unknown' } },
      { type: 'put', key: 'a/1', modRevision: 2, author: { time, name: 'ann@pc', kind: 'claimed', reason: 'first' } },
    ]);
    const page = (await get('/kv/a/?history&prefix&limit=2')) as unknown as { changes: Change[]; next: string };
    expect(page.changes.map(({ modRevision }) => modRevision)).toEqual([4, 3]);
    expect(page.changes[1]!.author!.reason).toBe('größer');
    const last = await get(`/kv/a/?history&prefix&limit=2&cursor=${page.next}`);
    expect((last.changes as Change[]).map(({ modRevision }) => modRevision)).toEqual([2]);
    expect(last).not.toHaveProperty('next');
    expect(await get('/kv/none?history')).toEqual({ changes: [], revision: 4 });
  });

  it('includes authors in get, list and watch responses on request', async () => {
    await put('/kv/b/1', 'x', 'ann@pc');
    const author = { name: 'ann@pc', kind: 'claimed' };
    expect(await get('/kv/b/1?authors')).toMatchObject({ key: 'b/1', value: 'x', author });
    expect(await get('/kv/b/?prefix&authors')).toMatchObject({ kvs: [{ key: 'b/1', author }] });
    expect(await get('/kv/b/?prefix')).not.toHaveProperty('kvs.0.author');
    const { revision } = (await get('/kv/b/1?authors')) as { revision: number };
    const watch = await fetch(`${member.url}/kv/b/1?watch&authors&rev=${revision}`);
    const reader = watch.body!.getReader();
    let text = '';
    while (text.split('\n').length < 3) text += Buffer.from((await reader.read()).value!).toString();
    await reader.cancel();
    expect(JSON.parse(text.split('\n')[1]!)).toMatchObject({ type: 'events', author, events: [{ key: 'b/1' }] });
  });

  it('reads the state as of a given time', async () => {
    await put('/kv/c', 'old', 'ann');
    const { author } = (await get('/kv/c?authors')) as unknown as Change;
    const written = Date.parse(author!.time);
    while (Date.now() <= written) await new Promise((resolve) => setImmediate(resolve));
    await put('/kv/c', 'new', 'ann');
    expect((await send(member.url, `/kv/c?at=${author!.time}`)).text).toBe('old');
    expect((await send(member.url, `/kv/c?at=${Date.now()}`)).text).toBe('new');
    expect(await get(`/kv/c?prefix&at=${written}`)).toMatchObject({ kvs: [{ value: 'old' }] });
    const early = await send(member.url, '/kv/c?at=2020-01-01T00:00:00Z');
    expect([early.status, early.json.error]).toEqual([410, 'no history is available for 2020-01-01T00:00:00.000Z']);
    expect(early.json.hint).toMatch(/^History starts at 2/);
    expect((await send(member.url, '/kv/c?at=yesterday')).json).toMatchObject({ code: 'BadParameter' });
    expect((await send(member.url, `/kv/c?at=${written}&rev=2`)).json).toMatchObject({ code: 'BadParameter' });
  });

  it('includes writes made through the v2 API', async () => {
    const headers = { 'X-Roster-Author': 'old@pc' };
    const body = new URLSearchParams({ value: 'x' });
    expect((await fetch(`${member.url}/v2/keys/old/1`, { method: 'PUT', headers, body })).status).toBe(201);
    expect(await get('/kv//old/1?history')).toMatchObject({ changes: [{ author: { name: 'old@pc' } }] });
  });

  it('rejects an author name that is too long', async () => {
    const { status, json } = await put('/kv/d', 'x', 'n'.repeat(129));
    expect(status).toBe(400);
    expect(json.error).toBe('the x-roster-author header is too long: 129 bytes (limit 128)');
  });
});
