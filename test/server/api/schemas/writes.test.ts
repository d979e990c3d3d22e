import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import {
  CHECK_BYTES_MAX,
  CHECKS_MAX,
  SchemaChecker,
  SLOW_CHECKS_MAX,
  SUSPECT_CHECKS_MAX,
} from '../../../../server/api/schemas/checker.ts';
import { send } from '../kv/http-requests.ts';
import { TestMember } from '../security/member.ts';

const PUT = '/etcdserverpb.KV/Put';
const TXN = '/etcdserverpb.KV/Txn';
const SCHEMAS_PREFIX = '/_roster/schemas/';
const PORTS_SCHEMA = '{"additionalProperties": {"type": "integer"}}';
const BACKTRACKING_SCHEMA = '{"additionalProperties": {"pattern": "^(a+)+$"}}';
const BACKTRACKING_INPUT = `${'a'.repeat(100)}!`;

const pair = (key: string, value: string) => ({ key, value: Buffer.from(value) });
const putOp = (key: string, value: string) => ({
  request_put: { ...pair(key, value), lease: 0n, prev_kv: false, ignore_value: false, ignore_lease: false },
});
const schemaError = (key: string, rule = 'expected an integer', prefix = '/ports/') => ({
  code: 3,
  text: `etcdserver: ${key}: ${rule} (schema of ${prefix})`,
});

let member: TestMember;
const put = (key: string, value: string, headers = {}) => member.callGrpc(PUT, pair(key, value), headers);
const sendForm = async (method: string, path: string, body: string) => {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  const response = await fetch(`${member.url}/v2/keys${path}`, { method, headers, body });
  return { status: response.status, ...((await response.json()) as { errorCode?: number; cause?: string }) };
};

beforeAll(async () => {
  member = await TestMember.start();
  // Members agree on the cluster version shortly after startup.
  await vi.waitUntil(async () => 'message' in (await put(`${SCHEMAS_PREFIX}/ports/`, PORTS_SCHEMA)), {
    timeout: 60_000,
  });
});
afterAll(() => member.stop());

describe('a value that violates its schema', () => {
  it('is rejected over gRPC, the JSON gateway and plain HTTP', async () => {
    expect(await put('/ports/a', 'hunter2')).toEqual(schemaError('/ports/a'));
    expect(await member.json(PUT, pair('/ports/a', 'hunter2'))).toEqual(schemaError('/ports/a'));
    const response = await fetch(`${member.url}/kv//ports/a`, { method: 'PUT', body: 'hunter2' });
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({ error: schemaError('/ports/a').text, code: 'SchemaRefused' });
    expect((await send(member.url, '/kv//ports/a')).status).toBe(404);
    expect(await member.containsText('hunter2')).toBe(false);
    expect(await put('/ports/a', '1')).toHaveProperty('message');
    expect(await put('/portsa', 'x')).toHaveProperty('message');
  });

  it('is rejected in any branch of a transaction, which then writes nothing', async () => {
    const inner = { request_txn: { compare: [], success: [], failure: [putOp('/ports/c', 'x')] } };
    const success = [putOp('/free', 'x'), putOp('/ports/b', '1')];
    expect(await member.callGrpc(TXN, { success, failure: [inner] })).toEqual(schemaError('/ports/c'));
    expect((await send(member.url, '/kv//free')).status).toBe(404);
    expect(await member.callGrpc(TXN, { success })).toHaveProperty('message.succeeded', true);
  });

  it('is rejected by every v2 write, with a status that clients do not retry', async () => {
    await put('/ports/v2', '1');
    for (const [method, path, body] of [
      ['PUT', '/ports/v2', 'value=x'],
      ['PUT', '/ports/new', 'value=x&prevExist=false'],
      ['PUT', '/ports/v2', 'value=x&prevExist=true'],
      ['PUT', '/ports/v2', 'value=x&prevValue=1'],
      ['POST', '/ports', 'value=x'],
    ] as const) {
      const cause = expect.stringContaining('expected an integer (schema of /ports/)');
      expect(await sendForm(method, path, body), body).toMatchObject({ status: 400, errorCode: 209, cause });
    }
  });

  it('is rejected as a campaign value', async () => {
    await member.ok('/etcdserverpb.Lease/LeaseGrant', { ID: 10n, TTL: 600n });
    const campaign = { name: '/ports', lease: 10n, value: Buffer.from('x') };
    // As in etcd, election errors have status UNKNOWN.
    expect(await member.callGrpc('/v3electionpb.Election/Campaign', campaign)).toEqual({
      ...schemaError('/ports/a'),
      code: 2,
    });
  });

  it('is rejected after a restart', async () => {
    await member.pause();
    await member.start();
    expect(await put('/ports/a', 'x')).toEqual(schemaError('/ports/a'));
  });
});

