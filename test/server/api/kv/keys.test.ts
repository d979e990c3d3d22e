import { once } from 'node:events';
import { request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type * as m from '../../../../core/wire/messages.ts';
import { DISCARDED_BYTES_MAX } from '../../../../server/api/http/request-body.ts';
import { encodeKeyPath } from '../../../../server/api/kv/target.ts';
import { TestMember } from '../security/member.ts';
import { type SendOptions, send } from './http-requests.ts';

const VALUE_BYTES_MAX = 10_000;

let member: TestMember;
beforeAll(async () => {
  member = await TestMember.start('--max-request-bytes', String(VALUE_BYTES_MAX));
});
afterAll(() => member.stop());

const callApi = (path: string, options?: SendOptions) => send(member.url, path, options);
const put = (path: string, body: string | Uint8Array = '', headers: Record<string, string> = {}) =>
  callApi(path, { method: 'PUT', body, headers });
const remove = (path: string, headers: Record<string, string> = {}) => callApi(path, { method: 'DELETE', headers });
const range = (key: string) => member.ok<m.RangeResponse>('/etcdserverpb.KV/Range', { key });
const listLeaseIds = async () =>
  (await member.ok<m.LeaseLeasesResponse>('/etcdserverpb.Lease/LeaseLeases')).leases.map(({ ID }) => ID);

describe('/kv/KEY', () => {
  it.each([
    ['/kv/app', 'app'],
    ['/kv//app', '/app'],
    ['/kv/app/', 'app/'],
    ['/kv/a%20b%2Fc', 'a b/c'],
    ['/kv/a+b', 'a+b'],
    ['/kv/%ff%00', '\xff\0'],
    ['/kv/a/../b', 'a/../b'],
    ['/kv/..', '..'],
    ['/kv/%2e/x', './x'],
    ['/kv/a//b', 'a//b'],
    ['/kv/a\\b', 'a\\b'],
    ['/kv/%C3%A4', '\xc3\xa4'],
    ['/kv/v3/kv/range', 'v3/kv/range'],
  ])('maps the path %s to the key %j', async (path, key) => {
    expect((await put(path, 'v')).status).toBe(200);
    expect((await range(key)).kvs).toMatchObject([{ key, value: new Uint8Array([118]) }]);
    expect((await callApi(path)).text).toBe('v');
    expect((await callApi(encodeKeyPath(key))).text).toBe('v');
    expect((await remove(path)).json).toMatchObject({ deleted: 1 });
    expect((await range(key)).kvs).toEqual([]);
  });

  it('accepts a PUT sent with fetch', async () => {
    const response = await fetch(`${member.url}/kv/by/fetch%20%C3%A4`, { method: 'PUT', body: 'x' });
    expect(response.status).toBe(200);
    expect((await range('by/fetch \xc3\xa4')).kvs).toHaveLength(1);
  });

  it('returns the value byte for byte, with metadata in headers', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    const { revision } = (await put('/kv/bytes', bytes)).json;
    const response = await callApi('/kv/bytes');
    expect(Buffer.from(response.text, 'latin1')).toEqual(Buffer.from(bytes));
    expect(response.headers).toMatchObject({
      'content-type': 'application/octet-stream',
      'content-length': '256',
      etag: `"${String(revision)}"`,
      'x-roster-version': '1',
      'x-roster-create-revision': String(revision),
      'x-content-type-options': 'nosniff',
    });
    const head = await callApi('/kv/bytes', { method: 'HEAD' });
    expect([head.status, head.text, head.headers['content-length'], head.headers.etag]).toEqual([
      200,
      '',
      '256',
      response.headers.etag,
    ]);
    expect((await callApi('/kv/none', { method: 'HEAD' })).status).toBe(404);
    await put('/kv/html', '<script>alert(1)</script>');
    expect((await callApi('/kv/html')).headers['content-type']).toBe('text/plain; charset=utf-8');
  });

  it('reads earlier revisions, and allows serializable reads', async () => {
    const first = (await put('/kv/old', '1')).json.revision as number;
    await put('/kv/old', '2');
    expect((await callApi(`/kv/old?rev=${first}`)).text).toBe('1');
    expect((await callApi('/kv/old?serializable')).text).toBe('2');
    expect((await callApi(`/kv/old?rev=${first - 1}`)).status).toBe(404);
    expect((await callApi(`/kv/old?rev=${first + 1000}`)).json).toMatchObject({ code: 'FutureRev' });
    await member.ok('/etcdserverpb.KV/Compact', { revision: first + 1 });
    const gone = await callApi(`/kv/old?rev=${first}`);
    expect([gone.status, gone.json]).toMatchObject([410, { code: 'Compacted', compactRevision: first + 1 }]);
  });

  it('accepts a value up to the request limit, and returns 413 beyond it', async () => {
    const oversized = await put('/kv/large', 'x'.repeat(VALUE_BYTES_MAX + 1));
    expect({ status: oversized.status, code: oversized.json.code }).toEqual({ status: 413, code: 'RequestTooLarge' });
    // The limit covers the whole request: key, value and encoding.
    const atLimit = await put('/kv/large', 'x'.repeat(VALUE_BYTES_MAX));
    expect({ status: atLimit.status, code: atLimit.json.code }).toEqual({ status: 413, code: 'RequestTooLarge' });
    expect((await put('/kv/large', 'x'.repeat(VALUE_BYTES_MAX - 200))).status).toBe(200);
    // Without a Content-Length, the server responds once a size limit is reached instead of waiting for the end of the
    // body.
    const unfinished = request(`${member.url}/kv/endless`, { method: 'PUT' }).on('error', () => {});
    unfinished.write(Buffer.alloc(VALUE_BYTES_MAX + DISCARDED_BYTES_MAX + 1));
    const [response] = await once(unfinished, 'response');
    unfinished.destroy();
    expect(response.statusCode).toBe(413);
    expect((await range('endless')).kvs).toEqual([]);
  });
});

