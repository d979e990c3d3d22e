import { hostname, userInfo } from 'node:os';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatAgentAuthor, formatDefaultAuthor } from '../../../client/etcd/author-name.ts';
import { type Client, connect, type PastChange, type RosterClient } from '../../../client/index.ts';
import { buildAuthorshipHeaders } from '../../../client/options/authorship.ts';
import { AUTHOR_BYTES_MAX, AUTHOR_HEADER, REASON_BYTES_MAX, REASON_HEADER } from '../../../core/wire/history.ts';
import { type Store, stores } from '../../ctl/stores.ts';

const collect = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
};
const formatChange = ({ type, key, created, author: { name, kind, reason } }: PastChange) =>
  [type, key, created, kind, name, reason].join(' ').trim();

describe('authorship', () => {
  it('defaults the author to user@host, using the invoking user under sudo', () => {
    expect(formatDefaultAuthor({})).toBe(`${userInfo().username}@${hostname()}`);
    expect(formatDefaultAuthor({ SUDO_USER: 'ann' })).toBe(`ann@${hostname()}`);
    expect(formatDefaultAuthor({ SUDO_USER: 'é'.repeat(200) })).toHaveLength(AUTHOR_BYTES_MAX);
    expect(formatAgentAuthor('registrator')).toBe(`registrator@${hostname()}`);
  });

  it('encodes the author and reason in the format the server expects', () => {
    const createError = (text: string) => new Error(text);
    const longest = { author: 'n'.repeat(AUTHOR_BYTES_MAX), reason: 'é'.repeat(REASON_BYTES_MAX / 2) };
    expect(buildAuthorshipHeaders(longest, createError)).toEqual({
      [AUTHOR_HEADER]: longest.author,
      [REASON_HEADER]: encodeURIComponent(longest.reason),
    });
    expect(buildAuthorshipHeaders({ author: '', reason: '' }, createError)).toEqual({});
    expect(() => buildAuthorshipHeaders({ author: `${longest.author}n` }, createError)).toThrow(
      'author is too long: 129 bytes (the limit is 128)',
    );
    expect(() => buildAuthorshipHeaders({ reason: 'two\nlines' }, createError)).toThrow(
      'reason must be a single line of text',
    );
    expect(() => buildAuthorshipHeaders({ reason: 5 as never }, createError)).toThrow(
      'reason must be a string, not number',
    );
  });
});

describe.each(stores)('key history on %s', (name, start) => {
  const isRoster = name === 'Roster';
  let store: Store;
  let client: RosterClient;
  beforeAll(async () => {
    store = await start();
    client = connect({ endpoints: [store.endpoint], author: 'ann@pc' });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('is listed newest first, with author and reason', async () => {
    await client.put('/h/a', '1', { reason: 'first try' });
    await client.put('/h/b', '1', { ifRevision: 0, reason: 'größer' });
    await client.put('/h/a', '2');
    await client.delete('/h/a', { reason: 'not needed' });
    await client.put('/_roster/x', '1');
    const lines = (
      isRoster
        ? ['claimed ann@pc not needed', 'claimed ann@pc', 'claimed ann@pc größer', 'claimed ann@pc first try']
        : Array(4).fill('unknown')
    ) as string[];
    const expected = ['delete /h/a false', 'put /h/a false', 'put /h/b true', 'put /h/a true'].map(
      (text, i) => `${text} ${lines[i]}`,
    );
    const prefix = { prefix: true };
    expect((await collect(client.history('/h/', prefix))).map(formatChange)).toEqual(expected);
    expect((await collect(client.history('/h/', { ...prefix, pageSize: 1 }))).map(formatChange)).toEqual(expected);
    expect((await collect(client.history('/h/a'))).map(formatChange)).toEqual(
      expected.filter((line) => line.includes('/h/a')),
    );
    expect((await collect(client.namespace('/h').history('/b'))).map(formatChange)).toEqual([
      expected[2]!.replace('/h/b', '/b'),
    ]);
    expect(await collect(client.history('/', prefix))).toHaveLength(4);
    expect(await collect(client.history('/', { ...prefix, own: true }))).toHaveLength(5);
    expect(await collect(client.history('/_roster/', prefix))).toHaveLength(1);
    expect(await collect(client.history('/none'))).toEqual([]);
    await client.put('/_roster/overrides/shop/a', '{"state":"draining"}', { reason: 'new disk' });
    expect(await collect(client.history('/', prefix))).toHaveLength(5);
    await client.delete('/_roster/overrides/shop/a');
  });

  it('keeps the latest change to an existing key after a compaction', async () => {
    for (const value of ['1', '2']) await client.put('/c/old', value);
    await client.put('/c/gone', '1');
    await client.delete('/c/gone');
    const revision = await client.put('/c/new', '1');
    await (client.etcd as Client).compact(revision);
    await client.put('/c/new', '2');
    const found = (await collect(client.history('/c/', { prefix: true }))).map(
      ({ key, created }) => `${key} ${created}`,
    );
    expect(found).toEqual(['/c/new false', '/c/new true', '/c/old false']);
    expect(await collect(client.history('/c/old'))).toHaveLength(1);
    expect(await collect(client.history('/c/gone'))).toEqual([]);
  });

  it('includes authors in entries and changes on request', async () => {
    const author = isRoster
      ? { time: expect.any(Date), name: 'ann@pc', kind: 'claimed', reason: 'why' }
      : { time: undefined, name: undefined, kind: 'unknown', reason: undefined };
    const changes = client.watch('/e', { authors: true });
    await changes.started;
    await client.put('/e', '1', { reason: 'why' });
    await client.delete('/e', { reason: 'why' });
    await client.put('/e', '2', { reason: 'why' });
    for (const type of ['put', 'delete', 'put']) {
      expect((await changes.next()).value).toMatchObject({ type, author });
    }
    await changes.return();
    expect((await client.getEntry('/e', { authors: true }))!.author).toEqual(author);
    expect(await client.getEntry('/e')).not.toHaveProperty('author');
    expect((await client.list('/e', { authors: true }).toArray())[0]!.author).toEqual(author);
    expect((await client.namespace('/').getEntry('e', { authors: true }))!.author).toEqual(author);
  });

  it('supports point-in-time reads', async () => {
    await client.put('/t', 'before');
    if (!isRoster) {
      await expect(client.get('/t', { at: new Date() })).rejects.toThrow('this cluster does not record timestamps');
      return;
    }
    const { time } = (await client.getEntry('/t', { authors: true }))!.author!;
    while (Date.now() <= time!.getTime()) await new Promise((resolve) => setTimeout(resolve, 1));
    await client.put('/t', 'after');
    expect(await client.get('/t', { at: time! })).toBe('before');
    expect(await client.get('/t', { at: new Date() })).toBe('after');
    expect((await client.list('/t', { at: time! }).toArray()).map(({ value }) => value)).toEqual(['before']);
    await expect(client.get('/t', { at: new Date(0) })).rejects.toThrow(
      /^no history is available for 1970-01-01T00:00:00.000Z: timestamped history starts at 20/,
    );
    await expect(client.get('/t', { at: 'yesterday' as never })).rejects.toThrow('at must be a valid Date');
  });
});
