import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { KeptLease } from '../../client/kv/api.ts';
import { startAgent } from '../../registrator/agent/agent.ts';
import { parseLayout } from '../../registrator/layouts/layouts.ts';
import type { AgentService } from '../../registrator/service/service.ts';
import type { Source } from '../../registrator/sources/source.ts';
import type { Registry, StoredKey } from '../../registrator/write/registries/registry.ts';
import { eventually } from '../registrator/wait.ts';

/** A running registry. Each `connect` call represents a separate agent. */
export interface RegistryFixture {
  connect(): Promise<{ readonly registry: Registry; close(): void }>;
  /** Writes a key without a lease, as an external client would. */
  put(key: string, value: string): Promise<void>;
  close(): Promise<void>;
}

const NO_LIMITS = {};

/** Conformance suite that every registry must pass for agents to register services in it. */
export function registryConformance(name: string, createFixture: () => Promise<RegistryFixture>): void {
  describe(`${name}: the registry contract`, { timeout: 60_000 }, () => {
    let fixture: RegistryFixture;
    let registry: Registry;
    let prefix: string;
    let round = 0;
    const cleanups: (() => unknown)[] = [];

    beforeAll(async () => {
      fixture = await createFixture();
    });
    afterAll(() => fixture?.close());
    beforeEach(async () => {
      registry = await connect();
      prefix = `/test-${round++}`;
    });
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });

    async function connect(): Promise<Registry> {
      const connection = await fixture.connect();
      cleanups.push(() => connection.close());
      return connection.registry;
    }
    async function grantLease(ttlSeconds = 60, target = registry): Promise<KeptLease> {
      const kept = await target.keepLease(ttlSeconds, NO_LIMITS);
      cleanups.push(() => kept.revoke().catch(() => {}));
      return kept;
    }
    const put = (key: string, value: string, leaseId: bigint, holder = 0n, writer = registry) =>
      writer.write([{ kind: 'put', key: prefix + key, value, lease: leaseId, holder }], NO_LIMITS);
    const readContent = async (): Promise<Record<string, string>> => {
      const pairs = await registry.list(`${prefix}/`, NO_LIMITS);
      return Object.fromEntries(pairs.map(({ key, value }) => [key.slice(prefix.length), value]).sort());
    };

    it('returns written keys with their lease, individually and by prefix', async () => {
      const { id } = await grantLease();
      expect(await put('/a/1', 'x', id)).toBe(true);
      expect(await put('/b-2/1', 'ü', id)).toBe(true);
      await fixture.put(`${prefix}/c`, 'plain');
      const [a, missing, c] = await registry.read(
        ['/a/1', '/a', '/c'].map((key) => prefix + key),
        NO_LIMITS,
      );
      expect(a).toMatchObject({ key: `${prefix}/a/1`, value: 'x', lease: id });
      expect(missing).toBeUndefined();
      expect(c).toMatchObject({ value: 'plain', lease: 0n });
      expect(await readContent()).toEqual({ '/a/1': 'x', '/b-2/1': 'ü', '/c': 'plain' });
      expect(await registry.list(`${prefix}/b-2/`, NO_LIMITS)).toMatchObject([{ value: 'ü', lease: id }]);
    });

    it('writes nothing if any key has an unexpected holder', async () => {
      const other = await connect();
      const [mine, theirs] = [await grantLease(), await grantLease(60, other)];
      await put('/a', 'theirs', theirs.id, 0n, other);
      const writes = ['/a', '/b'].map((key) => ({
        ...({ kind: 'put', key: prefix + key, value: 'mine', lease: mine.id, holder: 0n } as const),
      }));
      expect(await registry.write(writes, NO_LIMITS)).toBe(false);
      expect(await readContent()).toEqual({ '/a': 'theirs' });
      expect(await put('/a', 'mine', mine.id, theirs.id)).toBe(true);
      await theirs.revoke();
      expect(await readContent()).toEqual({ '/a': 'mine' });
    });

    it('deletes a key only if it has the expected lease, and sweeps a key only if it is unchanged', async () => {
      const [one, two] = [await grantLease(), await grantLease()];
      await put('/a', '1', one.id);
      await fixture.put(`${prefix}/b`, '1');
      const seen = (await registry.read([`${prefix}/b`], NO_LIMITS))[0] as StoredKey;
      const remove = (leaseId: bigint) =>
        registry.write(
          [
            { kind: 'delete', key: `${prefix}/a`, lease: leaseId },
            { kind: 'sweep', key: `${prefix}/b`, seen },
          ],
          NO_LIMITS,
        );
      await fixture.put(`${prefix}/b`, '2');
      await remove(two.id);
      expect(await readContent()).toEqual({ '/a': '1', '/b': '2' });
      await fixture.put(`${prefix}/b`, '1');
      const again = (await registry.read([`${prefix}/b`], NO_LIMITS))[0] as StoredKey;
      await registry.write([{ kind: 'sweep', key: `${prefix}/b`, seen: again }], NO_LIMITS);
      await remove(one.id);
      expect(await readContent()).toEqual({});
    });

    it('keeps a lease alive beyond its TTL, and removes its keys when the agent dies', async () => {
      const connection = await fixture.connect();
      const kept = await connection.registry.keepLease(2, NO_LIMITS);
      await put('/a', 'x', kept.id, 0n, connection.registry);
      const startedMs = Date.now();
      await eventually('twice the TTL', () => Date.now() - startedMs > 4_000);
      expect(await readContent()).toEqual({ '/a': 'x' });
      expect(await registry.readLeaseTtlMs(kept.id, NO_LIMITS)).toBeGreaterThanOrEqual(0);
      kept.close();
      connection.close();
      await eventually('the end of the lease', async () => Object.keys(await readContent()).length === 0);
      await eventually('no lease', async () => (await registry.readLeaseTtlMs(kept.id, NO_LIMITS)) === undefined);
    });

    it('rejects writes on a revoked lease', async () => {
      const revoked = await grantLease();
      await put('/a', 'x', revoked.id);
      await revoked.revoke();
      expect(await readContent()).toEqual({});
      await expect(put('/b', 'x', revoked.id)).rejects.toMatchObject({ code: 'LeaseNotFound' });
    });

    describe('with agents', () => {
      const service = (id: string, port: number): AgentService => ({
        id,
        name: 'web',
        ip: '10.0.0.1',
        port,
        protocol: 'tcp',
        state: 'up',
        tags: [],
        attrs: {},
        origin: 'test',
      });
      /** Starts an agent whose services are controlled by the test. */
      async function startTestAgent(services: readonly AgentService[], ttlSeconds = 60, agentRegistry?: Registry) {
        let set = (_services: readonly AgentService[]): void => {};
        const source: Source = {
          name: 'test',
          start(sink) {
            set = (desired) => sink.set('test', desired);
            set(services);
            sink.ready();
          },
          close: async () => {},
        };
        const layouts = [parseLayout(`address:${prefix}`)];
        const running = await startAgent(
          { hostname: 'h1', layouts, sources: [source], ttlSeconds, coalesceMs: 5 },
          { registry: agentRegistry ?? registry },
        );
        cleanups.push(() => running.close());
        await running.ready;
        return { running, set: (desired: readonly AgentService[]) => set(desired) };
      }

      it("contains exactly the agent's services, and none after the agent stops", async () => {
        const many = Array.from({ length: 250 }, (_, index) => service(`h1:c${index}:80`, index + 1));
        const { running, set } = await startTestAgent(many);
        expect(Object.keys(await readContent())).toHaveLength(250);
        set([service('h1:c0:80', 9)]);
        expect(await running.flush(10_000)).toBe(true);
        expect(await readContent()).toEqual({ '/web/h1:c0:80': '10.0.0.1:9' });
        await running.close();
        expect(await readContent()).toEqual({});
      });

      it('lets a restarted agent take over its keys and remove obsolete ones', async () => {
        const connection = await fixture.connect();
        const killed = await startTestAgent([service('h1:a:80', 1), service('h1:old:80', 2)], 60, connection.registry);
        await killed.running.close({ kind: 'keep' });
        connection.close();
        expect(Object.keys(await readContent())).toHaveLength(2);
        await startTestAgent([service('h1:a:80', 1)]);
        expect(await readContent()).toEqual({ '/web/h1:a:80': '10.0.0.1:1' });
      });
    });
  });
}
