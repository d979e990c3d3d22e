import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { Client } from '../../../../client/etcd/client.ts';
import { FilesBackend } from '../../../../confd/keys/backends/files.ts';
import { BackendKeySource } from '../../../../confd/keys/backends/listed-keys.ts';
import { RedisBackend, type RedisBackendOptions } from '../../../../confd/keys/backends/redis.ts';
import { Mirror } from '../../../../confd/keys/mirror.ts';
import type { KeySourceFixture } from '../../../conformance/key-source.ts';

/** Creates a key source fixture backed by a running etcd-compatible store. */
export async function createStoreFixture(endpoint: string): Promise<KeySourceFixture> {
  const client = new Client({ endpoints: [endpoint] });
  return {
    open: (log, options) => new Mirror(client, log, options),
    async fill(pairs) {
      for (const { key } of (await client.getPrefix('/')).kvs) if (!Object.hasOwn(pairs, key)) await client.delete(key);
      for (const [key, value] of Object.entries(pairs)) await client.put(key, value);
    },
    async close() {
      await client.delete('/', { prefix: true });
      client.close();
    },
  };
}

/** Creates a key source fixture backed by a single YAML file. */
export async function createFileFixture(): Promise<KeySourceFixture> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-values-'));
  const path = join(directory, 'values.yaml');
  await writeFile(path, '');
  return {
    open: (log, options) => new BackendKeySource(new FilesBackend({ paths: [path], filter: '*' }, log), log, options),
    async fill(pairs) {
      const lines = Object.entries(pairs).map(([key, value]) => {
        const text =
          typeof value === 'string' ? JSON.stringify(value) : `!!binary ${Buffer.from(value).toString('base64')}`;
        return `${JSON.stringify(key.slice(1))}: ${text}\n`;
      });
      await writeFile(path, lines.join('') || '{}\n');
    },
    close: () => rm(directory, { recursive: true, force: true }),
  };
}

/** Creates a key source fixture backed by a Redis server. Keys are written through `admin`. */
export function createRedisFixture(admin: Redis, options: RedisBackendOptions): KeySourceFixture {
  return {
    open: (log, watch) => new BackendKeySource(new RedisBackend(options, log), log, watch),
    async fill(pairs) {
      for (const key of await admin.keys('*')) if (!Object.hasOwn(pairs, key)) await admin.del(key);
      for (const [key, value] of Object.entries(pairs)) {
        await admin.set(key, typeof value === 'string' ? value : Buffer.from(value));
      }
    },
    async close() {
      await admin.flushdb();
      admin.disconnect();
    },
  };
}
