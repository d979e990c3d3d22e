import { readFileSync } from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import type { UnaryMethod } from '../../../../lib/grpc/call/service.ts';
import { createAuthenticateMethod } from '../../../../server/api/rpc/login.ts';
import {
  FAILURE_BURST_MAX,
  FAILURE_INTERVAL_MS,
  LOGINS_PER_ADDRESS_MAX,
  LoginGate,
  TRACKED_FAILURES_MAX,
} from '../../../../server/api/security/login-gate.ts';
import {
  constantTimeEqual,
  PASSWORD_CALLERS_MAX,
  type PasswordCaller,
  WorkerPasswords,
} from '../../../../server/api/security/passwords.ts';
import { bytes, text } from '../../../core/apply/harness.ts';

let passwords: WorkerPasswords | undefined;
afterEach(() => passwords?.close());

function createPool(jobsMax?: number): WorkerPasswords {
  passwords = new WorkerPasswords(4, jobsMax);
  return passwords;
}
const hash = (pool: WorkerPasswords, password: string) =>
  new Promise<Uint8Array | RosterError>((resolve) => {
    pool.hash(password, resolve);
  });
const compare = (pool: WorkerPasswords, password: string, stored?: Uint8Array) =>
  new Promise<boolean | RosterError>((resolve) => {
    pool.compare(password, stored, resolve);
  });

describe('concurrent logins', () => {
  const logIn = (pool: WorkerPasswords, user: string, password: string, stored?: Uint8Array, caller?: PasswordCaller) =>
    new Promise((resolve) => {
      pool.compare(
        password,
        stored,
        (result) => resolve(result instanceof RosterError ? result.code : result),
        caller,
        user,
      );
    });

  it('share a hash computation only for the same user and password, whether or not the user exists', async () => {
    const pool = createPool(4);
    const stored = (await hash(pool, 'right')) as Uint8Array;
    const attempts = [
      ['a', 'right', stored],
      ['a', 'wrong', stored],
      ['unknown', 'right', undefined],
    ] as const;
    const round = () =>
      Promise.all(attempts.map(([user, password, storedHash]) => logIn(pool, user, password, storedHash)));
    const rounds = Array.from({ length: 100 }, round);
    const [fourth, rejected] = [logIn(pool, 'also-unknown', 'right'), round()];
    expect(await Promise.all(rounds)).toEqual(Array(100).fill([true, false, false]));
    expect(await fourth).toBe(false);
    expect(await rejected, 'a full queue reveals nothing').toEqual(Array(3).fill('RequestTooManyRequests'));
  });

  it('are limited in number and unaffected when the first is canceled', async () => {
    const pool = createPool();
    const stored = (await hash(pool, 'right')) as Uint8Array;
    let cancel = () => {};
    const first = logIn(pool, 'a', 'right', stored, {
      onCancel: (listener) => {
        cancel = listener;
      },
    });
    const others = Array.from({ length: PASSWORD_CALLERS_MAX }, () => logIn(pool, 'a', 'right', stored));
    cancel();
    expect([await first, await others.pop()]).toEqual(['Other', 'RequestTooManyRequests']);
    expect(new Set(await Promise.all(others))).toEqual(new Set([true]));
  });

  it('are rejected immediately if the queue wait would exceed their deadline', async () => {
    const pool = new WorkerPasswords();
    passwords = pool;
    await hash(pool, 'sets the estimate');
    const logInWithDeadline = (remainingMs: number, user: number) =>
      logIn(pool, `${user}`, '', undefined, { remainingMs, onCancel() {} });
    expect(await Promise.all([1, 1, 1, 600_000].map(logInWithDeadline))).toEqual([
      false,
      false,
      'RequestTooManyRequests',
      false,
    ]);
  });

  it('skip the round trip to the leader while the queue is full', async () => {
    const pool = createPool(1);
    const [linearizableRead, done] = [vi.fn(), vi.fn()];
    const context = { node: { linearizableRead }, machine: { auth: { enabled: true } }, security: { passwords: pool } };
    const method = createAuthenticateMethod(context as never) as UnaryMethod;
    const attempt = () => method.handle({} as never, { name: 'b', password: '' }, done);
    const queued = logIn(pool, 'a', '');
    attempt();
    expect(done.mock.calls).toMatchObject([[{ code: 'RequestTooManyRequests' }]]);
    expect(linearizableRead).not.toHaveBeenCalled();
    await queued;
    attempt();
    expect(linearizableRead).toHaveBeenCalledOnce();
  });
});

