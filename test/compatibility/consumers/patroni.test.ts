import { expect, it } from 'vitest';
import { base64, fromBase64, type Json, rangeEnd, type Stream } from './http.ts';
import { describeEachServer, normalize } from './servers.ts';

/**
 * Replays the requests of Patroni's etcd3 client (patroni/dcs/etcd3.py) in HA loop order, and checks the response
 * fields that it reads. Covers the leader race, the nested `update_leader` transaction, the watch that fills its cache,
 * lease loss and auth.
 */
describeEachServer('Patroni', (server, record) => {
  const key = (name: string) => base64(`/service/demo/${name}`);
  const post = async (path: string, body: Json) => {
    const response = await server.client.post(`/v3${path}`, body);
    // Patroni's `_check_cluster_raft_term` reads these fields.
    if (response.status === 200 && path !== '/lease/keepalive') {
      expect(response.body.header).toMatchObject({
        cluster_id: expect.stringMatching(/^\d+$/),
        raft_term: expect.stringMatching(/^\d+$/),
      });
    }
    return response;
  };
  /** Patroni's `_raise_for_data` identifies errors by these values. */
  const toErrorTuple = ({ status, body }: { status: number; body: Json }) => [status, body.code, body.message];

  it('reads the version and the members', async () => {
    const { body } = await server.client.get('/version');
    for (const name of ['etcdserver', 'etcdcluster']) {
      const parts = (body[name] as string).split('.').map(Number);
      expect(parts.every(Number.isInteger), name).toBe(true);
      expect(parts[0]! * 100 + parts[1]!).toBeGreaterThanOrEqual(304);
    }
    const { members } = (await post('/cluster/member/list', {})).body as { members: { clientURLs: string[] }[] };
    expect(members.flatMap(({ clientURLs }) => clientURLs)).toEqual([server.client.baseUrl]);
  });

  it('gets an error when authenticating while auth is disabled', async () => {
    const response = await post('/auth/authenticate', { name: 'patroni', password: 'secret' });
    // The HTTP status is 400, but 412 in grpc-gateway v1.
    expect(toErrorTuple(response).slice(1)).toEqual([9, 'etcdserver: authentication is not enabled']);
  });

  let lease: string;
  let stream: Stream;

  it('races for the leader key and starts a watch', async () => {
    lease = (await post('/lease/grant', { TTL: 30 })).body.ID as string;
    expect(lease).toMatch(/^\d+$/);
    const all = await post('/kv/range', {
      key: key(''),
      range_end: rangeEnd('/service/demo/'),
      serializable: true,
    });
    expect(all.body).not.toHaveProperty('kvs');
    stream = await server.client.stream('/v3/watch', {
      create_request: {
        key: key(''),
        range_end: rangeEnd('/service/demo/'),
        start_revision: (all.body.header as Json).revision,
        filters: [],
      },
    });
    const compare = { target: 'CREATE', create_revision: '0', key: key('leader') };
    const put = { request_put: { key: key('leader'), value: base64('node1'), lease } };
    const won = await post('/kv/txn', { compare: [compare], success: [put] });
    expect(won.body).toMatchObject({ succeeded: true, responses: [{ response_put: {} }] });
    const lost = await post('/kv/txn', { compare: [compare], success: [put] });
    expect(lost.body).not.toHaveProperty('succeeded');
    record('race', normalize([won.body, lost.body]));
  });

  it('updates the leader in a nested transaction', async () => {
    const range = await post('/kv/range', { key: key('leader'), serializable: true });
    const [{ mod_revision, create_revision }] = range.body.kvs as [Json];
    const put = (value: string) => ({ request_put: { key: key('leader'), value: base64(value), lease } });
    const update = (revision: unknown) => ({
      compare: [{ target: 'MOD', mod_revision: revision, key: key('leader') }],
      success: [put('node1')],
      failure: [
        {
          request_txn: {
            compare: [{ target: 'CREATE', create_revision: '0', key: key('leader') }],
            success: [put('node1')],
          },
        },
      ],
    });
    const kept = await post('/kv/txn', update(mod_revision));
    expect(kept.body).toMatchObject({ succeeded: true });
    const stale = await post('/kv/txn', update(mod_revision));
    expect(stale.body).toMatchObject({ responses: [{ response_txn: {} }] });
    expect(stale.body).not.toHaveProperty('succeeded');
    expect((stale.body.responses as { response_txn: Json }[])[0]!.response_txn).not.toHaveProperty('succeeded');
    await post('/kv/deleterange', { key: key('leader') });
    const again = await post('/kv/txn', update(mod_revision));
    expect(again.body).toMatchObject({ responses: [{ response_txn: { succeeded: true } }] });
    expect(create_revision).toMatch(/^\d+$/);
    record('update_leader', normalize([kept.body, stale.body, again.body]));
  });

  it('renews its lease, and detects a missing one', async () => {
    const kept = await post('/lease/keepalive', { ID: lease });
    expect((kept.body.result as Json).TTL).toBe('30');
    const lost = await post('/lease/keepalive', { ID: '77' });
    expect((lost.body.result as Json).TTL).toBeUndefined();
    const rejected = await post('/kv/put', { key: key('members/node1'), value: base64('{}'), lease: '77' });
    expect(toErrorTuple(rejected)).toEqual([404, 5, 'etcdserver: requested lease not found']);
    record('lease', normalize([kept.body, lost.body, toErrorTuple(rejected)]));
  });

  it('receives every change through its watch', async () => {
    await post('/kv/put', { key: key('status'), value: base64('{"optime":1}') });
    await post('/kv/txn', {
      compare: [{ target: 'MOD', mod_revision: '1', key: key('status') }],
      success: [{ request_delete_range: { key: key('status') } }],
    });
    await post('/kv/deleterange', { key: key('status') });
    const events = () =>
      stream.lines.flatMap(
        ({ result }) => ((result as Json).events as { type?: string; kv: Json }[] | undefined) ?? [],
      );
    const seen = () => events().map(({ type, kv }) => [type ?? 'PUT', fromBase64(kv.key), fromBase64(kv.value ?? '')]);
    await expect.poll(() => seen().at(-1), { timeout: 20_000 }).toEqual(['DELETE', '/service/demo/status', '']);
    expect(
      seen()
        .filter(([, name]) => name!.endsWith('leader'))
        .map(([type]) => type),
    ).toEqual(['PUT', 'PUT', 'DELETE', 'PUT']);
    expect(stream.lines[0]).toMatchObject({ result: { created: true } });
    record('watch', normalize(events()));
    stream.close();
  });

  it('authenticates, uses the token, and gets an error for an invalid token', async () => {
    const user = { name: 'root', password: 'secret' };
    await post('/auth/user/add', user);
    await post('/auth/role/add', { name: 'root' });
    await post('/auth/user/grant', { user: 'root', role: 'root' });
    await post('/auth/enable', {});
    const range = { key: key(''), serializable: true };
    const noToken = toErrorTuple(await post('/kv/range', range));
    expect(noToken).toEqual([400, 3, 'etcdserver: user name is empty']);
    const wrongPassword = toErrorTuple(await post('/auth/authenticate', { ...user, password: 'no' }));
    expect(wrongPassword).toEqual([400, 3, 'etcdserver: authentication failed, invalid user ID or password']);
    server.client.headers = { authorization: 'nonsense.1' };
    const badToken = toErrorTuple(await post('/kv/range', range));
    expect(badToken).toEqual([401, 16, 'etcdserver: invalid auth token']);
    server.client.headers = {};
    const { token } = (await post('/auth/authenticate', user)).body;
    server.client.headers = { authorization: token as string };
    expect((await post('/kv/range', range)).status).toBe(200);
    const watch = await server.client.stream('/v3/watch', { create_request: { key: key(''), filters: [] } });
    await expect.poll(() => watch.lines[0]).toMatchObject({ result: { created: true } });
    watch.close();
    record('auth', [noToken, wrongPassword, badToken]);
    server.client.headers = {};
  });

  it('reads the stream error for an invalid token', async () => {
    server.client.headers = { authorization: 'nonsense.1' };
    const keepalive = await server.client.stream('/v3/lease/keepalive', { ID: lease });
    await expect.poll(() => keepalive.lines.length).toBeGreaterThan(0);
    if (server.name === 'roster') {
      expect(keepalive.lines[0]).toMatchObject({
        error: { grpc_code: 16, http_code: 401, message: 'etcdserver: invalid auth token' },
      });
    }
    server.client.headers = {};
  });
});
