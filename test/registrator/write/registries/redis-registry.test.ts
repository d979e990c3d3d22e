import type { Redis } from 'ioredis';
import RedisMock from 'ioredis-mock';
import { describe, expect, it } from 'vitest';
import { UsageError } from '../../../../core/util/usage-error.ts';
import { buildRedisOptions } from '../../../../registrator/cli/startup/open-registry.ts';
import { RedisRegistry } from '../../../../registrator/write/registries/redis-registry.ts';
import { registryConformance } from '../../../conformance/registry.ts';

registryConformance('a simulated Redis', async () => {
  const open = () => new RedisMock({ host: 'registry' }) as unknown as Redis;
  const direct = open();
  return {
    async connect() {
      const redis = open();
      return { registry: new RedisRegistry(redis), close: () => redis.disconnect() };
    },
    put: async (key, value) => {
      await direct.set(key, value);
    },
    close: async () => direct.disconnect(),
  };
});

describe('Redis URL', () => {
  it('includes credentials, port and database number', () => {
    expect(buildRedisOptions('redis://web:p%40ss@[fd00::1]:7000/2', {})).toMatchObject({
      host: 'fd00::1',
      port: 7000,
      db: 2,
      username: 'web',
      password: 'p@ss',
    });
    expect(buildRedisOptions('rediss://cache', { user: 'u', password: 'p' })).toMatchObject({
      host: 'cache',
      port: 6379,
      db: 0,
      username: 'u',
      password: 'p',
      tls: { rejectUnauthorized: true },
    });
  });

  it('does not use an IP address as the TLS server name', () => {
    const tls = (text: string) => buildRedisOptions(text, {}).tls;
    expect(tls('rediss://[::1]')).toEqual({ rejectUnauthorized: true });
    expect(tls('rediss://10.0.0.7')).toEqual({ rejectUnauthorized: true });
    expect(tls('rediss://cache.example')).toEqual({ rejectUnauthorized: true, servername: 'cache.example' });
  });

  it.each(['redis://', 'redis://host/services', 'redis://host:x'])('rejects %s', (text) => {
    expect(() => buildRedisOptions(text, {})).toThrow(UsageError);
  });
});
