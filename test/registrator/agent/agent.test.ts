import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { type RunningAgent, startAgent } from '../../../registrator/agent/agent.ts';
import type { AgentOptions } from '../../../registrator/agent/agent-options.ts';
import { OverrideWatch } from '../../../registrator/agent/overrides.ts';
import { parseLayout } from '../../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../../registrator/service/service.ts';
import type { Sink } from '../../../registrator/service/sink.ts';
import type { Source } from '../../../registrator/sources/source.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import {
  createCountingClient,
  createRecordingLog,
  type RunningStore,
  readContents,
  recordEvents,
  startStore,
} from '../store.ts';
import { eventually, pause } from '../wait.ts';

const service = (name: string, port: number): AgentService => ({
  id: `h1:${name}:80`,
  name,
  ip: '10.0.0.1',
  port,
  protocol: 'tcp',
  state: 'up',
  tags: ['blue'],
  attrs: {},
  origin: 'test',
});

/** Reports a fixed list of services. */
class FixedSource implements Source {
  readonly name = 'fixed';
  readonly #services: readonly AgentService[];
  constructor(services: readonly AgentService[]) {
    this.#services = services;
  }
  start(sink: Sink): void {
    sink.set('fixed', this.#services);
    sink.ready();
  }
  async close(): Promise<void> {}
}

describe('the agent', () => {
  let store: RunningStore;
  let client: Client;
  let prefix: string;
  let round = 0;
  const agents: RunningAgent[] = [];
  const stop = new AbortController();

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    stop.abort();
    client?.close();
    await store?.stop();
  });
  beforeEach(() => {
    prefix = `/test-${round++}`;
  });
  afterEach(async () => {
    for (const agent of agents.splice(0)) await agent.close();
  });

  async function start(
    services: readonly AgentService[],
    overrides: Partial<AgentOptions> = {},
    agentClient = client,
  ): Promise<RunningAgent> {
    const layouts = [parseLayout(`address:${prefix}/a`), parseLayout(`json:${prefix}/j`)];
    const sources = [new FixedSource(services)];
    const agent = await startAgent(
      { hostname: 'h1', layouts, sources, ...overrides },
      { client: agentClient, log: createRecordingLog() },
    );
    agents.push(agent);
    await agent.ready;
    return agent;
  }

  it('verifies its keys after even a brief disconnect, since the store may have been restored', async () => {
    const proxy = await startFaultProxy(store.endpoint);
    const proxiedClient = new Client({ endpoints: [proxy.endpoint] });
    const agent = await start([service('web', 1)], { ttlSeconds: 600, verifyMs: 600_000 }, proxiedClient);
    const countKeys = async () => Object.keys((await readContents(client, prefix)).pairs).length;
    await client.delete(prefix, { prefix: true });
    proxy.cut();
    await expect.poll(countKeys).toBe(2);
    await agent.close();
    proxiedClient.close();
    await proxy.close();
  });

  describe('on shutdown', () => {
    const addressKey = () => `${prefix}/a/web/h1:web:80`;
    const documentKey = () => `${prefix}/j/web/h1:web:80`;

    it('removes its keys immediately in release mode', async () => {
      const agent = await start([service('web', 1)]);
      expect(Object.keys((await readContents(client, prefix)).pairs)).toEqual([addressKey(), documentKey()]);
      await agent.close({ kind: 'release' });
      expect((await readContents(client, prefix)).pairs).toEqual({});
    });

    it('leaves its keys until their lease expires in keep mode', async () => {
      const agent = await start([service('web', 1)], { ttlSeconds: 1 });
      await agent.close({ kind: 'keep' });
      expect(Object.keys((await readContents(client, prefix)).pairs)).toEqual([addressKey(), documentKey()]);
      await eventually(
        'the end of the lease',
        async () => Object.keys((await readContents(client, prefix)).pairs).length === 0,
      );
    });

    it('marks services as draining first in drain mode, and stops waiting when signaled', async () => {
      const agent = await start([service('web', 1)]);
      const events = await recordEvents(client, prefix, stop.signal);
      const skipWait = new AbortController();
      const closed = agent.close({ kind: 'drain', ms: 3_600_000 }, skipWait.signal);
      await eventually('draining', () => events.length === 2);
      expect(events).toEqual(
        expect.arrayContaining([
          `delete ${addressKey()}`,
          expect.stringMatching(/^put .*"state":"draining","weight":0/),
        ]),
      );
      skipWait.abort();
      await closed;
      expect((await readContents(client, prefix)).pairs).toEqual({});
    });
  });