it('skips validation for writes without a value', async () => {
  await put('/ports/kept', '1');
  expect(await member.callGrpc(PUT, { key: '/ports/kept', ignore_value: true })).toHaveProperty('message');
  expect(await sendForm('PUT', '/ports/kept', 'ttl=600&refresh=true&prevExist=true')).toMatchObject({ status: 200 });
  expect(await sendForm('PUT', '/ports/folder', 'dir=true')).toMatchObject({ status: 201 });
  expect(await sendForm('PUT', '/ports/folder', 'dir=true&ttl=600&prevExist=true')).toMatchObject({ status: 200 });
});

it('applies the most specific schema and falls back to the outer schema when it is deleted', async () => {
  await put(`${SCHEMAS_PREFIX}/ports/named/`, '{"additionalProperties": {"enum": ["http"]}}');
  expect(await put('/ports/named/a', 'http')).toHaveProperty('message');
  expect(await put('/ports/named/a', '1')).toEqual(schemaError('/ports/named/a', 'expected "http"', '/ports/named/'));
  await member.ok('/etcdserverpb.KV/DeleteRange', { key: `${SCHEMAS_PREFIX}/ports/named/` });
  expect(await put('/ports/named/a', 'http')).toHaveProperty('text', expect.stringMatching(/schema of \/ports\/\)$/));
});

describe('a new schema', () => {
  it.each([
    ['/a/', '{"properties": {"a": {"typ": "integer"}}}', 'is not a known keyword: did you mean type?'],
    ['/a/', `{"title": "${'a'.repeat(65_536)}"}`, 'schemas are limited to 64 KiB'],
    ['/a', PORTS_SCHEMA, 'a schema prefix must end with a slash'],
    ['/', PORTS_SCHEMA, "cannot apply to Roster's internal keys under /_roster/"],
    ['/roster/apply/', PORTS_SCHEMA, "cannot apply to Roster's internal keys under /roster/"],
    [`/${'a'.repeat(1_023)}/`, PORTS_SCHEMA, 'limited to 1024 bytes'],
  ])('is rejected if invalid (case %#)', async (prefix, schema, rule) => {
    expect(await put(SCHEMAS_PREFIX + prefix, schema)).toEqual({ code: 3, text: expect.stringContaining(rule) });
  });

  it('is rejected beyond the limit of 1,000, while existing schemas can still be updated', async () => {
    for (let first = 1; first < 1_000; first += 111) {
      const success = Array.from({ length: 111 }, (_, i) =>
        putOp(`${SCHEMAS_PREFIX}/many/${first + i}/`, PORTS_SCHEMA),
      );
      await member.ok(TXN, { success });
    }
    expect(await put(`${SCHEMAS_PREFIX}/more/`, PORTS_SCHEMA)).toHaveProperty(
      'text',
      expect.stringContaining('limited to 1000 schemas'),
    );
    expect(await put(`${SCHEMAS_PREFIX}/many/1/`, '{}')).toHaveProperty('message');
    await member.ok('/etcdserverpb.KV/DeleteRange', {
      key: `${SCHEMAS_PREFIX}/many/`,
      range_end: `${SCHEMAS_PREFIX}/many0`,
    });
  });
});

