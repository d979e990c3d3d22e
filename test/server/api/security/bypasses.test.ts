import { request as httpsRequest } from 'node:https';
import * as grpc from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import {
  deleteRequest,
  get,
  put,
  putRequest,
  rangeRequest,
  text,
  txn,
  txnRequest,
} from '../../../core/apply/harness.ts';
import { pem } from '../../member/peer/certificates.ts';
import { writeCertificateFiles } from './certificate-files.ts';
import { type Outcome, TestMember } from './member.ts';

/** Regression tests for every published etcd auth bypass. User `u` can read and write `a`..`c`. */
const AUTH = '/etcdserverpb.Auth/';
const KV = '/etcdserverpb.KV/';
const LEASE = '/etcdserverpb.Lease/';
const WATCH = '/etcdserverpb.Watch/Watch';

let member: TestMember | undefined;
afterEach(async () => {
  await member?.stop();
  member = undefined;
});

async function startWithAuth(...flags: string[]) {
  const started = await TestMember.start(...flags);
  member = started;
  await setUpAuth(started);
  const root = { token: await started.login('root', 'the root password') };
  const u = { token: await started.login('u', 'the password of u') };
  return { member: started, root, u };
}

async function setUpAuth(target: TestMember): Promise<void> {
  const change = (method: string, request: object) => target.ok(`${AUTH}${method}`, request);
  await change('UserAdd', { name: 'root', password: 'the root password' });
  await change('UserGrantRole', { user: 'root', role: 'root' });
  await change('UserAdd', { name: 'u', password: 'the password of u' });
  await change('RoleAdd', { name: 'r' });
  await change('RoleGrantPermission', { name: 'r', perm: { permType: 2, key: 'a', range_end: 'c' } });
  await change('UserGrantRole', { user: 'u', role: 'r' });
  await target.ok(`${KV}Put`, putRequest('secret', 'hidden'));
  await target.ok(`${LEASE}LeaseGrant`, { ID: 7n, TTL: 3600n });
  await target.ok(`${KV}Put`, putRequest('secret/leased', 'hidden', { lease: 7n }));
  await change('AuthEnable', {});
}

const describeOutcome = (outcome: Outcome) =>
  'message' in outcome ? 'answered' : outcome.text.replace('etcdserver: ', '');