describe('conditional requests', () => {
  it('let exactly one of several concurrent writes succeed', async () => {
    const { revision } = (await put('/kv/cas', '0')).json;
    const attempts = Array.from({ length: 10 }, (_, i) =>
      put('/kv/cas', `${i}`, { 'If-Match': `"${String(revision)}"` }),
    );
    const statuses = (await Promise.all(attempts)).map(({ status }) => status).sort();
    expect(statuses).toEqual([200, ...Array.from({ length: 9 }, () => 412)]);
    const creates = Array.from({ length: 10 }, () => put('/kv/made', 'x', { 'If-None-Match': '*' }));
    expect((await Promise.all(creates)).filter(({ status }) => status === 200)).toHaveLength(1);
  });

  it('accept ETags, lists and *, and return 400 for anything else', async () => {
    const revision = (await put('/kv/c', 'x')).json.revision as number;
    const fetchStatus = async (method: string, headers: Record<string, string>, path = '/kv/c') =>
      (await callApi(path, { method, headers })).status;
    const tag = `"${revision}"`;
    expect(await fetchStatus('GET', { 'If-None-Match': tag })).toBe(304);
    expect(await fetchStatus('GET', { 'If-None-Match': `"1", W/${tag}` })).toBe(304);
    expect(await fetchStatus('GET', { 'If-None-Match': '*' })).toBe(304);
    expect(await fetchStatus('GET', { 'If-None-Match': '"1"' })).toBe(200);
    expect(await fetchStatus('GET', { 'If-Match': tag })).toBe(200);
    expect(await fetchStatus('GET', { 'If-Match': '"1"' })).toBe(412);
    expect(await fetchStatus('GET', { 'If-Match': '*' }, '/kv/nothing')).toBe(412);
    expect(await fetchStatus('DELETE', { 'If-Match': '"1"' })).toBe(412);
    expect(await fetchStatus('DELETE', { 'If-None-Match': tag })).toBe(412);
    expect(await fetchStatus('DELETE', { 'If-Match': '*' }, '/kv/nothing')).toBe(412);
    expect(await fetchStatus('DELETE', { 'If-Match': '"0"' }, '/kv/nothing')).toBe(412);
    for (const bad of ['"abc"', '"1', 'x', '"99999999999999999"', '']) {
      expect(await fetchStatus('PUT', { 'If-Match': bad }), bad).toBe(400);
    }
    expect(await fetchStatus('PUT', { 'If-Match': '"1", "2"' })).toBe(400);
    expect(await fetchStatus('DELETE', { 'If-Match': tag }, '/kv/c?prefix')).toBe(400);
    expect(await fetchStatus('DELETE', { 'If-Match': String(revision) })).toBe(200);
    const failed = await callApi('/kv/c', { method: 'PUT', headers: { 'If-Match': tag } });
    expect([failed.status, failed.json]).toMatchObject([412, { code: 'ConditionFailed', modRevision: null }]);
  });
});

