/** Tokens and enrollment on a cluster of three in-process members. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { generateSecret } from '../../../../client/credentials/token-secret.ts';
import { Client, type ClientOptions } from '../../../../client/etcd/client.ts';
import { watchCredential } from '../../../../client/etcd/credential-watch.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { put } from '../../../../client/kv/txn.ts';
import { type ErrorCode, rosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import { runSnapshotCommand } from '../../../../server/programs/snapshot/snapshot.ts';
import { freePort } from '../../../support/ports.ts';
import { LAST_RELEASED } from '../../../support/released-versions.ts';
import { startTestProxy } from '../../programs/grpc-proxy/start.ts';
import { type Duplex, TestMember } from './member.ts';

let directory: string;
const members: TestMember[] = [];
const cleanups: (() => unknown)[] = [];
let root: Client;
let admin: CredentialCalls;
let anonymous: CredentialCalls;
let tokenCount = 0;

function connect(options: Partial<ClientOptions>, member = members[0]!): Client {
  const client = new Client({ endpoints: [member.url], timeoutMs: 20_000, ...options });
  cleanups.push(() => client.close());
  return client;
}

const callsWith = (token: string, member?: TestMember) => new CredentialCalls(connect({ token }, member));
const withCode = (code: ErrorCode) => ({ code });
const withText = (code: ErrorCode) => ({ text: rosterError(code).message });

async function addUser(name: string, client = root): Promise<void> {
  await client.call(rpcs.userAdd, { name, password: 'password' });
  await client.call(rpcs.userGrantRole, { user: name, role: 'all' });
}

async function enableAuth(member: TestMember): Promise<Client> {
  const client = connect({ user: 'root', password: 'password' }, member);
  await client.call(rpcs.roleAdd, { name: 'all' });
  await client.call(rpcs.roleGrantPermission, { name: 'all', perm: { permType: 2, key: '\0', range_end: '\0' } });
  for (const name of ['root', 'app']) await addUser(name, client);
  await client.call(rpcs.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpcs.authEnable, {});
  const expectAgreement = async () => expect((await client.status(member.url)).roster?.clusterRelease).toBeTruthy();
  await vi.waitFor(expectAgreement, { timeout: 45_000 });
  return client;
}

async function createToken(user: string, ttlSeconds = 0, isJoin = false): Promise<{ name: string; secret: string }> {
  const name = `token-${++tokenCount}`;
  return { name, ...(await admin.createToken({ name, user, ttlSeconds, join: isJoin ? {} : undefined })) };
}

async function enroll(joinSecret: string, name: string): Promise<string> {
  const secret = generateSecret();
  await anonymous.enrollHost({ joinSecret, name, secret });
  return secret;
}

async function openWatch(member: TestMember, token: string): Promise<Duplex> {
  const stream = member.openDuplex(rpcs.watch.path, { token });
  stream.send({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'watched' } });
  expect(await stream.message()).toMatchObject({ created: true, canceled: false });
  return stream;
}

/** Opens a watch and a lease renewal stream on every member. */
async function openStreams(token: string): Promise<Duplex[]> {
  const renewals = members.map((member) => member.openDuplex(rpcs.leaseKeepAlive.path, { token }));
  for (const stream of renewals) stream.send({ ID: 1n });
  await Promise.all(renewals.map((stream) => stream.message()));
  return [...renewals, ...(await Promise.all(members.map((member) => openWatch(member, token))))];
}

async function expectEnd(streams: readonly Duplex[], code: ErrorCode): Promise<void> {
  for (const stream of streams) expect(await stream.next()).toMatchObject(withText(code));
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-credentials-'));
  const urls = await Promise.all([1, 2, 3].map(async () => `http://127.0.0.1:${await freePort()}`));
  const initial = urls.map((url, i) => `m${i}=${url}`).join(',');
  for (const [i, url] of urls.entries()) {
    const flags = ['--name', `m${i}`, '--listen-peer-urls', url, '--initial-advertise-peer-urls', url, '--enable-v2'];
    members.push(new TestMember(join(directory, `m${i}`), [...flags, '--initial-cluster', initial]));
  }
  await Promise.all(members.map((member) => member.start()));
  root = await enableAuth(members[0]!);
  admin = new CredentialCalls(root);
  anonymous = new CredentialCalls(connect({}, members[1]));
});
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  await Promise.all(members.map((member) => member.pause()));
  await rm(directory, { recursive: true, force: true });
});