describe('passwords', () => {
  it("are hashed in etcd's format, each with its own salt", async () => {
    const pool = createPool();
    const [one, two] = [(await hash(pool, 'pässword')) as Uint8Array, (await hash(pool, 'pässword')) as Uint8Array];
    expect(text(one)).toMatch(/^\$2a\$04\$[./A-Za-z0-9]{53}$/);
    expect(text(two)).not.toBe(text(one));
    expect([await compare(pool, 'pässword', one), await compare(pool, 'password', one)]).toEqual([true, false]);
    expect(await compare(pool, '', (await hash(pool, '')) as Uint8Array)).toBe(true);
    expect(await compare(pool, '', one)).toBe(false);
    expect(await compare(pool, 'a\0b', (await hash(pool, 'a\0c')) as Uint8Array), 'text after a zero byte counts').toBe(
      false,
    );
  });

  it('match hashes from other implementations', async () => {
    const pool = createPool();
    // Test vectors from OpenBSD and from golang.org/x/crypto/bcrypt, which etcd uses.
    expect(await compare(pool, 'allmine', bytes('$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga'))).toBe(
      true,
    );
    expect(await compare(pool, 'U*U', bytes('$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW'))).toBe(
      true,
    );
    expect(await compare(pool, 'U*U*', bytes('$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW'))).toBe(
      false,
    );
  });

  it('do not match an invalid hash', async () => {
    const pool = createPool();
    for (const stored of [
      undefined,
      bytes(''),
      bytes('x'),
      bytes('$2a$04$'),
      bytes('$9a$04$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW'),
    ]) {
      expect(await compare(pool, '', stored)).toBe(false);
    }
    expect([
      constantTimeEqual('', ''),
      constantTimeEqual('a', 'b'),
      constantTimeEqual('a', 'a'),
      constantTimeEqual('ab', 'a'),
    ]).toEqual([false, false, true, false]);
  });

  it('wait in a bounded queue', async () => {
    const pool = createPool(3);
    const results = await Promise.all(Array.from({ length: 4 }, () => compare(pool, 'x')));
    expect(results.map((result) => (result instanceof RosterError ? result.code : result))).toEqual([
      false,
      false,
      false,
      'RequestTooManyRequests',
    ]);
    expect(await compare(pool, 'x'), 'there is room again').toBe(false);
  });

  it('are no longer checked after the caller cancels', async () => {
    const pool = createPool(3);
    const cancelers: (() => void)[] = [];
    const caller = { onCancel: (listener: () => void) => cancelers.push(listener) };
    // The first check would take weeks, so the others stay queued behind it.
    const settings = bytes(`$2a$31$${'C'.repeat(22)}`);
    const results = [settings, undefined, undefined].map(
      (stored) =>
        new Promise((resolve) => {
          pool.compare('x', stored, resolve, caller);
        }),
    );
    expect(await compare(pool, 'x')).toMatchObject({ code: 'RequestTooManyRequests' });
    cancelers[1]!();
    expect(await results[1]).toMatchObject({ message: 'the client canceled the request' });
    cancelers[0]!();
    expect(await results[0]).toMatchObject({ message: 'the client canceled the request' });
    expect(await results[2]).toBe(false);
    for (const cancel of cancelers) cancel();
    expect(await compare(pool, 'x'), 'later passwords are checked').toBe(false);
  });

  it('are no longer checked once the server stops', async () => {
    const pool = createPool();
    const waiting = compare(pool, 'x');
    await pool.close();
    expect([await waiting, await compare(pool, 'x')]).toMatchObject([{ code: 'Stopped' }, { code: 'Stopped' }]);
  });

  it('are never hashed on the main thread', () => {
    const source = readFileSync(new URL('../../../../server/api/security/passwords.ts', import.meta.url), 'utf8');
    const outside = source.replace(/const THREAD_CODE = `[\s\S]*?`;/, '');
    expect(outside).not.toMatch(/hashSync|compareSync/);
  });
});

describe('login rate limits', () => {
  it('allow a burst of failures and then one per interval, per user and address', () => {
    let ms = 0;
    const gate = new LoginGate({ nowMs: () => ms });
    const attempt = (remote: string, user: string, failed = true) => {
      if (!gate.enter(remote, user)) return false;
      gate.leave(remote, user, failed);
      return true;
    };
    for (let i = 0; i < FAILURE_BURST_MAX; i++) expect(attempt(`1.2.3.4:${i}`, 'u')).toBe(true);
    expect(attempt('1.2.3.4:99', 'u')).toBe(false);
    expect(attempt('1.2.3.4:99', 'v')).toBe(true);
    expect(attempt('[::1]:99', 'u')).toBe(true);
    ms += FAILURE_INTERVAL_MS;
    expect([attempt('1.2.3.4:1', 'u'), attempt('1.2.3.4:1', 'u')]).toEqual([true, false]);
    for (let i = 0; i < 100; i++)
      expect(attempt('9.9.9.9', 'u', false), 'successful logins are not limited').toBe(true);
  });

  it('cap concurrent logins per address', () => {
    const gate = new LoginGate({ nowMs: () => 0 });
    for (let i = 0; i < LOGINS_PER_ADDRESS_MAX; i++) expect(gate.enter('1.2.3.4:5', `u${i}`)).toBe(true);
    expect([gate.enter('1.2.3.4:6', 'v'), gate.enter('1.2.3.5:6', 'v')]).toEqual([false, true]);
    gate.leave('1.2.3.4:5', 'u0', false);
    expect(gate.enter('1.2.3.4:6', 'v')).toBe(true);
  });

  it('evict the oldest failures when too many are tracked', () => {
    const gate = new LoginGate({ nowMs: () => 0 });
    const fail = (user: string) => {
      if (!gate.enter('a', user)) return false;
      gate.leave('a', user, true);
      return true;
    };
    for (let i = 0; i < FAILURE_BURST_MAX; i++) fail('first');
    expect(fail('first')).toBe(false);
    for (let i = 0; i < TRACKED_FAILURES_MAX; i++) fail(`u${i}`);
    expect(fail('first')).toBe(true);
  });
});