  describe('on startup', () => {
    /** Creates services whose checks pass one after another, so that each becomes `up` at a different time. */
    const createStaggeredServices = (count: number): AgentService[] => {
      let previous = Promise.resolve();
      return Array.from({ length: count }, (_, i) => {
        const passes = previous.then(() => pause(1));
        previous = passes;
        const probe = { text: `check ${i}`, run: () => passes };
        const check = {
          probe,
          intervalMs: 60_000,
          timeoutMs: 60_000,
          graceMs: 0,
          rise: 1,
          fall: 1,
          initiallyUp: false,
        };
        return { ...service(`s${i}`, i + 1), checks: [check] };
      });
    };
    const layouts = () => [parseLayout(`address:${prefix}/a`)];

    it('writes all services in one revision after their first check results', async () => {
      await start(createStaggeredServices(50), { layouts: layouts(), gatherMs: 60_000, ttlSeconds: 600 });
      const { kvs } = await client.getPrefix(prefix);
      expect(kvs).toHaveLength(50);
      expect(new Set(kvs.map((kv) => kv.mod_revision)).size).toBe(1);
    });

    it('stops waiting for a first check result after the timeout', async () => {
      const [slow] = createStaggeredServices(1);
      const probe = { text: 'no answer', run: () => new Promise<void>(() => {}) };
      const stuck = { ...slow!, checks: [{ ...slow!.checks![0]!, probe }] };
      const source = new FixedSource([stuck, service('web', 1)]);
      agents.push(await startAgent({ hostname: 'h1', layouts: layouts(), sources: [source], gatherMs: 1 }, { client }));
      await eventually(
        'web is registered',
        async () => `${prefix}/a/web/h1:web:80` in (await readContents(client, prefix)).pairs,
      );
    });

    it('does not register a service that an operator has put in maintenance', async () => {
      const events = await recordEvents(client, prefix, stop.signal);
      const options = { hostname: 'h1', layouts: layouts(), gatherMs: 60_000, ttlSeconds: 600 };
      const agent = await startAgent(
        { ...options, sources: [new FixedSource([service('web', 1), service('db', 2)])] },
        { client },
      );
      agents.push(agent);
      agent.setOverrides(new Map([['web/h1:web:80', { state: 'maintenance' }]]));
      await agent.ready;
      await eventually('db is registered', () => events.length > 0);
      expect(events).toEqual([`put ${prefix}/a/db/h1:db:80 10.0.0.1:2`]);
    });
  });

  it('writes nothing while 1,000 services remain unchanged', async () => {
    const services = Array.from({ length: 1_000 }, (_, i) => service(`s${i}`, i + 1));
    const counting = createCountingClient(client);
    const agent = await start(services, { verifyMs: 20 }, counting.client);
    const { revision, pairs } = await readContents(client, prefix);
    expect(Object.keys(pairs)).toHaveLength(2_000);
    const { transactions } = agent.writes;
    const before = counting.transactions();
    // Each verification pass reads the 2,000 keys in 20 transactions.
    await eventually('two comparisons', () => counting.transactions() >= before + 40);
    expect(await agent.flush(60_000)).toBe(true);
    expect({
      revision: (await readContents(client, prefix)).revision,
      transactions: agent.writes.transactions,
    }).toEqual({
      revision,
      transactions,
    });
  });