describe('an API token', () => {
  it('works at once on every member, is named in the history, and leaves the auth revision alone', async () => {
    const before = await root.call(rpcs.authStatus, {});
    const { name, secret } = await createToken('app');
    for (const member of members) await connect({ token: secret }, member).put('k', 'v');
    expect((await root.changes({ key: 'k' })).changes[0]!.author).toMatchObject({ name: 'app', token: name });
    await admin.revokeToken(name);
    expect((await root.call(rpcs.authStatus, {})).authRevision).toBe(before.authRevision);
  });

  it("works as its own user's password only", async () => {
    const { secret } = await createToken('app');
    await connect({ user: 'app', password: secret }).put('k', 'v');
    await expect(connect({ user: 'root', password: secret }).get('k')).rejects.toMatchObject(withCode('AuthFailed'));
    for (const path of ['/kv/k', '/v2/keys/']) {
      const fetchAs = async (user: string) =>
        (await fetch(members[1]!.url + path, { headers: { authorization: `Basic ${btoa(`${user}:${secret}`)}` } }))
          .status;
      expect([await fetchAs('app'), await fetchAs('root')], path).toEqual([200, 401]);
    }
  });

  it('ends its streams and derived logins on every member when it is revoked, and no others', async () => {
    const [{ name, secret }, other] = [await createToken('app'), await createToken('app')];
    const derived = await members[1]!.login('app', secret);
    const [direct, indirect] = [await openStreams(secret), await openStreams(derived)];
    const bystander = await openWatch(members[2]!, other.secret);
    const headers = { authorization: `Basic ${btoa(`app:${secret}`)}` };
    const paths = ['/kv/watched?watch', '/v2/keys/watched?wait=true'];
    const responses = await Promise.all(paths.map((path) => fetch(members[2]!.url + path, { headers })));
    await admin.revokeToken(name);
    await expectEnd(direct, 'TokenRevoked');
    await expectEnd(indirect, 'InvalidAuthToken');
    for (const response of responses) await response.text().catch(() => {});
    await expect(connect({ token: derived }).get('k')).rejects.toMatchObject(withCode('InvalidAuthToken'));
    await expect(members[0]!.login('app', secret)).rejects.toThrow('revoked');
    await root.put('watched', 'v');
    expect(await bystander.message()).toMatchObject({ events: [{ kv: { key: 'watched' } }] });
    bystander.cancel();
  });

  it('ends its streams through the gRPC proxy', async () => {
    const proxy = await startTestProxy(members[1]!.url);
    cleanups.push(() => proxy.close());
    const { name, secret } = await createToken('app');
    const client = connect({ endpoints: [proxy.endpoint], token: secret });
    const onCreated = vi.fn();
    const ended = expect(client.watch('watched', { onCreated }).next()).rejects.toThrow('revoked');
    const rejected = new Promise((resolve) => watchCredential(client, resolve));
    await expect.poll(() => onCreated.mock.calls.length).toBe(1);
    await client.leaseKeepAliveOnce(1n);
    await admin.revokeToken(name);
    await ended;
    expect(await rejected).toMatchObject(withCode('TokenRevoked'));
  });

  it('ends its long polls for configuration', async () => {
    const { name, secret } = await createToken('app');
    await root.put('/config/polled/a', '1');
    const poll = (headers = {}) =>
      fetch(`${members[1]!.url}/config/polled-default.json?wait=300`, {
        headers: { authorization: secret, ...headers },
      });
    const waiting = poll({ 'if-none-match': (await poll()).headers.get('etag') });
    await poll();
    await admin.revokeToken(name);
    expect((await waiting).status).toBe(401);
  });

  it('ends its streams when it expires', async () => {
    const { secret } = await createToken('app', 120);
    const stream = await openWatch(members[1]!, secret);
    const { now } = Date;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 120_000);
    await expectEnd([stream], 'TokenExpired').finally(() => clock.mockRestore());
  });

  it('survives a password change, but not the deletion and re-creation of its user', async () => {
    await addUser('leaver');
    const { secret } = await createToken('leaver');
    const streams = await openStreams(secret);
    await root.call(rpcs.userChangePassword, { name: 'leaver', password: 'other' });
    await connect({ token: secret }).get('k');
    await root.call(rpcs.userDelete, { name: 'leaver' });
    await expectEnd(streams, 'TokenRevoked');
    await addUser('leaver');
    await expect(callsWith(secret).identify()).rejects.toMatchObject(withCode('TokenRevoked'));
  });

  it('cannot obtain a credential that outlives it, unless it is root, and then the revocation lists it', async () => {
    const { secret } = await createToken('app');
    const request = { name: 'child', user: 'app', ttlSeconds: 0 };
    await expect(callsWith(secret).createToken(request)).rejects.toMatchObject(withCode('PermissionDenied'));
    await expect(anonymous.exchangePassword({ user: 'app', password: secret })).rejects.toMatchObject(
      withCode('AuthFailed'),
    );
    const change = connect({ token: secret }).call(rpcs.userChangePassword, { name: 'app', password: 'mine' });
    await expect(change).rejects.toMatchObject(withCode('PermissionDenied'));
    const parent = await createToken('root');
    await callsWith(await members[0]!.login('root', parent.secret)).createToken(request);
    expect((await admin.revokeToken(parent.name)).created).toMatchObject([{ name: 'child', creator: 'root' }]);
  });

  it('rejects invalid names and TTLs without quoting them', async () => {
    const secret = generateSecret();
    const create = (name: string, ttlSeconds = 0) => admin.createToken({ name, user: 'app', ttlSeconds });
    await expect(create('login/1')).rejects.toThrow('a token name must be');
    await expect(create('x'.repeat(129))).rejects.toThrow('a token name must be');
    await expect(create('x', 4000 * 86_400)).rejects.toThrow('at most 3650 days');
    await expect(create(secret)).rejects.toThrow('expected a name');
    await expect(admin.revokeHost('a\nb')).rejects.toThrow('control characters');
    await expect(members[0]!.login(secret, '')).rejects.toThrow('authentication failed');
    expect(await members[0]!.containsText(secret)).toBe(false);
  });
});

