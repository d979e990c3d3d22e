import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import type { CheckStatus } from '../../../../model/services/check-result.ts';
import type { LocalChecks } from '../../../../registrator/serve/consul/agent/local-checks.ts';
import { LocalSessions, SESSIONS_MAX } from '../../../../registrator/serve/consul/kv/local-sessions.ts';
import { parseSessionRequest, toSessionView } from '../../../../registrator/serve/consul/kv/session.ts';
import { Sessions } from '../../../../registrator/serve/consul/kv/sessions.ts';
import { ConsulKvStore } from '../../../../registrator/serve/consul/kv/store.ts';
import { createRecordingLog, type RunningStore, startRelay, startStore } from '../../store.ts';

class FakeChecks implements LocalChecks {
  ready = Promise.resolve();
  readonly #statuses = new Map<string, CheckStatus | undefined>();
  #listener = () => {};

  findStatus(id: string) {
    return this.#statuses.get(id);
  }

  onChange(listener: () => void) {
    this.#listener = listener;
  }

  set(id: string, status: CheckStatus | undefined): this {
    this.#statuses.set(id, status);
    this.#listener();
    return this;
  }
}

let store: RunningStore;
beforeAll(async () => {
  store = await startStore();
});
afterAll(() => store?.stop());

const onDamaged = () => {};

function openSessions(checks: FakeChecks, { node = randomUUID() as string, endpoint = store.endpoint } = {}) {
  const client = new Client({ endpoints: [endpoint] });
  const sessions = new Sessions(client, new ConsulKvStore(client, onDamaged), {
    node,
    checks,
    onDamaged,
    log: createRecordingLog(),
  });
  onTestFinished(async () => {
    await sessions.close();
    client.close();
  });
  const create = (body: object) => sessions.create(body, undefined);
  return { sessions, create, find: async (id: string) => (await sessions.get(id)).session };
}

it.for([{ Checks: ['db'] }, { NodeChecks: ['db'], TTL: '1h' }, { ServiceChecks: [{ ID: 'db' }] }])(
  'honors %j',
  async (body) => {
    const checks = new FakeChecks();
    const { create, find } = openSessions(checks);
    await expect(create(body)).rejects.toThrow("Missing check 'db' registration");
    checks.set('db', 'critical');
    await expect(create(body)).rejects.toThrow("Check 'db' is in critical state");
    const unrelated = await create({});
    for (const failure of ['critical', undefined] as const) {
      checks.set('db', 'warning');
      const id = await create(body);
      expect(await find(id)).toBeDefined();
      checks.set('db', failure).set('db', 'passing');
      await expect.poll(() => find(id)).toBeUndefined();
    }
    expect(await find(unrelated)).toBeDefined();
  },
);

it('invalidates a session whose check was critical during an outage', async () => {
  const relay = await startRelay(store.endpoint);
  onTestFinished(() => relay.close());
  const checks = new FakeChecks().set('db', 'passing');
  const { sessions, create, find } = openSessions(checks, { endpoint: relay.endpoint });
  const session = (await find(await create({ Checks: ['db'], TTL: '1h' })))!;
  relay.cut();
  checks.set('db', 'critical').set('db', 'passing');
  expect(await sessions.renew(session)).toBe(false);
  await expect(find(session.id)).rejects.toThrow();
  relay.restore();
  await expect.poll(() => find(session.id)).toBeUndefined();
});

it('revalidates sessions after a restart, once the checks are loaded', async () => {
  const before = openSessions(new FakeChecks().set('kept', 'passing').set('lost', 'passing'), { node: 'restarted' });
  const [kept, lost] = [await before.create({ Checks: ['kept'] }), await before.create({ Checks: ['lost'] })];
  await before.sessions.close();
  const checks = new FakeChecks();
  let load = () => {};
  checks.ready = new Promise((resolve) => {
    load = resolve;
  });
  const { create, find } = openSessions(checks, { node: 'restarted' });
  await create({});
  checks.set('kept', 'passing');
  load();
  await expect.poll(() => find(lost)).toBeUndefined();
  expect(await find(kept)).toBeDefined();
  checks.set('kept', 'critical');
  await expect.poll(() => find(kept)).toBeUndefined();
});

it('treats a zero TTL as no TTL', async () => {
  const { create, find } = openSessions(new FakeChecks());
  const session = (await find(await create({ TTL: '0s' })))!;
  expect(session.ttl).toBe('');
  expect(toSessionView(session)).toMatchObject({ TTL: '0s' });
});

it.for([{ Checks: 'db' }, { ServiceChecks: ['db'] }, { NodeChecks: Array(65).fill('db') }])(
  'rejects malformed checks (%#)',
  (body) => {
    expect(() => parseSessionRequest(body, 'id', 'h1')).toThrow('Request decode failed');
  },
);

it('limits the number of sessions per node', async () => {
  const local = new LocalSessions({
    client: {} as Client,
    checks: undefined,
    signal: AbortSignal.abort(),
    onDamaged,
    load: async () => [],
    destroy: async () => {},
  });
  const session = parseSessionRequest({}, 'new', 'h1');
  for (let index = 0; index < SESSIONS_MAX; index++) local.add({ ...session, id: String(index), lease: 1n });
  await expect(local.admit(session)).rejects.toMatchObject({ status: 429 });
  local.delete('0');
  await local.admit(session);
});
