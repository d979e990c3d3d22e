/**
 * What a caller without a certificate can reach on a member with --client-cert-optional: every RPC and HTTP route, on
 * every listener and through both proxies, with each kind of credential. A new RPC or route fails until it is classified.
 */
import { mkdtemp } from 'node:fs/promises';
import { connect } from 'node:http2';
import { Agent, request as httpsRequest } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as grpc from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { generateSecret } from '../../../../client/credentials/token-secret.ts';
import { Client } from '../../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import { type ErrorCode, rosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { toJson } from '../../../../core/wire/json.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { Method } from '../../../../lib/grpc/call/service.ts';
import { HealthCounts } from '../../../../server/api/monitoring/health-counts.ts';
import { createLogger } from '../../../../server/config/log.ts';
import {
  type ClientAppOptions,
  createClientApp,
  createMonitoringApp,
} from '../../../../server/programs/serve/http-apps.ts';
import { Gateway } from '../../../../server/programs/tcp-gateway/gateway.ts';
import { Remotes } from '../../../../server/programs/tcp-gateway/remotes.ts';
import { freePort } from '../../../support/ports.ts';
import { TIER } from '../../../support/tier.ts';
import { pem } from '../../member/peer/certificates.ts';
import { startTestProxy } from '../../programs/grpc-proxy/start.ts';
import { RpcHarness } from '../rpc/harness.ts';
import { writeCertificateFiles } from './certificate-files.ts';
import { type Headers, METHODS, TestMember } from './member.ts';

/** A `probe` is always open, a `login` is open while auth is enabled, and a `private` entry point needs a credential. */
type Exposure = 'probe' | 'login' | 'private';

const classify = (exposure: Exposure, prefix: string, names: string) =>
  names.split(/\s+/).map((name) => [prefix + name, exposure] as const);

const RPC_EXPOSURES: ReadonlyMap<string, Exposure> = new Map([
  ...classify('probe', '/grpc.health.v1.Health/', 'Check Watch List'),
  ...classify('login', '/etcdserverpb.Auth/', 'Authenticate'),
  ...classify('login', '/roster.Credentials/', 'TokenExchange HostEnroll CaBundle'),
  ...classify('private', '/etcdserverpb.KV/', 'Range RangeStream Put DeleteRange Txn Compact'),
  ...classify('private', '/etcdserverpb.Watch/', 'Watch'),
  ...classify('private', '/roster.History/', 'Changes Authors RevisionAt'),
  ...classify('private', '/etcdserverpb.Lease/Lease', 'Grant Revoke KeepAlive TimeToLive Leases'),
  ...classify('private', '/v3lockpb.Lock/', 'Lock Unlock'),
  ...classify('private', '/v3electionpb.Election/', 'Campaign Proclaim Leader Observe Resign'),
  ...classify('private', '/etcdserverpb.Cluster/Member', 'Add Remove Update List Promote'),
  ...classify(
    'private',
    '/etcdserverpb.Maintenance/',
    'Status Alarm Defragment Downgrade Snapshot Hash HashKV MoveLeader',
  ),
  ...classify('private', '/etcdserverpb.Auth/Auth', 'Enable Disable Status'),
  ...classify('private', '/etcdserverpb.Auth/User', 'Add Get List Delete ChangePassword GrantRole RevokeRole'),
  ...classify('private', '/etcdserverpb.Auth/Role', 'Add Get List Delete GrantPermission RevokePermission'),
  ...classify('private', '/roster.Credentials/', 'TokenCreate TokenRevoke TokenLogout Identity List RejectedHosts'),
  ...classify('private', '/roster.Credentials/', 'HostCheckIn HostRevoke HostForget CertificateRevoke RevocationList'),
  ...classify('private', '/roster.Credentials/', 'AccessExport'),
]);

/** The JSON gateway's routes have the exposure of their RPC. */
const ROUTE_EXPOSURES: ReadonlyMap<string, Exposure> = new Map([
  ...classify('probe', '/', 'health livez livez/serializable_read readyz'),
  ...classify('probe', '/readyz/', 'data_corruption linearizable_read non_learner serializable_read'),
  ...classify('probe', '/readyz/', 'client_listener disk_space'),
  ...classify('login', '/console/', '* api/session api/answering api/login api/logout'),
  ...classify('private', '/', 'metrics version debug/vars debug/pprof/* config/* kv/* openapi.json'),
  ...classify('private', '/v2/', '* keys/* members/* machines stats/* auth/*'),
  ['/', 'private'],
  ['/*', 'private'],
]);
/** Routes that have their own tests below. */
const OTHER_ROUTES = ['/console', '/console/api/*', '/v3/*'];