it('a token exchanged for a password ends with a logout or a password change', async () => {
  await addUser('person');
  const logIn = async () =>
    callsWith((await anonymous.exchangePassword({ user: 'person', password: 'password' })).secret);
  const [first, second] = [await logIn(), await logIn()];
  const { credential } = await first.identify();
  expect(credential!.expires_ms - credential!.created_ms).toBe(30 * 86_400_000);
  expect(await first.logOut()).toBe(true);
  await expect(first.identify()).rejects.toMatchObject(withCode('TokenRevoked'));
  await second.identify();
  await root.call(rpcs.userChangePassword, { name: 'person', password: 'other' });
  await expect(second.identify()).rejects.toMatchObject(withCode('TokenRevoked'));
  expect(await callsWith((await createToken('person')).secret).logOut()).toBe(false);
});

describe('a host', () => {
  it('enrolls idempotently, keeps its name, and is revoked alone', async () => {
    const { name, secret: joinSecret } = await createToken('app', 0, true);
    const [secret, neighbor] = [await enroll(joinSecret, 'web-1'), await enroll(joinSecret, 'web-2')];
    await anonymous.enrollHost({ joinSecret, name: 'web-1', secret });
    await expect(enroll(joinSecret, 'web-1')).rejects.toMatchObject(withCode('HostNameInUse'));
    const findClaim = async () => {
      await callsWith(secret, members[2]).identify();
      return (await admin.list()).find((each) => each.name === 'web-1')!.claim;
    };
    await expect.poll(findClaim).toBeUndefined();

    const streams = await openStreams(secret);
    expect(await admin.revokeHost('web-1')).toMatchObject({ revoked: [{ name: 'web-1' }], joinTokens: [{ name }] });
    await expectEnd(streams, 'TokenRevoked');
    await callsWith(neighbor).identify();
    await expect(enroll(joinSecret, 'web-1')).rejects.toMatchObject(withCode('HostRevoked'));
    expect(await admin.listRejectedHosts(members[1]!.url)).toMatchObject([{ name: 'web-1' }]);
    await admin.forgetHost('web-1');
    await enroll(joinSecret, 'web-1');
    expect(await admin.listRejectedHosts(members[1]!.url)).toEqual([]);
    await expect(callsWith(secret).identify()).rejects.toMatchObject(withCode('TokenRevoked'));
  });

  it('keeps its pool from getting the root role, which would lock it out', async () => {
    await addUser('pool');
    const host = callsWith(await enroll((await createToken('pool', 0, true)).secret, 'db-1'));
    const grant = root.call(rpcs.userGrantRole, { user: 'pool', role: 'root' });
    await expect(grant).rejects.toMatchObject(withCode('PoolHasRootRole'));
    await host.identify();
  });

  it('is reported as cloned when an earlier boot ID returns, and writes nothing while it is unchanged', async () => {
    const host = callsWith(await enroll((await createToken('app', 0, true)).secret, 'vm'));
    const checkIn = async (boot_id: string) => {
      await host.checkIn({ boot_id, ca_digest: 'ca' });
      return (await host.identify()).credential!;
    };
    await checkIn('a');
    const rebooted = await checkIn('b');
    expect(rebooted).toMatchObject({ cloned_ms: 0, ca_digest: 'ca' });
    expect(await checkIn('b')).toEqual(rebooted);
    expect((await checkIn('a')).cloned_ms).toBeGreaterThan(0);
  });
});

