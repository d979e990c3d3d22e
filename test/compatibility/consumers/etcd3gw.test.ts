import { expect, it } from 'vitest';
import { base64, fromBase64, type Json, rangeEnd } from './http.ts';
import { describeEachServer, normalize } from './servers.ts';

/**
 * Replays the requests that OpenStack's etcd3gw (etcd3gw/client.py, lease.py, lock.py, watch.py) sends when used by
 * tooz.
 */
describeEachServer('etcd3gw', (server, record) => {
  const post = (path: string, body: Json) => server.client.post(`/v3${path}`, body);

  it('detects the API path from the version', async () => {
    const { body } = await server.client.get('/version');
    const version = (body.etcdserver as string).split('.').map(Number);
    expect(version).toHaveLength(3);
    expect(version.every(Number.isInteger)).toBe(true);
    const status = await post('/maintenance/status', {});
    expect(status.body).toMatchObject({ version: body.etcdserver, dbSize: expect.stringMatching(/^\d+$/) });
    expect((await post('/cluster/member/list', {})).body.members).toHaveLength(1);
  });

  it('creates, replaces, sorts and deletes keys', async () => {
    const create = (key: string, value: string) => ({
      compare: [{ key: base64(key), result: 'EQUAL', target: 'CREATE', create_revision: 0 }],
      success: [{ request_put: { key: base64(key), value: base64(value) } }],
      failure: [],
    });
    const replace = (key: string, from: string, to: string) => ({
      compare: [{ key: base64(key), result: 'EQUAL', target: 'VALUE', value: base64(from) }],
      success: [{ request_put: { key: base64(key), value: base64(to) } }],
      failure: [],
    });
    const responses = [
      await post('/kv/txn', create('/g/a', '1')),
      await post('/kv/txn', create('/g/a', '2')),
      await post('/kv/txn', replace('/g/a', '1', '3')),
      await post('/kv/txn', replace('/g/a', '1', '4')),
      await post('/kv/put', { key: base64('/g/b'), value: base64('') }),
      await post('/kv/put', { key: base64('/g/c'), value: base64('2') }),
    ];
    expect(responses.map(({ body }) => body.succeeded)).toEqual([
      true,
      undefined,
      true,
      undefined,
      undefined,
      undefined,
    ]);
    for (let order = 0; order < 3; order++) {
      for (let target = 0; target < 5; target++) {
        const range = { key: base64('/g/'), range_end: rangeEnd('/g/'), sort_order: order, sort_target: target };
        responses.push(await post('/kv/range', range));
      }
    }
    const [, second] = responses.at(-1)!.body.kvs as Json[];
    expect({ key: fromBase64(second!.key), second: fromBase64(second!.value) }).toEqual({ key: '/g/c', second: '2' });
    responses.push(await post('/kv/range', { key: base64('\0'), range_end: base64('\0'), sort_target: 0 }));
    responses.push(await post('/kv/deleterange', { key: base64('/g/c') }));
    responses.push(await post('/kv/deleterange', { key: base64('/g/c') }));
    expect(responses.slice(-2).map(({ body }) => body.deleted)).toEqual(['1', undefined]);
    responses.push(await post('/kv/deleterange', { key: base64('/g/'), range_end: rangeEnd('/g/') }));
    record('kv', normalize(responses.map(({ body }) => body)));
  });

  it('acquires, refreshes and releases a lock with a lease', async () => {
    const granted = await post('/lease/grant', { TTL: 30, ID: 0 });
    // The Python client sends the lease ID as a JSON number.
    const id = BigInt(granted.body.ID as string);
    const acquire = async (uuid: string) => {
      const body = `{"compare": [{"key": "${base64('/locks/x')}", "result": "EQUAL", "target": "CREATE", "create_revision": 0}], "success": [{"request_put": {"key": "${base64('/locks/x')}", "value": "${base64(uuid)}", "lease": ${id}}}], "failure": [{"request_range": {"key": "${base64('/locks/x')}"}}]}`;
      const response = await fetch(`${server.client.baseUrl}/v3/kv/txn`, { method: 'POST', body });
      return (await response.json()) as Json;
    };
    const responses = [await acquire('one'), await acquire('two')];
    expect(responses.map(({ succeeded }) => succeeded)).toEqual([true, undefined]);
    const held = (responses[1]!.responses as { response_range: { kvs: Json[] } }[])[0]!.response_range.kvs[0]!;
    expect({ held: fromBase64(held.value), lease: held.lease }).toEqual({ held: 'one', lease: String(id) });
    const refreshed = await server.client.post('/v3/lease/keepalive', { ID: String(id) });
    expect((refreshed.body.result as Json).TTL).toBe('30');
    const ttl = await post('/lease/timetolive', { ID: String(id), keys: true });
    expect((ttl.body.keys as string[]).map(fromBase64)).toEqual(['/locks/x']);
    const release = await post('/kv/txn', {
      compare: [{ key: base64('/locks/x'), result: 'EQUAL', target: 'VALUE', value: base64('one') }],
      success: [{ request_delete_range: { key: base64('/locks/x') } }],
    });
    expect(release.body.succeeded).toBe(true);
    expect((await post('/lease/revoke', { ID: String(id) })).status).toBe(200);
    record('lock', normalize([responses, refreshed.body, release.body]));
  });

  it('receives watch events as JSON lines, with no value for a delete', async () => {
    const stream = await server.client.stream('/v3/watch', {
      create_request: { key: base64('/w/'), range_end: rangeEnd('/w/'), progress_notify: false, prev_kv: false },
    });
    await expect.poll(() => stream.lines.length).toBe(1);
    expect(stream.lines[0]).toMatchObject({ result: { created: true } });
    await post('/kv/put', { key: base64('/w/1'), value: base64('x') });
    await post('/kv/deleterange', { key: base64('/w/1') });
    await expect.poll(() => stream.lines.length).toBe(3);
    const events = stream.lines.slice(1).flatMap(({ result }) => (result as Json).events as Json[]);
    expect(events).toMatchObject([{ kv: { key: base64('/w/1') } }, { type: 'DELETE' }]);
    expect(events[1]!.kv).not.toHaveProperty('value');
    record('watch', normalize(stream.lines));
    stream.close();
  });

  it('receives the HTTP status, gRPC code and message for each error', async () => {
    const future = await post('/kv/range', { key: base64('a'), revision: 99_999 });
    const lease = await post('/kv/put', { key: base64('a'), value: '', lease: 77 });
    const seen = [future, lease].map(({ status, body }) => [status, body.code, body.message]);
    expect(seen).toEqual([
      [400, 11, 'etcdserver: mvcc: required revision is a future revision'],
      [404, 5, 'etcdserver: requested lease not found'],
    ]);
    record('errors', seen);
  });
});
