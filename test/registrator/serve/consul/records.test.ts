import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { rosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { KeyValue } from '../../../../core/wire/messages.ts';
import {
  delayKey,
  lockKey,
  parseKeyState,
  sessionKey,
  stateKey,
} from '../../../../registrator/serve/consul/kv/entry.ts';
import { createInvalidRecordLogger, REPORTS_MAX } from '../../../../registrator/serve/consul/kv/invalid-records.ts';
import { parseSession } from '../../../../registrator/serve/consul/kv/session.ts';
import { Sessions } from '../../../../registrator/serve/consul/kv/sessions.ts';
import { ConsulKvStore } from '../../../../registrator/serve/consul/kv/store.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { createRecordingLog, type RunningStore, startStore } from '../../store.ts';
import { startApiAgent } from '../api/agent.ts';

const ID = '00000000-0000-4000-8000-000000000000';
const SESSION = { id: ID, name: '', node: 'h1', lockDelayNs: 0, behavior: 'release', ttl: '', checks: [], owner: '' };
const HELD_LOCK = { session: ID, node: 'h1', lease: '1', delaySeconds: 0, deletes: false };
const STATE = { flags: '1', lockIndex: 1, held: HELD_LOCK };
const YEAR_SECONDS = 365 * 86_400;

let store: RunningStore;
let client: Client;

beforeAll(async () => {
  store = await startStore();
  client = new Client({ endpoints: [store.endpoint] });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});
const clearStore = () => client.delete('/', { prefix: true });
beforeEach(clearStore);

async function start() {
  const agent = await startApiAgent({ endpoint: store.endpoint, kv: '/config' });
  const requestJson = async (method: string, path: string, body?: unknown) => {
    const { status, text } = await agent.ask(method, `/v1/${path}`, body);
    expect(status, `${path}: ${text}`).toBe(200);
    return JSON.parse(text);
  };
  return { ...agent, json: requestJson };
}

/** Leaves behind a lock whose session expired while no agent was running. */
async function abandonLock(key: string, held: object = HELD_LOCK): Promise<void> {
  await client.put(key, '');
  await client.put(stateKey(key), JSON.stringify({ ...STATE, held }));
}

const malformedValue = fc.oneof(
  fc.constantFrom<unknown>(undefined, null, -1, 1.5, 1e300, '', 'x', '-1', '007', '9'.repeat(20), '9'.repeat(30)),
  fc.jsonValue({ maxDepth: 2 }),
);
const withMalformedField = (record: object) =>
  fc
    .tuple(fc.constantFrom(...Object.keys(record)), malformedValue)
    .map(([name, value]) => ({ ...record, [name]: value }));
const toStoredValues = (records: fc.Arbitrary<unknown>) =>
  fc.oneof({ weight: 5, arbitrary: records.map((record) => JSON.stringify(record)) }, fc.json(), fc.uint8Array());

const sessionValues = toStoredValues(withMalformedField(SESSION));
const stateValues = toStoredValues(
  fc.oneof(
    withMalformedField(STATE),
    withMalformedField(HELD_LOCK).map((held) => ({ ...STATE, held })),
  ),
);

it('parses records only into values that the store and clients accept', async () => {
  const toKeyValue = (value: string | Uint8Array) => ({
    ...createDefaultMessage(KeyValue),
    key: sessionKey(ID),
    value: Buffer.from(value),
    lease: 1n,
  });
  const property = fc.property(sessionValues, stateValues, (session, state) => {
    const { id, lockDelayNs } = parseSession(toKeyValue(session), () => {}) ?? SESSION;
    const { flags, held = HELD_LOCK } = parseKeyState(toKeyValue(state));
    expect(id).toBe(ID);
    expect(String(BigInt.asUintN(64, BigInt(flags)))).toBe(flags);
    expect(String(BigInt.asIntN(64, BigInt(held.lease)))).toBe(held.lease);
    expect([lockDelayNs, held.delaySeconds].every(Number.isInteger)).toBe(true);
    expect([lockDelayNs / 1e9, held.delaySeconds].every((seconds) => seconds >= 0 && seconds <= 60)).toBe(true);
  });
  await fc.assert(property, { numRuns: scaleRuns(500) });
});

it('serves all other keys and sessions regardless of what a corrupt record contains', async () => {
  const damage = fc.record({
    session: sessionValues,
    state: stateValues,
    marker: fc.constantFrom(undefined, lockKey, delayKey),
    suffix: fc.uint8Array({ minLength: 1, maxLength: 3 }),
    isLeased: fc.boolean(),
  });
  const property = fc.property(damage, async ({ session, state, marker, suffix, isLeased }) => {
    await clearStore();
    const { ID: lease } = isLeased ? await client.leaseGrant(600) : { ID: 0n };
    await client.put('/config/bad', '');
    for (const end of [Buffer.alloc(0), suffix]) {
      const withSuffix = (key: string) => Buffer.concat([Buffer.from(key), end]);
      await client.put(withSuffix(sessionKey(ID)), session, { lease });
      await client.put(withSuffix(stateKey('/config/bad')), state);
      if (marker !== undefined) await client.put(withSuffix(marker('/config/bad')), state, { lease });
    }
    await abandonLock('/config/good');
    const { json, ask, stop } = await start();
    try {
      await expect.poll(async () => (await json('GET', 'kv/good'))[0].Session, { interval: 5 }).toBeUndefined();
      const { ID: sessionId } = await json('PUT', 'session/create', { LockDelay: '0s' });
      expect(await json('PUT', `kv/good?acquire=${sessionId}`)).toBe(true);
      expect(await json('GET', 'kv/?recurse&index=1')).toContainEqual(expect.objectContaining({ Session: sessionId }));
      expect(await json('GET', 'session/list?index=1')).toContainEqual(expect.objectContaining({ ID: sessionId }));
      await json('GET', `session/info/${ID}`);
      await json('PUT', 'txn', [{ KV: { Verb: 'get-tree', Key: '' } }]);
      for (const path of [`kv/bad?acquire=${sessionId}`, `kv/other?acquire=${ID}`, `session/renew/${ID}`]) {
        expect((await ask('PUT', `/v1/${path}`)).text).not.toBe('Internal Server Error');
      }
      expect(await json('DELETE', 'kv/bad')).toBe(true);
      for (const id of [ID, sessionId]) expect(await json('PUT', `session/destroy/${id}`)).toBe(true);
    } finally {
      await stop();
    }
  });
  await fc.assert(property, { numRuns: scaleRuns(12) });
});

it('logs a corrupt record once', async () => {
  await abandonLock('/config/bad', { ...HELD_LOCK, lease: 'x' });
  await client.put(sessionKey(ID), '{');
  const { json, log, stop } = await start();
  onTestFinished(() => stop());
  for (const path of ['kv/bad', 'kv/?recurse', 'session/list', 'session/list']) await json('GET', path);
  expect(log.reasons.toSorted()).toEqual(['invalid held.lease', 'the value is not valid JSON']);
});

it('limits the number of corrupt-record reports', () => {
  const log = createRecordingLog();
  const report = createInvalidRecordLogger(log);
  for (let index = 0; index <= REPORTS_MAX; index++) report({ key: String(index) }, 'damaged');
  expect(log.lines).toHaveLength(REPORTS_MAX);
});

it('releases the remaining locks if the store rejects one release', async () => {
  for (const key of ['/config/a', '/config/b']) await abandonLock(key);
  const log = createRecordingLog();
  const onDamaged = createInvalidRecordLogger(log);
  class RejectingKvStore extends ConsulKvStore {
    override releaseLock(key: string): Promise<void> {
      return key === '/config/a' ? Promise.reject(rosterError('PermissionDenied')) : super.releaseLock(key);
    }
  }
  const kv = new RejectingKvStore(client, onDamaged);
  const sessions = new Sessions(client, kv, { node: 'h1', log, onDamaged });
  onTestFinished(() => sessions.close());
  await expect.poll(async () => (await kv.read('/config/b')).entry!.state.held).toBeUndefined();
  expect(log.reasons).toEqual([expect.stringContaining('cannot release the lock')]);
});

it('caps the lock delay of new sessions, stored sessions and stored locks at 60 s', async () => {
  await abandonLock('/config/old', { ...HELD_LOCK, delaySeconds: YEAR_SECONDS });
  const { ID: lease } = await client.leaseGrant(600);
  await client.put(sessionKey(ID), JSON.stringify({ ...SESSION, lockDelayNs: YEAR_SECONDS * 1e9 }), { lease });
  const { json, stop } = await start();
  onTestFinished(() => stop());
  const { ID: created } = await json('PUT', 'session/create', { LockDelay: '8760h' });
  for (const id of [ID, created]) {
    expect(await json('GET', `session/info/${id}`)).toMatchObject([{ LockDelay: 60e9 }]);
    await json('PUT', `kv/${id}?acquire=${id}`);
    await json('PUT', `session/destroy/${id}`);
  }
  const readLockDelay = async (name: string) => {
    const delay = await client.get(delayKey(`/config/${name}`));
    return delay && (await client.leaseTimeToLive(delay.lease)).grantedTTL;
  };
  for (const name of ['old', ID, created]) await expect.poll(() => readLockDelay(name)).toBe(60);
});
