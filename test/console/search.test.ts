import { Hono } from 'hono';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { rpcs } from '../../core/rpc/table.ts';
import { LocalRpcClient } from '../../lib/grpc/call/local-rpc-client.ts';
import { stream } from '../../lib/grpc/call/service.ts';
import { EXPRESSION_SEARCHES_MAX } from '../../server/console/regex-search.ts';
import { mountSearch } from '../../server/console/search.ts';
import { send } from '../server/api/kv/http-requests.ts';
import { TestMember } from '../server/api/security/member.ts';
import { Browser } from './browser.ts';

let member: TestMember;
let browser: Browser;
beforeAll(async () => {
  member = await TestMember.start();
  browser = new Browser(member.url);
  await browser.open();
  const put = (key: string, body: string) => send(member.url, `/kv/${key}`, { method: 'PUT', body });
  await put('fruit/apple', 'a red Apple');
  await put('fruit/pear', 'green');
  await put('long', 'a'.repeat(40_000));
  await put('slow', 'a'.repeat(60));
});
afterAll(() => member.stop());

const buildSearchPath = (q: string, extraQuery = '') => `/console/api/search?q=${encodeURIComponent(q)}${extraQuery}`;

/** Runs a search and returns the parsed lines of the response. */
async function search(q: string, extraQuery = ''): Promise<Record<string, unknown>[]> {
  const { status, text } = await browser.send(buildSearchPath(q, extraQuery));
  expect(status).toBe(200);
  return text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}

const prefix = `&prefix=${encodeURIComponent(btoa('fruit/'))}`;

it('finds strings and regular expressions in keys and values', async () => {
  const apple = { key: btoa('fruit/apple'), before: 'a red ', match: 'Apple', after: '' };
  const end = { more: false, searched: 2 };
  expect(await search('apple', prefix)).toEqual([apple, end]);
  expect(await search('ap+le$', `${prefix}&regex`)).toEqual([apple, end]);
  expect(await search('^fruit/p', `${prefix}&regex&in=keys`)).toEqual([{ key: btoa('fruit/pear') }, end]);
});

it('matches all words in any order across the key and value', async () => {
  const end = { more: false, searched: 2 };
  const apple = { key: btoa('fruit/apple'), before: 'a ', match: 'red', after: ' Apple' };
  expect(await search('red fruit', prefix)).toEqual([apple, end]);
  expect(await search('fruit/a "red apple"', prefix)).toEqual([{ ...apple, match: 'red Apple', after: '' }, end]);
  expect(await search('"apple red"', prefix)).toEqual([end]);
  expect(await search('red green', prefix)).toEqual([end]);
  expect(await search('red fruit', `${prefix}&in=values`)).toEqual([end]);
  expect((await browser.send(buildSearchPath('a '.repeat(30)))).status).toBe(200);
  expect((await browser.send(buildSearchPath(Array.from({ length: 21 }, (_, i) => i).join(' ')))).status).toBe(400);
});

it('returns an error if a regular expression fails on a value or times out', async () => {
  const deep = `${'('.repeat(300)}a${')'.repeat(300)}*`;
  // Overflows the regex engine's stack, or times out on a slow machine.
  expect(await search(deep, '&regex&in=values')).toEqual([
    expect.objectContaining({ error: expect.stringContaining('try a simpler pattern') }),
  ]);
  expect(await search('^(a+)+$x', '&regex&in=values&prefix=c2xvdw==')).toEqual([
    expect.objectContaining({ error: expect.stringContaining('timed out') }),
  ]);
  expect(await search('red', '&regex')).toHaveLength(2);
});

it('rejects a regex search while too many are open, until a client disconnects', async () => {
  // The range stream never ends, so the searches stay open.
  const handler = { message: () => {}, halfClose: () => {}, cancel: () => {} };
  const app = new Hono();
  mountSearch(app, new LocalRpcClient([stream(rpcs.rangeStream, () => handler)]));
  const request = async (extraQuery: string) => app.request(`/search?q=a${extraQuery}`);
  const open: Response[] = [];
  for (let i = 0; i < EXPRESSION_SEARCHES_MAX; i++) open.push(await request('&regex'));
  expect(open.map(({ status }) => status)).toEqual(Array(EXPRESSION_SEARCHES_MAX).fill(200));
  const rejected = await request('&regex');
  expect([rejected.status, await rejected.json()]).toEqual([429, expect.objectContaining({ code: 'TooManySearches' })]);
  expect((await request('')).status, 'a plain text needs no thread').toBe(200);
  await open[0]!.body!.cancel();
  expect([(await request('&regex')).status, (await request('&regex')).status]).toEqual([200, 429]);
});