const CALLERS = {
  'no credential': 'UserEmpty',
  'a join token': 'PermissionDenied',
  'an unknown token': 'TokenUnknown',
  'an expired token': 'TokenExpired',
  'a revoked token': 'TokenRevoked',
  'a valid token': undefined,
} as const satisfies Record<string, ErrorCode | undefined>;
type Caller = keyof typeof CALLERS;
const CALLER_NAMES = Object.keys(CALLERS) as Caller[];
/** While auth is disabled, credentials are not even examined. */
const selectCallers = (isEnabled: boolean): readonly Caller[] =>
  isEnabled || TIER === 'soak' ? CALLER_NAMES : ['no credential', 'a valid token'];
const REJECTIONS: readonly ErrorCode[] = [
  'UserEmpty',
  'PermissionDenied',
  'TokenUnknown',
  'TokenExpired',
  'TokenRevoked',
  'InvalidAuthToken',
  'CertificateRequired',
];

const secrets = new Map<Caller, string>();
const cleanups: (() => unknown)[] = [];
const agent = new Agent({ ca: pem.ca, keepAlive: true });
let member: TestMember;
let admin: Client;
let ports: Record<'client' | 'metrics' | 'gateway' | 'proxy', number>;

async function startMember(flags: readonly string[], options?: TestMember['options']): Promise<TestMember> {
  const started = new TestMember(await mkdtemp(join(tmpdir(), 'roster-optional-')), flags);
  if (options !== undefined) started.options = options;
  cleanups.push(() => started.stop());
  await started.start('https');
  return started;
}

let tlsFlags: readonly string[];

beforeAll(async () => {
  const files = await writeCertificateFiles();
  cleanups.push(files.remove, () => agent.destroy());
  tlsFlags = [...files.flags, '--client-cert-optional'];
  const metrics = await freePort();
  member = await startMember([
    ...tlsFlags,
    '--enable-v2',
    '--enable-pprof',
    `--listen-metrics-urls=https://127.0.0.1:${metrics}`,
  ]);
  const client = Number(new URL(member.url).port);
  const remotes = new Remotes([{ host: '127.0.0.1', port: client, priority: 0, weight: 0 }], undefined, () => {});
  const log = createLogger({ level: 'fatal', format: 'json' });
  const gateway = new Gateway({ remotes, log, retryDelayMs: 1000, connectionsMax: 1000 });
  const { port: gatewayPort } = await gateway.listen('127.0.0.1', 0);
  const proxy = await startTestProxy(member.url, '--cacert', files.flags.at(-1)!);
  admin = new Client({ endpoints: [member.url], tls: { ca: pem.ca, ...pem.guest } });
  cleanups.push(
    () => gateway.close(),
    () => proxy.close(),
    () => admin.close(),
  );
  ports = { client, metrics, gateway: gatewayPort, proxy: Number(new URL(proxy.url).port) };

  for (const name of ['root', 'guest', 'app']) await admin.call(rpcs.userAdd, { name, password: 'password' });
  for (const user of ['root', 'guest']) await admin.call(rpcs.userGrantRole, { user, role: 'root' });
  const calls = new CredentialCalls(admin);
  const create = async (name: string, ttlSeconds: number, isJoin = false) =>
    (await calls.createToken({ name, user: 'app', ttlSeconds, join: isJoin ? {} : undefined })).secret;
  secrets.set('an expired token', await create('expired', 1));
  secrets.set('a join token', await create('join', 0, true));
  secrets.set('a revoked token', await create('revoked', 0));
  secrets.set('a valid token', await create('valid', 0));
  secrets.set('an unknown token', generateSecret());
  await calls.revokeToken('revoked');
  const { expires_ms } = (await calls.list()).find(({ name }) => name === 'expired')!;
  await vi.waitUntil(() => Date.now() > expires_ms, { timeout: 5000 });
});
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

function buildHeaders(caller: Caller): Headers {
  const secret = secrets.get(caller);
  return secret === undefined ? {} : { authorization: `Bearer ${secret}` };
}

