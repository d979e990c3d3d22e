import type { Redis } from 'ioredis';
import RedisMock from 'ioredis-mock';
import { afterAll, beforeAll, describe } from 'vitest';
import { EnvironmentBackend } from '../../../../confd/keys/backends/environment.ts';
import { BackendKeySource } from '../../../../confd/keys/backends/listed-keys.ts';
import { MergedKeySource } from '../../../../confd/keys/backends/merged-keys.ts';
import { keySourceConformance } from '../../../conformance/key-source.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { createFileFixture, createRedisFixture, createStoreFixture } from './source-fixtures.ts';

const createEnvironmentFixture = async () => {
  const environment: NodeJS.ProcessEnv = {};
  return {
    open: (log, options) => new BackendKeySource(new EnvironmentBackend(environment), log, options),
    async fill(pairs) {
      for (const [key, value] of Object.entries(pairs)) {
        environment[key.slice(1).toUpperCase().replaceAll('/', '_')] = String(value);
      }
    },
    async close() {},
  } satisfies Awaited<ReturnType<typeof createFileFixture>>;
};

let mockCount = 0;
const createRedisMockFixture = async () => {
  const host = `mock-${mockCount++}`;
  const createClient = () => {
    const client = new RedisMock({ host, lazyConnect: true });
    const [type, set] = [client.type.bind(client), client.set.bind(client)];
    // Adds what the mock lacks: CONFIG, TYPE for binary values, and keyspace notifications.
    return Object.assign(client, {
      config: async () => ['notify-keyspace-events', 'AK'],
      type: async (key: string) => (await type(key)) ?? 'string',
      async set(key: string, value: string) {
        await set(key, value);
        await client.publish(`__keyspace@0__:${key}`, 'set');
      },
      async del(key: string) {
        await client.unlink(key);
        await client.publish(`__keyspace@0__:${key}`, 'del');
      },
    }) as unknown as Redis;
  };
  return createRedisFixture(createClient(), { nodes: [{ label: host, host }], separator: '/', connect: createClient });
};

describe('a running store', () => {
  let store: EmbeddedStore;
  beforeAll(async () => {
    store = await startEmbedded();
  });
  afterAll(() => store?.stop());
  keySourceConformance('Roster', () => createStoreFixture(store.endpoint));
  keySourceConformance('a store merged with a file', async () => {
    const [base, overlay] = [await createStoreFixture(store.endpoint), await createFileFixture()];
    return {
      open: (log, options) => new MergedKeySource([base.open(log, options), overlay.open(log, options)]),
      async fill(pairs) {
        const entries = Object.entries(pairs);
        await base.fill(Object.fromEntries(entries.filter((_, i) => i % 2 === 0)));
        await overlay.fill(Object.fromEntries(entries.filter((_, i) => i % 2 === 1)));
      },
      async close() {
        await base.close();
        await overlay.close();
      },
    };
  });
});
keySourceConformance('files', createFileFixture);
keySourceConformance('the environment', createEnvironmentFixture, true);
keySourceConformance('Redis (a mock)', createRedisMockFixture);