describe('a pattern with catastrophic backtracking', () => {
  it('rejects the write without blocking other writes', async () => {
    await put(`${SCHEMAS_PREFIX}/names/`, BACKTRACKING_SCHEMA);
    const rule = expect.stringMatching(/^etcdserver: \/names\/a: validation timed out; .*\(schema of \/names\/\)$/);
    expect(await put('/names/a', BACKTRACKING_INPUT)).toEqual({ code: 3, text: rule });
    let rejected = 0;
    const slowWrites = Array.from({ length: SLOW_CHECKS_MAX }, () =>
      put('/names/a', BACKTRACKING_INPUT).then(() => rejected++),
    );
    for (const key of ['/free', '/ports/a']) expect(await put(key, '1')).toHaveProperty('message');
    expect(await put('/names/b', 'aaa')).toHaveProperty('message');
    // With a single queue, all slow writes would have been rejected by now.
    expect(rejected).toBeLessThan(SLOW_CHECKS_MAX);
    await member.pause();
    await Promise.all(slowWrites);
    await member.start();
  });
});

describe('queued checks', () => {
  const add = (checker: SchemaChecker, schema: string, key: string, value: string) =>
    new Promise<unknown>((resolve) => {
      const done = (result: unknown) => resolve(result instanceof RosterError ? result.code : result);
      checker.add({ prefix: schema, key, job: { schema, values: [[key, value]] }, done });
    });

  it('are limited by count and by size', async () => {
    const checker = new SchemaChecker();
    // With a single key, one timeout on a busy host would move every check to the slow thread's short queue.
    const many = await Promise.all(
      Array.from({ length: CHECKS_MAX + 1 }, (_, i) => add(checker, PORTS_SCHEMA, `a${i}`, '1')),
    );
    expect(many.slice(-2)).toEqual([null, 'RequestTooManyRequests']);
    const large = add(checker, '{}', 'a', 'a'.repeat(CHECK_BYTES_MAX - 1));
    expect(await add(checker, '{}', 'a', '')).toBe('RequestTooManyRequests');
    await checker.close();
    expect(await large).toBe('Stopped');
  });

  it('accept a burst of valid values under a schema with several slow keys', async () => {
    const checker = new SchemaChecker();
    const addAll = (count: number, prefix: string, value: string) =>
      Promise.all(Array.from({ length: count }, (_, i) => add(checker, BACKTRACKING_SCHEMA, prefix + i, value)));
    await addAll(3, 'slow', BACKTRACKING_INPUT);
    const results = await addAll(SUSPECT_CHECKS_MAX + 1, 'valid', 'aa');
    await checker.close();
    expect(results).toEqual([...Array(SUSPECT_CHECKS_MAX).fill(null), 'RequestTooManyRequests']);
  });

  it('all move off the fast thread when several keys under their schema are slow', async () => {
    const checker = new SchemaChecker();
    const slowChecks = Array.from({ length: 200 }, (_, i) =>
      add(checker, BACKTRACKING_SCHEMA, `k${i}`, BACKTRACKING_INPUT),
    );
    expect(await add(checker, PORTS_SCHEMA, 'a', '1')).toBeNull();
    // The flood is shed without running each check until it times out.
    await Promise.all(slowChecks.slice(-100));
    await checker.close();
    const rejected = (await Promise.all(slowChecks)).filter((result) => result === 'RequestTooManyRequests');
    expect(rejected.length).toBeGreaterThanOrEqual(100);
  });
});

it('reveals schema rules only to users with write permission on the key', async () => {
  const auth = (name: string, request: object) => member.ok(`/etcdserverpb.Auth/${name}`, request);
  for (const name of ['root', 'ann']) await auth('UserAdd', { name, password: 'p' });
  await auth('UserGrantRole', { user: 'root', role: 'root' });
  await auth('AuthEnable', {});
  const putAs = async (name: string) => put('/ports/a', 'x', { token: await member.login(name, 'p') });
  expect(await putAs('ann')).toEqual({ code: 7, text: 'etcdserver: permission denied' });
  expect(await putAs('root')).toEqual(schemaError('/ports/a'));
  expect(await put('/ports/a', '2', { token: await member.login('root', 'p') })).toHaveProperty('message');
});