const findRejection = (text: string) => REJECTIONS.find((code) => text.includes(rosterError(code).message));

/** The valid token's user has no permissions, so that no call changes anything. matrix.test.ts tests permissions. */
function expectOutcome(text: string, exposure: Exposure, caller: Caller, isEnabled: boolean, what: string): void {
  const rejection = findRejection(text);
  const label = `${what} with ${caller}`;
  if (exposure === 'probe' || (exposure === 'login' && isEnabled)) expect(rejection, label).toBeUndefined();
  else if (!isEnabled) expect(rejection, label).toBe('CertificateRequired');
  else if (CALLERS[caller] === undefined) expect([undefined, 'PermissionDenied'], label).toContain(rejection);
  else expect(rejection, label).toBe(CALLERS[caller]);
}

/** Valid enough for the proxy to forward it. */
function buildRequest({ path, request }: Method): object {
  const values: Record<string, unknown> = {
    key: 'k',
    // An enrollment with a valid name would be rejected for its join token, which is not what is tested here.
    name: path === rpcs.hostEnroll.path ? '' : 'k',
    leader: { name: 'k', key: 'k/1', rev: 1, lease: 1n },
    create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'k' },
  };
  const known = Object.entries(values).filter(([name]) => name in request.fields);
  return { ...createDefaultMessage(request), ...Object.fromEntries(known) };
}

// ---- transports, which resolve to the start of the response as text

type HttpTransport = (path: string, headers: Headers, body?: string) => Promise<string>;

const overHttp1 =
  (getPort: () => number): HttpTransport =>
  (path, headers, body) =>
    new Promise((resolve, reject) => {
      const options = {
        host: '127.0.0.1',
        port: getPort(),
        method: body === undefined ? 'GET' : 'POST',
        path,
        headers,
      };
      const request = httpsRequest({ ...options, agent }, (response) => {
        const cookie = response.headers['set-cookie'] ?? '';
        const finish = (text: string) => resolve(`${response.statusCode} ${cookie}\n${text}`);
        response.on('error', () => {}).on('end', () => finish(''));
        response.once('data', (chunk: Buffer) => {
          finish(chunk.toString());
          if (response.headers['content-length'] === undefined) request.destroy();
        });
      });
      request.on('error', reject).end(body);
    });

function overHttp2(getPort: () => number): HttpTransport {
  let session: ReturnType<typeof connect> | undefined;
  cleanups.push(() => session?.destroy());
  return (path, headers, body) =>
    new Promise((resolve, reject) => {
      session ??= connect(`https://127.0.0.1:${getPort()}`, { ca: pem.ca }).on('error', () => {});
      const stream = session.request({ ':method': body === undefined ? 'GET' : 'POST', ':path': path, ...headers });
      stream.on('error', reject).on('end', () => resolve(''));
      stream.once('data', (chunk: Buffer) => {
        resolve(chunk.toString());
        stream.close();
      });
      stream.end(body);
    });
}

const overWebSocket: HttpTransport = (path, headers, body) =>
  new Promise((resolve, reject) => {
    const socket = new WebSocket(`wss://127.0.0.1:${ports.client}${path}`, { ca: pem.ca, headers });
    const finish = (data: unknown) => {
      resolve(String(data));
      socket.terminate();
    };
    socket
      .on('error', reject)
      .on('message', finish)
      .on('close', (_code, reason) => finish(reason));
    socket.on('unexpected-response', (_request, response) => response.once('data', finish));
    socket.on('open', () => body !== undefined && socket.send(body));
  });

type RpcTransport = (method: Method, headers: Headers) => Promise<string> | undefined;

function overGrpc(getPort: () => number, isSecure = true): RpcTransport {
  let client: grpc.Client | undefined;
  cleanups.push(() => client?.close());
  return async (method, headers) => {
    const credentials = isSecure ? grpc.credentials.createSsl(Buffer.from(pem.ca)) : grpc.credentials.createInsecure();
    client ??= new grpc.Client(`127.0.0.1:${getPort()}`, credentials, { 'grpc.ssl_target_name_override': 'localhost' });
    const args = [method.path, buildRequest(method), headers, client] as const;
    const outcome = await (method.kind === 'unary' ? member.callGrpc(...args) : member.callGrpcStream(...args));
    return 'text' in outcome ? outcome.text : ((outcome.message as Partial<m.WatchResponse>).cancel_reason ?? '');
  };
}

