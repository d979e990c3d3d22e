import { describe, expect, it } from 'vitest';
import { parseEndpoint } from '../../../client/transport/address.ts';
import { isMemberAddress, LEARNED_URLS_MAX, selectMemberUrls } from '../../../client/transport/member-urls.ts';

const select = (configured: string, ...clientURLs: string[]) =>
  selectMemberUrls([{ clientURLs, isLearner: false }], [parseEndpoint(configured, false)]);

describe('selectMemberUrls', () => {
  it.each([
    'http://localhost:2379',
    'http://LOCALHOST.:2379',
    'http://a.localhost:2379',
    'http://127.1:2379',
    'http://[::1]:2379',
    'http://[::ffff:127.0.0.1]:2379',
  ])('accepts %s only from a cluster on this host', (url) => {
    expect(select('10.0.0.1', url)).toEqual([]);
    expect(select('127.0.0.1', url)).toEqual([url]);
  });

  it.each([
    'http://0.0.0.0:2379',
    'http://0:2379',
    'http://[::]:2379',
    'http://[fe80::1]:2379',
    'unix:///run/roster.sock',
    'http://a:b@10.0.0.2:2379',
    'http://10.0.0.2:99999',
    '10.0.0.2:2379',
    '',
  ])('never accepts %j', (url) => {
    expect(select('127.0.0.1', url)).toEqual([]);
  });

  it('does not fall back from TLS to plaintext', () => {
    expect(select('https://10.0.0.1', 'http://10.0.0.2:2379', 'https://b:2379')).toEqual(['https://b:2379']);
  });

  it('skips learners', () => {
    const members = [{ clientURLs: ['http://10.0.0.2:2379'], isLearner: true }];
    expect(selectMemberUrls(members, [parseEndpoint('10.0.0.1', false)])).toEqual([]);
  });

  it('limits the number of URLs', () => {
    const urls = Array.from({ length: 2 * LEARNED_URLS_MAX }, (_, i) => `http://10.0.0.${i + 1}:2379`);
    expect(select('10.0.0.1', ...urls)).toHaveLength(LEARNED_URLS_MAX);
  });
});

it.each([
  ['127.0.0.1', 'http://127.0.0.1:2379', true],
  ['localhost:2379', 'http://127.0.0.1:2379', true],
  ['127.0.0.1:2379', 'http://localhost:2379', true],
  ['127.0.0.1:23790', 'http://127.0.0.1:2379', false],
  ['127.0.0.2:2379', 'http://127.0.0.1:2379', false],
  ['unix:///run/roster.sock', 'http://localhost:2379', false],
])('isMemberAddress(%s, %s) is %s', async (endpoint, url, expected) => {
  expect(await isMemberAddress(parseEndpoint(endpoint, false), [url])).toBe(expected);
});