it('a restore keeps tokens, forgets newer hosts, and lets the same join token reopen enrollment', async () => {
  const [kept, revoked] = [await createToken('root'), await createToken('app')];
  await admin.revokeToken(revoked.name);
  await members[0]!.ok(rpcs.defragment.path, {}, { token: kept.secret });
  const chunks: Uint8Array[] = [];
  for await (const { blob } of root.answers(rpcs.snapshot, {})) chunks.push(blob);
  const file = join(directory, 'snapshot.db');
  await writeFile(file, Buffer.concat(chunks));
  expect((await readFile(file)).includes(kept.secret)).toBe(false);
  const { name, secret: joinSecret } = await createToken('app', 0, true);
  const secret = await enroll(joinSecret, 'newer');

  const restored = new TestMember(join(directory, 'restored'), []);
  const output = await runSnapshotCommand(['restore', file, '--data-dir', join(restored.directory, 'data')]);
  expect(output).toContain('Repeat those revocations');
  cleanups.push(() => restored.pause());
  await restored.start();
  const [operator, host] = [callsWith(kept.secret, restored), callsWith(secret, restored)];
  await expect(callsWith(revoked.secret, restored).identify()).rejects.toMatchObject(withCode('TokenRevoked'));
  await expect(host.identify()).rejects.toMatchObject(withCode('TokenUnknown'));
  const enrollAgain = () => host.enrollHost({ joinSecret, name: 'newer', secret });
  await expect.poll(() => enrollAgain().catch((error: unknown) => error)).toMatchObject(withCode('TokenUnknown'));
  expect(await operator.listRejectedHosts(restored.url)).toMatchObject([{ name: 'newer' }]);
  await operator.createToken({ name, user: 'app', ttlSeconds: 3600, join: { reopenSecret: joinSecret } });
  await enrollAgain();
  expect(await host.identify()).toMatchObject({ user: 'app' });
});

it('a JWT obtained with a token ends with it, and the audit log names the token', async () => {
  const keyFile = join(directory, 'jwt.pem');
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeFile(keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const member = new TestMember(join(directory, 'jwt'), [`--auth-token=jwt,sign-method=ES256,priv-key=${keyFile}`]);
  const entries: object[] = [];
  member.options = { audit: { add: (entry) => void entries.push(entry), isFailing: false } };
  cleanups.push(() => member.pause());
  await member.start();
  const calls = new CredentialCalls(await enableAuth(member));
  const { secret } = await calls.createToken({ name: 'ci', user: 'app', ttlSeconds: 0 });
  const jwt = await member.login('app', secret);
  // Versions that cannot enforce the revocation need this claim.
  expect(JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString())).not.toHaveProperty('username');
  await connect({ token: jwt }, member).put('k', 'v');
  expect(entries.at(-1)).toMatchObject({ user: 'app', token: 'ci', keys: ['k'] });
  const agent = await calls.createToken({ name: 'agent', user: 'root', ttlSeconds: 0 });
  await connect({ token: agent.secret }, member).txn({ success: [put('k', Buffer.from('w'))] }, { authorToken: jwt });
  expect(entries.at(-1)).toMatchObject({ user: 'app', token: 'ci', via: 'root', via_token: 'agent' });
  const stream = await openWatch(member, jwt);
  await calls.revokeToken('ci');
  await expectEnd([stream], 'InvalidAuthToken');
  await expect(connect({ token: jwt }, member).get('k')).rejects.toMatchObject(withCode('InvalidAuthToken'));
});

it('keeps tokens during a downgrade to the previous version', async () => {
  const { secret } = await createToken('root');
  const client = connect({ token: secret });
  await client.call(rpcs.downgrade, { action: m.DowngradeAction.values.ENABLE, version: LAST_RELEASED.version });
  await client.put('k', 'kept');
  expect(await admin.list()).not.toEqual([]);
});