const overJson =
  (send: HttpTransport, prefix = '/v3/'): RpcTransport =>
  (method, headers) => {
    const path = method.http.at(prefix === '/v3/' ? 0 : -1)?.replace('/v3/', prefix);
    return path === undefined ? undefined : send(path, headers, toJson(method.request, buildRequest(method)));
  };

const http1 = overHttp1(() => ports.client);
const http2 = overHttp2(() => ports.client);
const overProxy = overGrpc(() => ports.proxy, false);
const RPC_TRANSPORTS: Readonly<Record<string, RpcTransport>> = {
  gRPC: overGrpc(() => ports.client),
  'gRPC through the TCP gateway': overGrpc(() => ports.gateway),
  // The proxy answers MemberList itself, with its own address.
  'gRPC through the proxy': (method, headers) =>
    method.path === rpcs.memberList.path ? undefined : overProxy(method, headers),
  'JSON over HTTP/1.1': overJson(http1),
  'JSON over HTTP/2, at the legacy paths': overJson(http2, '/v3beta/'),
  'JSON over WebSockets': (method, headers) =>
    method.kind === 'stream' ? overJson(overWebSocket)(method, headers) : undefined,
};

function listRoutes(createApp: typeof createClientApp): string[] {
  const { context, methods } = new RpcHarness();
  const options = {
    context,
    methods,
    health: new HealthCounts(),
    access: { cors: ['*'], hostWhitelist: ['*'] },
    pprof: true,
    gateway: true,
    v2: {},
    maxRequestBytes: 1000,
    console: { mode: 'on', cluster: {}, urls: [] },
  } as unknown as ClientAppOptions;
  const gatewayPaths = [...METHODS.values()].flatMap(({ http }) => http);
  const paths = new Set(createApp(options).routes.map(({ path }) => path));
  return [...paths].filter((path) => !gatewayPaths.includes(path) && !OTHER_ROUTES.includes(path));
}

const CLIENT_ROUTES = listRoutes(createClientApp);
const LISTENERS: Readonly<Record<string, readonly [HttpTransport, readonly string[]]>> = {
  'a client URL over HTTP/1.1': [http1, CLIENT_ROUTES],
  'a client URL over HTTP/2': [http2, CLIENT_ROUTES],
  'a client URL over WebSockets': [overWebSocket, ['/kv/*', '/v2/keys/*', '/metrics']],
  'the TCP gateway': [overHttp1(() => ports.gateway), CLIENT_ROUTES],
  'a metrics URL': [overHttp1(() => ports.metrics), listRoutes(createMonitoringApp)],
};

async function checkRpcs(call: RpcTransport, isEnabled: boolean): Promise<void> {
  for (const method of METHODS.values()) {
    const check = async (caller: Caller) => {
      const text = await call(method, buildHeaders(caller));
      if (text !== undefined) expectOutcome(text, RPC_EXPOSURES.get(method.path)!, caller, isEnabled, method.path);
    };
    await Promise.all(selectCallers(isEnabled).map(check));
  }
}

async function checkRoutes(send: HttpTransport, routes: readonly string[], isEnabled: boolean): Promise<void> {
  for (const route of routes) {
    const exposure = ROUTE_EXPOSURES.get(route)!;
    const body = /\/log(?:in|out)$/.test(route) ? '{}' : undefined;
    const check = async (caller: Caller) => {
      const text = await send(route.replace('*', 'k'), buildHeaders(caller), body);
      expectOutcome(text, exposure, caller, isEnabled, route);
    };
    await Promise.all(selectCallers(isEnabled).map(check));
  }
}

it('classifies every RPC and route', () => {
  expect([...METHODS.keys()].sort()).toEqual([...RPC_EXPOSURES.keys()].sort());
  expect(CLIENT_ROUTES.toSorted()).toEqual([...ROUTE_EXPOSURES.keys()].sort());
});