describe('known etcd auth vulnerabilities', () => {
  it('CVE-2026-33413: the member list, alarms, compactions and leases require a user', async () => {
    const { member: server } = await startWithAuth();
    for (const [path, request] of [
      ['/etcdserverpb.Cluster/MemberList', {}],
      ['/etcdserverpb.Maintenance/Alarm', { action: 0 }],
      [`${KV}Compact`, { revision: 2 }],
      [`${LEASE}LeaseGrant`, { TTL: 60n }],
      [`${LEASE}LeaseRevoke`, { ID: 8n }],
      [`${LEASE}LeaseTimeToLive`, { ID: 7n }],
      [`${LEASE}LeaseLeases`, {}],
    ] as const) {
      expect(describeOutcome(await server.callGrpc(path, request)), path).toBe('user name is empty');
    }
    expect(describeOutcome(await server.callGrpcStream(`${LEASE}LeaseKeepAlive`, { ID: 7n }))).toBe(
      'user name is empty',
    );
  });

  it('CVE-2026-33343: operations in nested transactions are checked', async () => {
    const { member: server, u, root } = await startWithAuth();
    for (const op of [get('secret'), put('secret', 'changed'), { request_delete_range: deleteRequest('secret') }]) {
      for (const nested of [txn([op]), txn([], [op]), txn([txn([op])]), txn([get('a'), txn([], [txn([op])])])]) {
        expect(describeOutcome(await server.callGrpc(`${KV}Txn`, txnRequest({ success: [nested] }), u))).toBe(
          'permission denied',
        );
        expect(describeOutcome(await server.callGrpc(`${KV}Txn`, txnRequest({ failure: [nested] }), u))).toBe(
          'permission denied',
        );
      }
    }
    const { kvs } = await server.ok<m.RangeResponse>(`${KV}Range`, rangeRequest('secret'), root);
    expect(text(kvs[0]!.value)).toBe('hidden');
  });

  it('CVE-2026-44283: prev_kv and leases of puts in transactions are checked', async () => {
    const { member: server, u, root } = await startWithAuth();
    await server.ok(
      `${AUTH}RoleGrantPermission`,
      { name: 'r', perm: { permType: 1, key: 'secret', range_end: '' } },
      root,
    );
    const inTxn = (op: m.RequestOp) => server.callGrpc(`${KV}Txn`, txnRequest({ success: [op] }), u);
    expect(describeOutcome(await inTxn(put('secret', 'x', { prev_kv: true })))).toBe('permission denied');
    expect(describeOutcome(await inTxn(put('a', 'x', { lease: 7n })))).toBe('permission denied');
    expect(describeOutcome(await inTxn(put('secret', 'x')))).toBe('answered');
    expect(describeOutcome(await server.callGrpc(`${KV}Put`, putRequest('a', 'x', { lease: 7n }), u))).toBe(
      'permission denied',
    );
  });

  it('GHSA-xg4h: permission for one key does not permit an open-ended watch from that key', async () => {
    const { member: server, u, root } = await startWithAuth();
    await server.ok(`${AUTH}RoleGrantPermission`, { name: 'r', perm: { permType: 0, key: 'k', range_end: '' } }, root);
    const stream = server.openDuplex(WATCH, u);
    const create = (key: string, range_end: string) =>
      stream.send({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key, range_end } });
    create('k', '\0');
    create('', '\0');
    create('k', '');
    const denied = {
      watch_id: -1n,
      created: true,
      canceled: true,
      cancel_reason: 'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
    };
    expect(await stream.message()).toMatchObject(denied);
    expect(await stream.message()).toMatchObject(denied);
    expect(await stream.message()).toMatchObject({ watch_id: 0n, created: true, canceled: false });
    stream.cancel();
  });

  it("CVE-2023-32082: a lease's keys are hidden from users without read permission", async () => {
    const { member: server, u } = await startWithAuth();
    expect(describeOutcome(await server.callGrpc(`${LEASE}LeaseTimeToLive`, { ID: 7n, keys: true }, u))).toBe(
      'permission denied',
    );
    expect(describeOutcome(await server.callGrpc(`${LEASE}LeaseTimeToLive`, { ID: 7n }, u))).toBe('answered');
    expect(describeOutcome(await server.callGrpc(`${LEASE}LeaseLeases`, {}, u))).toBe('permission denied');
  });

  it('CVE-2021-28235: logs and files contain no passwords or tokens', async () => {
    const { member: server, u } = await startWithAuth();
    await server.callGrpc(`${AUTH}Authenticate`, { name: 'u', password: 'a wrong password' });
    await server.json(`${AUTH}Authenticate`, { name: 'u', password: 'another wrong one' });
    await server.json(`${AUTH}UserAdd`, { name: 'v', password: 'refused' }, { authorization: u.token });
    await server.pause();
    const secret = u.token.split('.')[0]!;
    for (const word of [
      'the root password',
      'the password of u',
      'a wrong password',
      'another wrong one',
      'refused',
      secret,
    ]) {
      expect(await server.containsText(word), word).toBe(false);
    }
    expect(server.lines.join(''), 'the failure is logged').toContain('authentication failed');
    expect(await server.containsText('$2a$04$'), 'the search finds stored text').toBe(true);
  });

  it("CVE-2018-16886: a certificate's common name identifies the user over gRPC, but never through the gateway", async () => {
    const files = await writeCertificateFiles();
    try {
      const server = await TestMember.start();
      member = server;
      await setUpAuth(server);
      const root = { token: await server.login('root', 'the root password') };
      await server.ok(`${AUTH}UserAdd`, { name: 'guest', options: { no_password: true } }, root);
      await server.ok(`${AUTH}UserGrantRole`, { user: 'guest', role: 'root' }, root);
      expect(
        describeOutcome(await server.callGrpc(`${AUTH}Authenticate`, { name: 'guest', password: '' })),
        'a user without a password cannot log in',
      ).toBe('authentication failed, invalid user ID or password');
      await server.pause();
      const secure = new TestMember(server.directory, [...files.flags]);
      await secure.start('https');
      member = secure;
      const connectAs = ({ cert, key }: { cert: string; key: string }) => {
        const [ca, ownKey, ownCert] = [pem.ca, key, cert].map((text) => Buffer.from(text));
        const credentials = grpc.credentials.createSsl(ca, ownKey, ownCert, { checkServerIdentity: () => undefined });
        // Node does not accept an IP address as the TLS server name.
        return new grpc.Client(secure.endpoint, credentials, { 'grpc.ssl_target_name_override': 'localhost' });
      };
      const guest = connectAs(pem.guest);
      const other = connectAs(pem.member);
      const read = (client: grpc.Client, headers = {}) =>
        secure.callGrpc(`${KV}Range`, rangeRequest('secret'), headers, client);
      expect(describeOutcome(await read(guest)), 'the common name is a user').toBe('answered');
      expect(describeOutcome(await read(other)), 'the common name is no user').toBe('permission denied');
      expect(describeOutcome(await read(guest, { token: 'bad' })), 'a token takes precedence').toBe(
        'invalid auth token',
      );
      expect(describeOutcome(await read(other, root)), 'the token is valid after a restart').toBe('answered');
      guest.close();
      other.close();
      const viaGateway = await new Promise<{ status: number; body: string }>((resolve, reject) => {
        const url = `${secure.url}/v3/kv/range`;
        const options = { method: 'POST', ca: pem.ca, cert: pem.guest.cert, key: pem.guest.key };
        const request = httpsRequest(url, options, (response) => {
          let body = '';
          response.on('data', (chunk: Buffer) => {
            body += chunk.toString();
          });
          response.on('end', () => resolve({ status: response.statusCode!, body }));
        });
        request.on('error', reject);
        request.end('{"key":"c2VjcmV0"}');
      });
      expect(viaGateway).toEqual({
        status: 400,
        body: 'CommonName of client sending a request against gateway will be ignored and not used as expected\n',
      });
    } finally {
      await files.remove();
    }
  });

  it('not fixed in etcd: a watch is canceled when its user loses permission', async () => {
    const { member: server, u, root } = await startWithAuth();
    const stream = server.openDuplex(WATCH, u);
    const create = (key: string) =>
      stream.send({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key, range_end: '' } });
    await server.ok(`${AUTH}RoleGrantPermission`, { name: 'r', perm: { permType: 0, key: 'x', range_end: '' } }, root);
    create('a');
    create('x');
    expect([await stream.message(), await stream.message()]).toMatchObject([{ created: true }, { created: true }]);
    await server.ok(`${AUTH}RoleRevokePermission`, { role: 'r', key: 'x' }, root);
    await server.ok(`${KV}Put`, putRequest('x', 'not for u'), root);
    await server.ok(`${KV}Put`, putRequest('a', 'for u'), root);
    expect(await stream.message()).toMatchObject({
      watch_id: 1n,
      canceled: true,
      created: false,
      cancel_reason: 'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
      events: [],
    });
    const { events } = await stream.message<m.WatchResponse>();
    expect(events.map(({ kv }) => kv!.key)).toEqual(['a']);
    await server.ok(`${AUTH}UserChangePassword`, { name: 'u', password: 'new' }, root);
    expect(await stream.message()).toMatchObject({
      watch_id: 0n,
      canceled: true,
      cancel_reason: 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token',
    });
    stream.cancel();
  });

  it('not fixed in etcd: anonymous watches and keep-alive streams are closed when auth is enabled', async () => {
    const server = await TestMember.start();
    member = server;
    const stream = server.openDuplex(WATCH);
    const keepAlive = server.openDuplex(`${LEASE}LeaseKeepAlive`);
    stream.send({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'secret' } });
    expect(await stream.message()).toMatchObject({ created: true });
    keepAlive.send({ ID: 7n });
    expect(await keepAlive.message()).toMatchObject({ TTL: 0 });
    await setUpAuth(server);
    expect(await stream.message()).toMatchObject({ events: [{ kv: { key: 'secret' } }] });
    expect(await stream.message()).toMatchObject({
      canceled: true,
      cancel_reason: 'rpc error: code = InvalidArgument desc = etcdserver: user name is empty',
    });
    keepAlive.send({ ID: 7n });
    expect(describeOutcome(await keepAlive.next())).toBe('user name is empty');
    stream.cancel();
  });
});

