import { expect, it } from 'vitest';
import { base64, fromBase64, type Json, rangeEnd, type Stream } from './http.ts';
import { describeEachServer, normalize } from './servers.ts';

/**
 * Replays the requests that APISIX sends through lua-resty-etcd (lib/resty/etcd/v3.lua): camel-case transactions,
 * prefix reads and one long-running watch.
 */
describeEachServer('APISIX', (server, record) => {
  const post = (path: string, body?: Json) => server.client.post(`/v3${path}`, body);
  const dirs = ['routes', 'upstreams', 'services', 'ssls', 'consumers'];
  const json = (value: unknown) => base64(JSON.stringify(value));

  it('checks version and health', async () => {
    const { body } = await server.client.get('/version');
    expect(body.etcdcluster).toMatch(/^\d+\.\d+\.\d+$/);
    expect((await server.client.get('/health')).body.health).toBe('true');
  });

  it('creates its directories without any response resembling an error', async () => {
    for (const dir of dirs) {
      const response = await post('/kv/put', { key: base64(`/apisix/${dir}/`), value: base64('init_dir') });
      expect(response.status).toBe(200);
      expect(response.text).not.toMatch(/error|404 page not found/);
    }
  });

  it('reads a directory', async () => {
    await post('/kv/put', { key: base64('/apisix/routes/1'), value: json({ uri: '/a' }), prev_kv: true });
    const response = await post('/kv/range', {
      key: base64('/apisix/routes'),
      range_end: rangeEnd('/apisix/routes'),
      limit: 0,
      revision: -1,
      sort_order: 'ASCEND',
      sort_target: 'KEY',
      serializable: false,
      keys_only: false,
      count_only: false,
      min_mod_revision: 0,
      max_mod_revision: 0,
      min_create_revision: 0,
      max_create_revision: 0,
    });
    const kvs = response.body.kvs as Json[];
    expect(kvs.map(({ key }) => fromBase64(key))).toEqual(['/apisix/routes/', '/apisix/routes/1']);
    record('readdir', normalize(response.body));
  });

  let stream: Stream;
  it('watches all keys from the next revision, with previous values', async () => {
    const { body } = await post('/kv/range', { key: base64('/apisix/routes/1') });
    const start_revision = Number((body.header as { revision: string }).revision) + 1;
    stream = await server.client.stream('/v3/watch', {
      create_request: {
        key: base64('/apisix/'),
        range_end: rangeEnd('/apisix/'),
        prev_kv: true,
        start_revision,
        watch_id: 0,
        progress_notify: true,
        fragment: false,
        filters: ['NOPUT', 'NODELETE'].slice(2),
      },
    });
    await expect.poll(() => stream.lines[0]).toMatchObject({ result: { created: true, header: {} } });
    await post('/kv/put', { key: base64('/apisix/routes/1'), value: json({ uri: '/b' }) });
    await post('/kv/deleterange', { key: base64('/apisix/routes/1'), prev_kv: true });
    const events = () =>
      stream.lines.flatMap(
        ({ result }) => ((result as Json).events as { type?: string; kv: Json; prev_kv: Json }[]) ?? [],
      );
    await expect.poll(() => events().length).toBe(2);
    const [changed, deleted] = events();
    expect({ kv: fromBase64(changed!.kv.value), prev_kv: fromBase64(changed!.prev_kv.value) }).toEqual({
      kv: '{"uri":"/b"}',
      prev_kv: '{"uri":"/a"}',
    });
    expect({ type: deleted!.type, kv: deleted!.kv.value, prev_kv: fromBase64(deleted!.prev_kv.value) }).toEqual({
      type: 'DELETE',
      kv: undefined,
      prev_kv: '{"uri":"/b"}',
    });
    record('watchdir', normalize(events()));
    stream.close();
  });

  it('creates and updates keys with camel-case field names', async () => {
    const compare = [{ target: 'CREATE', key: base64('/apisix/x'), createRevision: 0 }];
    const requestPut = { key: base64('/apisix/x'), value: json(1) };
    const setnx = { compare, success: [{ requestPut }] };
    const responses = [
      await post('/kv/txn', setnx),
      await post('/kv/txn', setnx),
      await post('/kv/txn', { compare, failure: [{ requestPut: { ...requestPut, value: json(2) } }] }),
      await post('/kv/range', { key: base64('/apisix/x') }),
    ];
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 200]);
    expect({
      answers0BodySucceeded: responses[0]!.body.succeeded,
      answers1BodySucceeded: responses[1]!.body.succeeded,
    }).toEqual({ answers0BodySucceeded: true, answers1BodySucceeded: undefined });
    expect(fromBase64((responses[3]!.body.kvs as Json[])[0]!.value)).toBe('2');
    record('setnx and setx', normalize(responses.map(({ body }) => body)));
  });

  it('uses leases through the legacy paths', async () => {
    const granted = await post('/lease/grant', { TTL: 60, ID: 0 });
    const { ID } = granted.body as { ID: string };
    await post('/kv/put', { key: base64('/apisix/live'), value: json(1), lease: ID });
    const alive = await post('/lease/keepalive', { ID });
    const timeToLive = await post('/kv/lease/timetolive', { ID, keys: true });
    expect((timeToLive.body.keys as string[]).map(fromBase64)).toEqual(['/apisix/live']);
    expect((await post('/lease/leases')).body.leases).toEqual([{ ID }]);
    const revoked = await post('/kv/lease/revoke', { ID });
    const revokedAgain = await post('/kv/lease/revoke', { ID });
    expect({ revokedStatus: revoked.status, twiceStatus: revokedAgain.status, code: revokedAgain.body.code }).toEqual({
      revokedStatus: 200,
      twiceStatus: 404,
      code: 5,
    });
    const { TTL, ...rest } = timeToLive.body;
    expect(Number(TTL)).toBeGreaterThan(0);
    record('lease', normalize([granted.body, alive.body, rest, revoked.body]));
  });

  it('receives the compact revision when watching from an older revision', async () => {
    const { header } = (await post('/kv/put', { key: base64('/apisix/y'), value: json(1) })).body as {
      header: { revision: string };
    };
    await post('/kv/compaction', { revision: header.revision });
    const old = await server.client.stream('/v3/watch', {
      create_request: { key: base64('/apisix/'), range_end: rangeEnd('/apisix/'), start_revision: 1 },
    });
    await expect.poll(() => old.lines.length).toBe(2);
    expect(old.lines[1]).toMatchObject({ result: { canceled: true, compact_revision: header.revision } });
    record('compacted', normalize(old.lines));
    old.close();
  });
});