  it('puts a service into maintenance and resumes it', async () => {
    const agent = await start([service('web', 1)]);
    expect(agent.setMaintenance('web/other', true)).toBe(false);
    expect(agent.setMaintenance('web/h1:web:80', true)).toBe(true);
    await agent.flush(10_000);
    const { pairs } = await readContents(client, prefix);
    expect(Object.values(pairs)).toEqual([expect.stringContaining('"state":"maintenance"')]);
    agent.setMaintenance('web/h1:web:80', false);
    await agent.flush(10_000);
    expect(Object.keys((await readContents(client, prefix)).pairs)).toHaveLength(2);
  });

  it('applies overrides that an operator writes to the store', async () => {
    const agent = await start([service('web', 1)]);
    const log = createRecordingLog();
    const overrides = new OverrideWatch(client, agent, log);
    const key = `${OVERRIDES_PREFIX}web/h1:web:80`;
    const readDocument = async () =>
      JSON.parse((await readContents(client, prefix)).pairs[`${prefix}/j/web/h1:web:80`]!);
    const countKeys = async () => Object.keys((await readContents(client, prefix)).pairs).length;
    try {
      await client.put(key, '{"state":"draining"}');
      await expect.poll(readDocument).toMatchObject({ state: 'draining', weight: 0 });
      await expect.poll(countKeys).toBe(1);
      await client.put(key, '{"weight":5}');
      await expect.poll(readDocument).toMatchObject({ state: 'up', weight: 5 });
      await client.put(key, '{"state":"gone"}');
      await expect.poll(readDocument).toMatchObject({ state: 'up', weight: 1 });
      expect(log.lines).toEqual(['warn invalid override ignored']);
      await client.put(key, '{"state":"maintenance"}');
      await expect.poll(readDocument).toMatchObject({ state: 'maintenance' });
      await client.delete(key);
      await expect.poll(readDocument).toMatchObject({ state: 'up' });
      expect(await countKeys()).toBe(2);
    } finally {
      await overrides.close();
    }
  });

  it("keeps the previous run's keys while a service file is invalid", async () => {
    const directory = await mkdtemp(join(tmpdir(), 'roster-agent-'));
    try {
      const file = (cart: string): string =>
        `service:\n  - { name: pay, ip: 10.0.0.1, port: 1 }\n  - { name: cart, ip: 10.0.0.1, port: ${cart} }\n`;
      await writeFile(join(directory, 'shop.yaml'), file('2'));
      const options = { sources: [], files: directory, ttlSeconds: 600 };
      const firstAgent = await start([], options);
      await firstAgent.close({ kind: 'keep' });
      const registered = (await readContents(client, prefix)).pairs;
      expect(Object.keys(registered)).toHaveLength(4);
      await writeFile(join(directory, 'shop.yaml'), file('two'));
      const secondAgent = await start([], options);
      expect((await readContents(client, prefix)).pairs).toEqual(registered);
      await writeFile(join(directory, 'shop.yaml'), file('2').replace(/.*cart.*\n/, ''));
      await eventually(
        'cart is removed',
        async () => Object.keys((await readContents(client, prefix)).pairs).length === 2,
      );
      await secondAgent.close();
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  });

  it('takes over the keys that registrator wrote through the v2 API without deleting any', async () => {
    const put = async (key: string, value: string): Promise<void> => {
      const body = new URLSearchParams({ value, ttl: '600' });
      const response = await fetch(`http://${store.endpoint}/v2/keys${prefix}/a/${key}`, { method: 'PUT', body });
      expect(response.status).toBe(201);
    };
    await put('web/h1:web:80', '10.0.0.1:1');
    await put('db/h1:db:80', '10.0.0.1:2');
    const events = await recordEvents(client, prefix, stop.signal);
    const layouts = [parseLayout(`address:${prefix}/a`)];
    await start([service('web', 1), service('db', 2)], { layouts, sweepUnleased: true });
    await eventually('two events', () => events.length === 2);
    expect(events.sort()).toEqual([
      `put ${prefix}/a/db/h1:db:80 10.0.0.1:2`,
      `put ${prefix}/a/web/h1:web:80 10.0.0.1:1`,
    ]);
    expect((await readContents(client, prefix)).leases.size).toBe(1);
  });
});