describe('a restart', () => {
  it('keeps valid tokens valid and invalid tokens invalid', async () => {
    const { member: server, root, u } = await startWithAuth();
    await server.ok(`${AUTH}UserChangePassword`, { name: 'u', password: 'new' }, root);
    await server.pause();
    await server.start();
    expect(describeOutcome(await server.callGrpc(`${KV}Range`, rangeRequest('secret'), root))).toBe('answered');
    expect(describeOutcome(await server.callGrpc(`${KV}Range`, rangeRequest('a'), u))).toBe('invalid auth token');
    const renewed = { token: await server.login('u', 'new') };
    expect(describeOutcome(await server.callGrpc(`${KV}Range`, rangeRequest('a'), renewed))).toBe('answered');
    expect(describeOutcome(await server.callGrpc(`${KV}Range`, rangeRequest('secret'), renewed))).toBe(
      'permission denied',
    );
  });
});

describe('Authenticate', () => {
  it("returns etcd's errors, with the same error for a wrong password and an unknown user", async () => {
    const { member: server, root } = await startWithAuth();
    const login = (name: string, password: string) => server.callGrpc(`${AUTH}Authenticate`, { name, password });
    const failed = { code: 3, text: 'etcdserver: authentication failed, invalid user ID or password' };
    expect(await login('u', 'wrong')).toEqual(failed);
    expect(await login('u', '')).toEqual(failed);
    expect(await login('nobody', 'wrong')).toEqual(failed);
    expect(await login('', '')).toEqual(failed);
    await server.ok(`${AUTH}AuthDisable`, {}, root);
    expect(await login('u', 'wrong')).toEqual({ code: 9, text: 'etcdserver: authentication is not enabled' });
  });

  it('accepts passwords of at most 72 bytes', async () => {
    const { member: server, root } = await startWithAuth();
    const add = (name: string, password: string) => server.callGrpc(`${AUTH}UserAdd`, { name, password }, root);
    expect(describeOutcome(await add('long', 'ü'.repeat(36)))).toBe('answered');
    expect(describeOutcome(await add('longer', `${'ü'.repeat(36)}x`))).toBe('bcrypt: password length exceeds 72 bytes');
    expect(await server.login('long', 'ü'.repeat(36))).toBeDefined();
    expect(describeOutcome(await add('', 'x'))).toBe('user name is empty');
  });
});

