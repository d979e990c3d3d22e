import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect as connectTo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { EtcdRegistry } from '../../../../registrator/write/registries/etcd-registry.ts';
import { RedisRegistry } from '../../../../registrator/write/registries/redis-registry.ts';
import { type RegistryFixture, registryConformance } from '../../../conformance/registry.ts';
import { findPeer } from '../../../support/peers.ts';
import { type RunningRedis, startRedis } from '../../../support/redis.ts';
import { startSecuredEtcd } from '../../secured-etcd.ts';
import { startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

/** Creates a conformance fixture for a registry that speaks the etcd protocol. */
function createEtcdFixture(connect: () => Client, stop: () => Promise<void>): RegistryFixture {
  const direct = connect();
  return {
    async connect() {
      const client = connect();
      return { registry: new EtcdRegistry(client), close: () => client.close() };
    },
    put: async (key, value) => {
      await direct.put(key, value);
    },
    async close() {
      direct.close();
      await stop();
    },
  };
}

registryConformance('Roster', async () => {
  const store = await startStore();
  return createEtcdFixture(
    () => new Client({ endpoints: [store.endpoint] }),
    () => store.stop(),
  );
});

const etcd = findPeer('etcd');
describe.skipIf(etcd === undefined)('with etcd', () => {
  registryConformance('etcd with TLS and a login', async () => {
    const server = await startSecuredEtcd(etcd!);
    return createEtcdFixture(server.connect, server.stop);
  });
});

const redisServer = findPeer('redis-server');
describe.skipIf(redisServer === undefined)('with redis-server', () => {
  const connect = (port: number, password = 'pw') =>
    new Redis({ port, password, maxRetriesPerRequest: 0, retryStrategy: () => 50 });

  registryConformance('redis-server with a password', async () => {
    const server = await startRedis(redisServer!, ['--requirepass', 'pw']);
    const direct = connect(server.port);
    return {
      async connect() {
        const redis = connect(server.port);
        return { registry: new RedisRegistry(redis), close: () => redis.disconnect() };
      },
      put: async (key, value) => {
        await direct.set(key, value);
      },
      async close() {
        direct.disconnect();
        await server.stop();
      },
    };
  });

  describe('outages', () => {
    let server: RunningRedis;
    beforeAll(async () => {
      server = await startRedis(redisServer!, ['--requirepass', 'pw']);
    });
    afterAll(() => server?.stop());

    it('reports a lost lease after a restart without persistence, then recovers', async () => {
      const redis = connect(server.port);
      try {
        const registry = new RedisRegistry(redis);
        const lease = await registry.keepLease(3, {});
        await server.kill();
        await expect(registry.read(['/a'], {})).rejects.toThrow(/^redis: (?:the connection was lost$|.*ECONNREFUSED)/);
        await server.start();
        await eventually('the loss', () => lease.lost.aborted);
        expect(await registry.read(['/a'], {})).toEqual([undefined]);
      } finally {
        redis.disconnect();
      }
    });

    it('the agent registers services as plain strings with a TTL when given a Redis URI', async () => {
      const directory = await mkdtemp(join(tmpdir(), 'roster-redis-agent-'));
      const redis = connect(server.port);
      const signals = new EventEmitter();
      try {
        await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\nip = "10.0.0.9"\n');
        const args = [
          '--no-docker',
          '--files',
          directory,
          '--hostname',
          'h1',
          '--on-stop=release',
          `redis://:pw@${server.endpoint}`,
        ];
        const status = runRegistrator(args, { env: {}, signals, log: silentLogger });
        await eventually('registered', () => redis.get('/services/db/h1:db:5432'));
        expect(await redis.get('/services/db/h1:db:5432')).toBe('10.0.0.9:5432');
        expect(await redis.pttl('/services/db/h1:db:5432')).toBeGreaterThan(0);
        signals.emit('SIGTERM');
        expect(await status).toBe(0);
        expect(await redis.keys('*')).toEqual([]);
      } finally {
        signals.emit('SIGTERM');
        redis.disconnect();
        await rm(directory, { recursive: true, force: true });
      }
    });

    it('the agent reconnects to the new primary after a failover', async () => {
      const directory = await mkdtemp(join(tmpdir(), 'roster-redis-failover-'));
      const [old, next] = await Promise.all([startRedis(redisServer!), startRedis(redisServer!)]);
      let primary = old;
      const proxy = createServer((downstream) => {
        const upstream = connectTo(primary.port, '127.0.0.1');
        for (const socket of [downstream, upstream]) socket.on('error', () => {});
        downstream.pipe(upstream).pipe(downstream);
      });
      await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
      const [before, after] = [old, next].map(({ port }) => new Redis({ port }));
      const signals = new EventEmitter();
      try {
        await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\nip = "10.0.0.9"\n');
        const uri = `redis://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
        const args = ['--no-docker', '--files', directory, '--hostname', 'h1', '--ttl', '3', uri];
        const status = runRegistrator(args, { env: {}, signals, log: silentLogger });
        await eventually('registered', () => before!.get('/services/db/h1:db:5432'));
        primary = next;
        await before!.replicaof('127.0.0.1', next.port);
        await eventually('registered at the new primary', () => after!.get('/services/db/h1:db:5432'));
        signals.emit('SIGTERM');
        expect(await status).toBe(0);
      } finally {
        signals.emit('SIGTERM');
        for (const redis of [before, after]) redis!.disconnect();
        await Promise.all([old.stop(), next.stop()]);
        proxy.close();
        await rm(directory, { recursive: true, force: true });
      }
    });

    it('reports an authentication failure clearly', async () => {
      const redis = connect(server.port, 'wrong');
      try {
        const rejected = new RedisRegistry(redis).read(['/a'], {});
        await expect(rejected).rejects.toThrow('Redis authentication failed; check the username and password');
      } finally {
        redis.disconnect();
      }
    });
  });
});
