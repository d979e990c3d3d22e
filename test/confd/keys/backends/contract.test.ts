import type { Redis } from 'ioredis';
import RedisMock from 'ioredis-mock';
import { afterAll, beforeAll, describe } from 'vitest';
import { EnvironmentBackend } from '../../../../confd/keys/backends/environment.ts';
import { ListedKeys } from '../../../../confd/keys/backends/listed-keys.ts';
import { MergedKeys } from '../../../../confd/keys/backends/merged-keys.ts';
import { keySourceConformance } from '../../../conformance/key-source.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { filePlace, redisPlace, storePlace } from './places.ts';

const environmentPlace = async () => {
  const environment: NodeJS.ProcessEnv = {};
  return {
    open: (log, options) => new ListedKeys(new EnvironmentBackend(environment), log, options),
    async fill(pairs) {
      for (const [key, value] of Object.entries(pairs)) {
        environment[key.slice(1).toUpperCase().replaceAll('/', '_')] = String(value);
      }
    },
    async close() {},
  } satisfies Awaited<ReturnType<typeof filePlace>>;
};

let mocks = 0;
const mockPlace = async () => {
  const host = `mock-${mocks++}`;
  const make = () => {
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
  return redisPlace(make(), { nodes: [{ label: host, host }], separator: '/', connect: make });
};

describe('a running store', () => {
  let store: RunningRoster;
  beforeAll(async () => {
    store = await startRoster();
  }, 60_000);
  afterAll(() => store?.stop());
  keySourceConformance('Roster', () => storePlace(store.endpoint));
  keySourceConformance('a store merged with a file', async () => {
    const [below, above] = [await storePlace(store.endpoint), await filePlace()];
    return {
      open: (log, options) => new MergedKeys([below.open(log, options), above.open(log, options)]),
      async fill(pairs) {
        const entries = Object.entries(pairs);
        await below.fill(Object.fromEntries(entries.filter((_, i) => i % 2 === 0)));
        await above.fill(Object.fromEntries(entries.filter((_, i) => i % 2 === 1)));
      },
      async close() {
        await below.close();
        await above.close();
      },
    };
  });
});
keySourceConformance('files', filePlace);
keySourceConformance('the environment', environmentPlace, true);
keySourceConformance('Redis (a mock)', mockPlace);
