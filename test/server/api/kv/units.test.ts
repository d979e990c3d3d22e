import { describe, expect, it } from 'vitest';
import { type ErrorCode, rosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { LocalRpcClient } from '../../../../lib/grpc/call/local-rpc-client.ts';
import { unary } from '../../../../lib/grpc/call/service.ts';
import { BasicAuthTokenCache } from '../../../../server/api/kv/basic-logins.ts';
import type { KvCall } from '../../../../server/api/kv/kv-call.ts';
import { encodeKeyPath, parseTarget, readKeyTarget } from '../../../../server/api/kv/target.ts';
import { isTtlLease, TtlLeases } from '../../../../server/api/kv/ttl-leases.ts';

describe('BasicAuthTokenCache', () => {
  it('logs in once for concurrent requests, and again after forget()', async () => {
    const logins = new BasicAuthTokenCache();
    let calls = 0;
    const login = async () => `token ${++calls}`;
    expect(await Promise.all([logins.token('u', 'p', login), logins.token('u', 'p', login)])).toEqual([
      'token 1',
      'token 1',
    ]);
    expect(await logins.token('u', 'other', login)).toBe('token 2');
    // User `up` with no password must not collide with user `u` with password `p`.
    expect(await logins.token('up', '', login)).toBe('token 3');
    logins.forget('u', 'p');
    expect(await logins.token('u', 'p', login)).toBe('token 4');
  });

  it('does not cache a failed login', async () => {
    const logins = new BasicAuthTokenCache();
    await expect(logins.token('u', 'p', async () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    expect(logins.size).toBe(0);
    expect(await logins.token('u', 'p', async () => 'now')).toBe('now');
  });

  it('keeps the most recently used tokens, up to its limit', async () => {
    const logins = new BasicAuthTokenCache(2);
    const login = async () => 'first';
    await logins.token('a', '', login);
    await logins.token('b', '', login);
    await logins.token('a', '', login);
    await logins.token('c', '', login);
    expect(logins.size).toBe(2);
    expect(await logins.token('a', '', async () => 'again')).toBe('first');
    expect(await logins.token('b', '', async () => 'again')).toBe('again');
  });
});

describe('request targets', () => {
  it('are used as sent, falling back to the parsed URL', () => {
    const request = new Request('http://host/kv/a/../b?x');
    expect(readKeyTarget(request, { incoming: { url: '/kv/a/../b?x' } })).toBe('/kv/a/../b?x');
    expect(readKeyTarget(request, { target: '/kv/c' })).toBe('/kv/c');
    expect(readKeyTarget(request, {})).toBe('/kv/b?x');
    expect(readKeyTarget(request, { incoming: { url: 'http://host/kv/a' } })).toBe('/kv/b?x');
    expect(readKeyTarget(request, { incoming: { url: '/v3/../kv/b?x' } })).toBe('/kv/b?x');
    expect(readKeyTarget(new Request('http://host/kvx'), { incoming: { url: '/kvx' } })).toBeUndefined();
  });

  it('preserve every byte of a key', () => {
    for (const key of ['a', '/a', 'a b', '..', './.', '\0\xff', 'a%2F', '/', 'a/b..c/d', '\xc3\xa4']) {
      expect(parseTarget(encodeKeyPath(key)).key, key).toBe(key);
      // `..` is the only one of these keys whose path a URL parser changes.
      if (key !== '..') expect(new URL(encodeKeyPath(key), 'http://host').pathname, key).toBe(encodeKeyPath(key));
    }
    expect(parseTarget('/kv/a?b=c+d&&e&f=%26=').query).toEqual([
      ['b', 'c d'],
      ['e', ''],
      ['f', '&='],
    ]);
  });
});

describe('TtlLeases', () => {
  function createFixture(collisions = 0) {
    const calls: string[] = [];
    let grants = 0;
    const grant = unary(rpcs.leaseGrant, (_call, { ID, TTL }, done) => {
      if (grants++ < collisions) return done(rosterError('LeaseExist'));
      calls.push('grant');
      done({ ID, TTL: Number(TTL), error: '' });
    });
    const revoke = unary(rpcs.leaseRevoke, (_call, _request, done) => {
      calls.push('revoke');
      done(rosterError('LeaseNotFound'));
    });
    const own = new LocalRpcClient([grant, revoke]);
    return { told: calls, ttl: new TtlLeases(own, () => ({ getLeaseId: () => 0n, getKeys: () => [] })) };
  }
  const call = {} as KvCall;
  const failWith = (code: ErrorCode) => async () => Promise.reject(rosterError(code));

  it('revokes the lease of a rejected put and rethrows the error', async () => {
    const { told, ttl } = createFixture();
    await expect(ttl.withLease(call, 5, failWith('PermissionDenied'))).rejects.toMatchObject({
      code: 'PermissionDenied',
    });
    expect(told).toEqual(['grant', 'revoke']);
  });

  it.each(['Timeout', 'TimeoutDueToLeaderFail', 'Stopped', 'LeaderChanged'] as const)(
    'keeps the lease of a put that may have been applied: %s',
    async (code) => {
      const { told, ttl } = createFixture();
      await expect(ttl.withLease(call, 5, failWith(code))).rejects.toMatchObject({ code });
      expect(told).toEqual(['grant']);
    },
  );

  it('retries with another ID on a collision, up to a limit', async () => {
    expect(await createFixture(7).ttl.withLease(call, 5, async (id, seconds) => [isTtlLease(id), seconds])).toEqual([
      true,
      5,
    ]);
    await expect(createFixture(8).ttl.withLease(call, 5, async () => 0)).rejects.toMatchObject({ code: 'LeaseExist' });
  });
});

it('isTtlLease recognizes leases granted for ?ttl', () => {
  expect([0x4b56_0000_0000_0000n, 0x4b56_ffff_ffff_ffffn].every(isTtlLease)).toBe(true);
  expect([0n, 7n, 0x4b55_ffff_ffff_ffffn, 0x4b57_0000_0000_0000n, -1n].some(isTtlLease)).toBe(false);
});
