import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import { LEADERLESS_ELECTIONS_MAX } from '../../../../server/api/rpc/guard.ts';
import { RpcHarness } from './harness.ts';

const RANGE = '/etcdserverpb.KV/Range';
const STATUS = '/etcdserverpb.Maintenance/Status';
const WATCH = '/etcdserverpb.Watch/Watch';
const ELECTION_MS = 1000;
const REQUIRE_LEADER = { hasleader: 'true' };

describe('a learner', () => {
  const createLearner = () => new RpcHarness({ id: 2n, voters: [1n], learners: [2n] });

  it('serves Status and serializable reads', () => {
    const r = createLearner();
    expect(r.ok<m.StatusResponse>(STATUS)).toMatchObject({
      isLearner: true,
      leader: 0n,
      errors: ['etcdserver: no leader'],
    });
    expect(r.ok<m.RangeResponse>(RANGE, { key: 'a', serializable: true }).count).toBe(0);
  });

  it('rejects all calls except Status, Snapshot, Identity and serializable reads', () => {
    const r = createLearner();
    for (const { path, kind } of r.paths) {
      if ([STATUS, '/etcdserverpb.Maintenance/Snapshot', '/roster.Credentials/Identity'].includes(path)) continue;
      if (kind === 'unary') expect(r.code(path, { key: 'a' }), path).toBe('NotSupportedForLearner');
      else expect(r.open(path).ended, path).toBe('NotSupportedForLearner');
    }
    expect(r.paths.length).toBeGreaterThan(20);
  });

  it('ignores subsequent messages on a rejected stream', () => {
    const stream = createLearner().open(WATCH);
    stream.handler.message({ create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'a' } });
    stream.handler.halfClose();
    stream.handler.cancel();
    expect({ sent: stream.sent, ended: stream.ended }).toEqual({ sent: [], ended: 'NotSupportedForLearner' });
  });

  it('serves all calls once promoted', () => {
    const r = createLearner();
    const { machine } = r.context;
    expect(r.context.isLearner()).toBe(true);
    machine.membership.promote(2n);
    expect(r.context.isLearner()).toBe(false);
    expect(r.code('/etcdserverpb.Cluster/MemberList')).toBe('ok');
  });

  it('does not include a node that is not yet a member', () => {
    expect(new RpcHarness({ id: 9n, voters: [1n] }).context.isLearner()).toBe(false);
  });
});

describe('client-api-version', () => {
  const call = (version: string) => new RpcHarness().code(RANGE, { key: 'a' }, { 'client-api-version': version });

  it('is optional and accepts any UTF-8 value', () => {
    expect([call('3.7'), call('99.0'), call(''), call(Buffer.from('drei Ä').toString('latin1'))]).toEqual(
      Array(4).fill('ok'),
    );
  });

  it('is rejected if it is not valid UTF-8', () => {
    expect(call('\xff')).toBe('InvalidClientAPIVersion');
    expect(new RpcHarness().open(WATCH, { 'client-api-version': '3.7\xc3' }).ended).toBe('InvalidClientAPIVersion');
  });

  it('is checked after the learner check and before the hasleader check', () => {
    const bad = { ...REQUIRE_LEADER, 'client-api-version': '\xff' };
    expect(new RpcHarness({ id: 2n, voters: [1n], learners: [2n] }).code(RANGE, { key: 'a' }, bad)).toBe(
      'NotSupportedForLearner',
    );
    expect(new RpcHarness({ id: 1n, voters: [1n, 2n] }).code(RANGE, { key: 'a' }, bad)).toBe('InvalidClientAPIVersion');
  });
});

describe('hasleader', () => {
  beforeEach(() => {
    vi.useFakeTimers();
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  const createFollower = () => {
    const r = new RpcHarness({ id: 1n, voters: [1n, 2n] });
    r.deliverHeartbeat(2n);
    return r;
  };
  const create = { create_request: { ...createDefaultMessage(m.WatchCreateRequest), key: 'a' } };

  it('fails unary calls and streams while there is no leader', () => {
    const r = new RpcHarness({ id: 1n, voters: [1n, 2n] });
    const read = { key: 'a', serializable: true };
    expect(r.code(RANGE, read, REQUIRE_LEADER)).toBe('NoLeader');
    expect(r.code(RANGE, read)).toBe('ok');
    expect(r.code(RANGE, read, { hasleader: 'false' })).toBe('ok');
    expect(r.open(WATCH, REQUIRE_LEADER).ended).toBe('NoLeader');
    expect(r.open(WATCH).ended).toBeUndefined();
    r.deliverHeartbeat(2n);
    expect(r.code(RANGE, read, REQUIRE_LEADER)).toBe('ok');
    expect(r.open(WATCH, REQUIRE_LEADER).ended).toBeUndefined();
    expect(vi.getTimerCount()).toBe(1);
  });

  it('ends open streams after three election timeouts without a leader', () => {
    const r = createFollower();
    const guardedStream = r.open(WATCH, REQUIRE_LEADER);
    const plain = r.open(WATCH);
    guardedStream.handler.message(create);
    plain.handler.message(create);
    vi.advanceTimersByTime(10 * ELECTION_MS);
    expect(guardedStream.ended).toBeUndefined();
    r.tick(30);
    expect(r.node.status().leader).toBe(0n);
    vi.advanceTimersByTime((LEADERLESS_ELECTIONS_MAX - 1) * ELECTION_MS);
    expect(guardedStream.ended).toBeUndefined();
    expect(r.context.machine.hub.counts).toMatchObject({ streams: 2, watchers: 2 });
    vi.advanceTimersByTime(ELECTION_MS);
    expect({ ledEnded: guardedStream.ended, plainEnded: plain.ended }).toEqual({
      ledEnded: 'NoLeader',
      plainEnded: undefined,
    });
    expect(r.context.machine.hub.counts).toMatchObject({ streams: 1, watchers: 1 });
    expect(vi.getTimerCount()).toBe(0);
    // Subsequent calls from the transport are ignored.
    guardedStream.handler.message(create);
    guardedStream.handler.halfClose();
    guardedStream.handler.cancel();
    expect(guardedStream.sent).toHaveLength(1);
  });

  it('resets the timeout once there is a leader again', () => {
    const r = createFollower();
    const guardedStream = r.open(WATCH, REQUIRE_LEADER);
    r.tick(30);
    vi.advanceTimersByTime((LEADERLESS_ELECTIONS_MAX - 1) * ELECTION_MS);
    r.deliverHeartbeat(2n, r.node.term);
    vi.advanceTimersByTime(ELECTION_MS);
    r.tick(30);
    vi.advanceTimersByTime((LEADERLESS_ELECTIONS_MAX - 1) * ELECTION_MS);
    expect(guardedStream.ended).toBeUndefined();
    vi.advanceTimersByTime(ELECTION_MS);
    expect(guardedStream.ended).toBe('NoLeader');
  });

  it('does not otherwise affect messages, draining or stream closure', () => {
    const r = createFollower();
    const watch = r.open(WATCH, REQUIRE_LEADER);
    watch.handler.message(create);
    expect(watch.sent).toMatchObject([{ created: true }]);
    expect(watch.onDrain).toBeTypeOf('function');
    watch.handler.cancel();
    expect(r.context.machine.hub.counts.streams).toBe(0);
    expect(watch.ended).toBeUndefined();
    const keepAlive = r.open('/etcdserverpb.Lease/LeaseKeepAlive', REQUIRE_LEADER);
    keepAlive.handler.halfClose();
    expect(keepAlive.ended).toBe('ok');
    expect(vi.getTimerCount()).toBe(0);
  });
});
