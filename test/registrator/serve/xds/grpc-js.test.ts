import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../lib/log/log.ts';
import { serveXds, type XdsServer } from '../../../../registrator/serve/xds/server.ts';
import { eventually } from '../../wait.ts';
import { jsonPair, startMutableCatalog } from '../dns/fake-catalog.ts';
import { type Greeter, type GreeterCaller, startGreeter, startGreeterClient } from './greeters.ts';

describe('an @grpc/grpc-js-xds client', () => {
  const reasons: string[] = [];
  const log = { ...silentLogger, warn: ({ reason }: { reason: string }) => void reasons.push(reason) };
  let greeters: Record<string, Greeter>;
  let store: Awaited<ReturnType<typeof startMutableCatalog>>;
  let server: XdsServer;
  let caller: GreeterCaller;

  const entry = (id: string, zone: string, fields: object = {}) =>
    jsonPair('greeter', id, { ip: '127.0.0.1', port: greeters[id]!.port, attrs: { zone }, ...fields });

  beforeEach(async () => {
    greeters = {};
    for (const name of ['a', 'b', 'c', 'far']) greeters[name] = await startGreeter(name);
    store = await startMutableCatalog([entry('a', 'eu', { weight: 3 }), entry('b', 'eu'), entry('far', 'us')]);
    server = await serveXds({ host: '127.0.0.1', port: 0 }, { catalog: store.catalog, log });
    caller = startGreeterClient('greeter', { server: `127.0.0.1:${server.port}`, zone: 'eu' });
  });
  afterEach(async () => {
    caller.close();
    for (const greeter of Object.values(greeters)) greeter.close();
    await server.close();
    await store.catalog.close();
  });

  it('distributes calls by weight within its zone', async () => {
    // Wait until the client has connected to both instances.
    await eventually('a call to each', async () => Object.keys(await caller.countByInstance(20)).length === 2);
    const { a = 0, b = 0, far = 0 } = await caller.countByInstance(400);
    expect(far).toBe(0);
    // Selection is random: expect 300 of 400, with a standard deviation of 9.
    expect(a).toBeGreaterThan(240);
    expect(b).toBeGreaterThan(40);
  });

  it('picks up a new instance, avoids draining instances, and finally fails over to another zone', async () => {
    await caller.greet();
    store.change(entry('c', 'eu'));
    await eventually('a call to the new one', async () => (await caller.greet()) === 'c');
    for (const id of ['a', 'b']) store.change(entry(id, 'eu', { state: 'draining' }));
    await eventually('calls to the new one only', async () => (await caller.countByInstance(20)).c === 20);
    store.change(entry('c', 'eu', { state: 'draining' }));
    await eventually('calls to the other zone', async () => (await caller.greet()) === 'far');
    expect(reasons).toEqual([]);
  });

  it('keeps working while the agent is down', async () => {
    await eventually('a call to each', async () => Object.keys(await caller.countByInstance(20)).length === 2);
    await server.close();
    expect((await caller.countByInstance(100)).far).toBeUndefined();
    server = await serveXds({ host: '127.0.0.1', port: server.port }, { catalog: store.catalog, log });
    store.change(entry('c', 'eu'));
    await eventually('a call to the new one', async () => (await caller.greet()) === 'c');
  });

  it('supports more than 1,024 concurrent calls', async () => {
    await caller.greet();
    const paused = Object.values(greeters).map((greeter) => greeter.pause());
    const calls: Promise<unknown>[] = [];
    const errors: Error[] = [];
    // Send in batches, because the client counts a call only after it has started.
    while (calls.length < 1200) {
      for (let i = 0; i < 150; i++) calls.push(caller.greet().catch((error: Error) => errors.push(error)));
      await eventually('the calls to arrive', () => paused.flat().length + errors.length === calls.length);
    }
    for (const respond of paused.flat()) respond();
    await Promise.all(calls);
    expect(errors).toEqual([]);
  });

  it('returns UNAVAILABLE for a service with no instances', async () => {
    const misspelledCaller = startGreeterClient('gretter', { server: `127.0.0.1:${server.port}` });
    await expect(misspelledCaller.greet()).rejects.toThrow(/UNAVAILABLE/);
    misspelledCaller.close();
  });
});