describe('LeaseKeepAlive', () => {
  it("requires write permission on the lease's keys and survives unrelated auth changes", async () => {
    const { member: server, root, u } = await startWithAuth();
    await server.ok(`${LEASE}LeaseGrant`, { ID: 9n, TTL: 60n }, u);
    const stream = server.openDuplex(`${LEASE}LeaseKeepAlive`, u);
    stream.send({ ID: 9n });
    expect(await stream.message()).toMatchObject({ ID: 9n, TTL: 60 });
    await server.ok(`${KV}Put`, putRequest('a', '', { lease: 9n }), u);
    await server.ok(`${AUTH}RoleAdd`, { name: 'something else' }, root);
    stream.send({ ID: 9n });
    expect(await stream.message(), 'auth has changed, but not for u').toMatchObject({ TTL: 60 });
    await server.ok(`${KV}Put`, putRequest('secret', '', { lease: 9n }), root);
    stream.send({ ID: 9n });
    expect(describeOutcome(await stream.next())).toBe('permission denied');
  });
});

describe('lease expiry', () => {
  it('deletes the keys without a permission check', async () => {
    const { member: server, root, u } = await startWithAuth();
    await server.ok(`${LEASE}LeaseGrant`, { ID: 9n, TTL: 1n }, u);
    await server.ok(`${KV}Put`, putRequest('a', '', { lease: 9n }), u);
    const stream = server.openDuplex(WATCH, root);
    stream.send({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'a' } });
    await stream.message();
    expect(await stream.message()).toMatchObject({ events: [{ type: 1, kv: { key: 'a' } }] });
    stream.cancel();
  });
});