describe.each([
  ['disabled', false],
  ['enabled', true],
])('while authentication is %s', (_state, isEnabled) => {
  beforeAll(async () => {
    if (isEnabled) await admin.call(rpcs.authEnable, {});
  });

  it.each(Object.entries(RPC_TRANSPORTS))('every RPC over %s', (_name, call) => checkRpcs(call, isEnabled));

  it.each(Object.entries(LISTENERS))('every route of %s', (_name, [send, routes]) =>
    checkRoutes(send, routes, isEnabled),
  );

  it('a certificate is enough', async () => {
    expect((await admin.memberList()).members).toHaveLength(1);
  });
});

describe('the console', () => {
  /** Logs in with `secret` as the password, then fetches `path` with the resulting session. */
  async function fetchAfterLogin(secret: string | undefined, path: string): Promise<string> {
    const readSession = (text: string) => ({
      cookie: /roster-[^;]+/.exec(text)![0],
      'x-roster-token': /"token":"([^"]+)"/.exec(text)![1]!,
    });
    const anonymous = readSession(await http1('/console/api/session', {}));
    if (secret === undefined) return http1(path, anonymous);
    const login = await http1('/console/api/login', anonymous, JSON.stringify({ name: '', password: secret }));
    return login.startsWith('200') ? http1(path, readSession(login)) : login;
  }

  it.each(['cluster', 'kv/k', 'openapi.json', 'live', 'search'])('serves /%s only after a login', async (path) => {
    for (const caller of CALLER_NAMES) {
      expectOutcome(await fetchAfterLogin(secrets.get(caller), `/console/api/${path}`), 'private', caller, true, path);
    }
    expect(await fetchAfterLogin(secrets.get('a valid token'), '/console/api/cluster')).toMatch(/^200/);
  });
});

it('lets Prometheus scrape with a token or a password', async () => {
  const basic = (password: string) => ({ authorization: `Basic ${btoa(`app:${password}`)}` });
  const secret = secrets.get('a valid token')!;
  for (const headers of [buildHeaders('a valid token'), basic(secret), basic('password')]) {
    expect(await http1('/metrics', headers)).toMatch(/^200/);
    expect(await http1('/v2/members', headers)).toMatch(/^200/);
  }
  expect(await http1('/metrics', basic('wrong'))).toMatch(/^401/);
});

it('still rejects an untrusted certificate', async () => {
  const stranger = new Client({ endpoints: [member.url], tls: { ca: pem.ca, ...pem.other }, timeoutMs: 500 });
  await expect(new CredentialCalls(stranger).fetchCaBundle().finally(() => stranger.close())).rejects.toThrow();
  expect(member.lines.join()).toContain('not signed by a CA');
});

it('ends open streams without a certificate when authentication is disabled', async () => {
  const credentials = grpc.credentials.createSsl(Buffer.from(pem.ca));
  const client = new grpc.Client(member.endpoint, credentials, { 'grpc.ssl_target_name_override': 'localhost' });
  cleanups.push(() => client.close());
  const ca = await member.callGrpc(rpcs.caBundle.path, {}, {}, client);
  expect(ca).toMatchObject({ message: { pem: `${pem.ca}\n` } });
  const stream = member.openDuplex(rpcs.leaseKeepAlive.path, buildHeaders('a valid token'), client);
  stream.send({ ID: 1n });
  await stream.message();
  await admin.call(rpcs.authDisable, {});
  const rejected = { text: rosterError('CertificateRequired').message };
  expect(await stream.next()).toMatchObject(rejected);
  expect(await member.callGrpc(rpcs.status.path, {}, buildHeaders('a valid token'), client)).toMatchObject(rejected);
});

it('also guards --listen-client-http-urls', async () => {
  const port = await freePort();
  await startMember([...tlsFlags, `--listen-client-http-urls=https://127.0.0.1:${port}`]);
  const send = overHttp2(() => port);
  await checkRoutes(send, CLIENT_ROUTES, false);
  await checkRpcs(overJson(send), false);
});

it('records the address of an HTTP/2 caller', async () => {
  const entries: object[] = [];
  const audited = await startMember(tlsFlags, { audit: { add: (entry) => void entries.push(entry) } });
  const send = overHttp2(() => Number(new URL(audited.url).port));
  await send('/v3/kv/put', {}, '{"key":"YQ=="}');
  expect(entries).toMatchObject([{ remote: expect.stringMatching(/^127\.0\.0\.1:\d+$/) }]);
});

it('never logs or stores a secret', async () => {
  for (const secret of secrets.values()) expect(await member.containsText(secret)).toBe(false);
});
