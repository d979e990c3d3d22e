import { describe, expect, it, vi } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { rpcs } from '../../../../core/rpc/table.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { type CallContext, unary } from '../../../../lib/grpc/call/service.ts';
import { withGuards } from '../../../../server/api/rpc/guard.ts';
import type { Tokens } from '../../../../server/api/security/tokens.ts';
import { bytes, putRequest, rangeRequest, toResultCode } from '../../../core/apply/harness.ts';
import { RpcHarness } from './harness.ts';

/** Tests calls that are in flight during an auth change. The token `u` identifies user u. */
const KV = '/etcdserverpb.KV/';
const INTERNAL_REQUESTER = { user: '', auth_revision: 0, internal: true };

/** Each token is its user's name. If `revision` is given, tokens are valid only at that auth revision. */
function createFakeTokens(revision?: number): Tokens {
  return {
    identify: (token, done) => done({ user: token, revision }),
    issue: (_user, _revision, done) => done('none'),
    end: (_token, done) => done(),
    start: () => {},
    close: () => {},
  };
}

function createFixture(revision?: number) {
  const r = new RpcHarness();
  Object.assign(r.context.security, { tokens: createFakeTokens(revision) });
  const change = (request: object) => r.node.propose({ requester: INTERNAL_REQUESTER, ...request }, () => {});
  for (const name of ['root', 'u']) change({ auth_user_add: { name, password_hash: bytes('x'), no_password: false } });
  change({ auth_user_grant_role: { user: 'root', role: 'root' } });
  change({ auth_role_add: { name: 'r' } });
  change({ auth_role_grant_permission: { name: 'r', perm: { permType: 2, key: 'a', range_end: 'c' } } });
  change({ auth_user_grant_role: { user: 'u', role: 'r' } });
  r.settle();
  const enable = () => change({ auth_enable: {} });
  /** Starts a call. The returned function completes it and returns its error code. */
  const begin = (path: string, request: object, token: string | undefined = 'u') => {
    const method = r.methods.find((each) => each.path === path)!;
    if (method.kind !== 'unary') throw new Error('a stream');
    const call: CallContext = {
      metadata: (name) => (name === 'token' ? token : undefined),
      remote: '',
      cancelled: false,
      onCancel: () => {},
    };
    const results: object[] = [];
    method.handle(call, { ...createDefaultMessage(method.request), ...request }, (result: object) =>
      results.push(result),
    );
    return () => {
      r.settle();
      expect(results).toHaveLength(1);
      return toResultCode(results[0]);
    };
  };
  return { r, change, enable, begin };
}

/** Calls `run` on a lagging member, which applies pending changes only just before its next linearizable read. */
function withLaggingMember<T>(r: RpcHarness, run: () => T): T {
  const reads = vi.spyOn(r.node, 'linearizableRead').mockImplementationOnce((done) => {
    reads.mockRestore();
    r.settle();
    r.node.linearizableRead(done);
  });
  return run();
}

const put = (key = 'a') => putRequest(key);

describe('a write', () => {
  it('succeeds if concurrent auth changes do not affect its user', () => {
    const { r, change, enable, begin } = createFixture();
    enable();
    r.settle();
    change({ auth_role_add: { name: 'another' } });
    const code = begin(`${KV}Put`, put());
    expect(code()).toBe('ok');
    expect(r.context.machine.store.revision, 'applied once').toBe(2);
  });

  it('is authorized against the permissions at its log position', () => {
    const { r, change, enable, begin } = createFixture();
    enable();
    r.settle();
    change({ auth_user_revoke_role: { name: 'u', role: 'r' } });
    const late = begin(`${KV}Put`, put());
    expect(late()).toBe('PermissionDenied');
    change({ auth_user_grant_role: { user: 'u', role: 'r' } });
    const early = withLaggingMember(r, () => begin(`${KV}Put`, put()));
    expect(early(), 'a rejection is checked again after a read index').toBe('ok');
  });

  it('is rejected if auth has changed since the revision in its token', () => {
    const { r, change, enable, begin } = createFixture(7);
    enable();
    r.settle();
    expect(r.context.machine.auth.revision).toBe(7);
    expect(begin(`${KV}Put`, put())()).toBe('ok');
    change({ auth_role_add: { name: 'another' } });
    expect(begin(`${KV}Put`, put())()).toBe('AuthOldRevision');
    expect(begin(`${KV}Range`, rangeRequest('a'))()).toBe('AuthOldRevision');
    expect(begin('/etcdserverpb.Auth/UserList', {}, 'root')(), 'rejected for root too').toBe('AuthOldRevision');
  });

  it('started with auth disabled is rejected if auth is enabled at apply time', () => {
    const { enable, begin, r } = createFixture();
    enable();
    expect(begin(`${KV}Put`, put())()).toBe('UserEmpty');
    expect(r.context.machine.store.revision).toBe(1);
  });

  it('started with auth enabled succeeds if auth is disabled at apply time', () => {
    const { r, change, enable, begin } = createFixture();
    enable();
    r.settle();
    change({ auth_disable: {} });
    expect(withLaggingMember(r, () => begin(`${KV}Put`, put('z')))()).toBe('ok');
  });
});

describe('a read', () => {
  it('is authorized at execution time', () => {
    const { r, change, enable, begin } = createFixture();
    const before = begin(`${KV}Range`, rangeRequest('z'));
    expect(before(), 'auth is off').toBe('ok');
    enable();
    r.settle();
    change({ auth_user_revoke_role: { name: 'u', role: 'r' } });
    r.settle();
    expect(begin(`${KV}Range`, rangeRequest('a'))()).toBe('PermissionDenied');
  });
});

describe('the guard', () => {
  it('throws if a handler responds without an authorization check', () => {
    const { r, enable } = createFixture();
    enable();
    r.settle();
    const unchecked = unary(rpcs.range, (_call, _request, done) => done({ kvs: [], more: false, count: 0 }));
    const [method] = withGuards(r.context, [unchecked]);
    const call: CallContext = { metadata: () => 'u', remote: '', cancelled: false, onCancel: () => {} };
    if (method!.kind !== 'unary') throw new Error('a stream');
    const { handle } = method!;
    expect(() => handle(call, rangeRequest('z'), () => {})).toThrow(/without an authorization check/);
    const rejecting = unary(rpcs.range, (_call, _request, done) => done(new RosterError('Other', 2, 'no')));
    const [other] = withGuards(r.context, [rejecting]);
    if (other!.kind !== 'unary') throw new Error('a stream');
    let result: object | undefined;
    other!.handle(call, rangeRequest('z'), (response: object) => {
      result = response;
    });
    expect(toResultCode(result)).toBe('Other');
  });
});