describe('?ttl', () => {
  it('grants a lease and revokes it when the key is overwritten or deleted', async () => {
    const before = await listLeaseIds();
    const listNewLeases = async () => (await listLeaseIds()).filter((id) => !before.includes(id));
    const first = (await put('/kv/ttl/a?ttl=500', '1')).json;
    expect(first).toMatchObject({ ttl: 500, lease: expect.stringMatching(/^4b56[0-9a-f]{12}$/) });
    expect((await callApi('/kv/ttl/a')).headers['x-roster-lease']).toBe(first.lease);
    const second = (await put('/kv/ttl/a?ttl=500', '2')).json;
    expect(await listNewLeases()).toEqual([BigInt(`0x${String(second.lease)}`)]);
    await put('/kv/ttl/a', '3');
    expect(await listNewLeases()).toEqual([]);
    expect((await callApi('/kv/ttl/a')).text).toBe('3');
    await put('/kv/ttl/a?ttl=500', '4');
    await remove('/kv/ttl/a');
    expect(await listNewLeases()).toEqual([]);
  });

  it('does not revoke a lease that has another key attached or that it did not grant', async () => {
    const { lease } = (await put('/kv/ttl/b?ttl=500', '1')).json;
    expect((await put(`/kv/ttl/other?lease=${String(lease)}`, '1')).status).toBe(200);
    await put('/kv/ttl/b?ttl=500', '2');
    expect((await callApi('/kv/ttl/other')).text).toBe('1');
    const external = await member.ok<m.LeaseGrantResponse>('/etcdserverpb.Lease/LeaseGrant', { TTL: 500n });
    await put(`/kv/ttl/c?lease=${external.ID.toString(16)}`, '1');
    await put('/kv/ttl/c?ttl=500', '2');
    expect(await listLeaseIds()).toContain(external.ID);
  });

  it('does not leak a lease when the put is rejected', async () => {
    await put('/kv/ttl/d', '1');
    const before = (await listLeaseIds()).sort();
    expect((await put('/kv/ttl/d?ttl=500', '2', { 'If-None-Match': '*' })).status).toBe(412);
    expect((await put('/kv/ttl/d?ttl=500', 'x'.repeat(VALUE_BYTES_MAX))).status).toBe(413);
    expect((await listLeaseIds()).sort()).toEqual(before);
  });

  it('deletes the key when the TTL expires', async () => {
    const { ttl } = (await put('/kv/ttl/short?ttl=1', 'x')).json;
    expect(ttl).toBeGreaterThanOrEqual(1);
    await expect.poll(async () => (await callApi('/kv/ttl/short')).status).toBe(404);
  });
});

describe('an invalid request', () => {
  it.each([
    ['GET', '/kv/', 400, 'EmptyKey'],
    ['GET', '/kv', 400, 'EmptyKey'],
    ['PUT', '/kv/', 400, 'EmptyKey'],
    ['DELETE', '/kv/', 400, 'EmptyKey'],
    ['DELETE', '/kv/?prefix', 400, 'BadParameter'],
    ['DELETE', '/kv/a?prefx', 400, 'BadParameter'],
    ['DELETE', '/kv/a?prefix=b', 400, 'BadParameter'],
    ['GET', '/kv/a?prefix&prefix', 400, 'BadParameter'],
    ['GET', '/kv/a?rev=0', 400, 'BadParameter'],
    ['GET', '/kv/a?rev=1e3', 400, 'BadParameter'],
    ['GET', '/kv/a?rev=9999999999999999', 400, 'BadParameter'],
    ['GET', '/kv/a?ttl=5', 400, 'BadParameter'],
    ['PUT', '/kv/a?rev=5', 400, 'BadParameter'],
    ['PUT', '/kv/a?ttl=-1', 400, 'BadParameter'],
    ['PUT', '/kv/a?ttl=9000000001', 400, 'LeaseTTLTooLarge'],
    ['PUT', '/kv/a?ttl=5&lease=1', 400, 'BadParameter'],
    ['PUT', '/kv/a?lease=xyz', 400, 'BadParameter'],
    ['PUT', '/kv/a?lease=0', 400, 'BadParameter'],
    ['PUT', '/kv/a?lease=77', 404, 'LeaseNotFound'],
    ['GET', '/kv/a?prefix&sort=size', 400, 'BadParameter'],
    ['GET', '/kv/a?children&delimiter=', 400, 'BadParameter'],
    ['GET', '/kv/a?limit=5', 400, 'BadParameter'],
    ['GET', '/kv/a%', 400, 'BadEncoding'],
    ['GET', '/kv/a%4', 400, 'BadEncoding'],
    ['GET', '/kv/a?cursor=%zz', 400, 'BadEncoding'],
    ['HEAD', '/kv/a?prefix', 400, undefined],
    ['POST', '/kv/a', 405, 'BadMethod'],
    ['PATCH', '/kv/a', 405, 'BadMethod'],
  ])('%s %s is rejected with %d %s', async (method, path, status, code) => {
    await put('/kv/a', 'here');
    const response = await callApi(path, { method });
    expect({ status: response.status, code: response.json.code }).toEqual({ status, code });
    if (code !== undefined)
      expect(response.json).toMatchObject({ error: expect.any(String), hint: expect.any(String) });
    expect((await callApi('/kv/a')).text).toBe('here');
  });

  it('returns 404 for a path that merely starts with /kv, and resolves dot segments before /kv/', async () => {
    expect((await callApi('/kvx/a')).status).toBe(404);
    expect((await callApi('/v3/../kv/a?count')).status).toBe(200);
  });
});

it('a CORS preflight lists the headers that the route accepts', async () => {
  const preflight = { method: 'OPTIONS', headers: { Origin: 'http://localhost:5173' } };
  const response = await callApi('/kv/a', preflight);
  expect(response.headers['access-control-allow-headers']).toContain('if-match');
  expect((await callApi('/v3/kv/range', preflight)).headers['access-control-allow-headers']).toBe(
    'accept, content-type, authorization',
  );
});
