import { describe, expect, it } from 'vitest';
import type { RosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import * as m from '../../../../core/wire/messages.ts';
import type { UnaryMethod } from '../../../../lib/grpc/call/service.ts';
import { createAllMethods } from '../../../../server/api/rpc/methods.ts';
import { PendingCall, RpcHarness } from './harness.ts';

const LOCK = '/v3lockpb.Lock/Lock';
const UNLOCK = '/v3lockpb.Lock/Unlock';
const KV = '/etcdserverpb.KV';

function createHarness(...leases: bigint[]): RpcHarness {
  const r = new RpcHarness();
  for (const ID of leases) r.ok('/etcdserverpb.Lease/LeaseGrant', { ID, TTL: 60n });
  return r;
}

async function lock(r: RpcHarness, lease: bigint, name = 'l'): Promise<PendingCall> {
  const pending = r.begin(LOCK, { name, lease });
  await r.settleAsync();
  return pending;
}

const listKeys = (r: RpcHarness) =>
  r.ok<m.RangeResponse>(`${KV}/Range`, { key: '\0', range_end: '\0' }).kvs.map(({ key }) => key);
const revoke = (r: RpcHarness, ID: bigint) => r.ok('/etcdserverpb.Lease/LeaseRevoke', { ID });
const readWatchCounts = (r: RpcHarness) => r.context.machine.hub.counts;

async function unlock(r: RpcHarness, key: string): Promise<PendingCall> {
  const pending = r.begin(UNLOCK, { key });
  await r.settleAsync();
  return pending;
}

describe('Lock', () => {
  it('is held by one caller at a time, in call order', async () => {
    const r = createHarness(1n, 2n, 0xabcn);
    const first = await lock(r, 1n);
    expect(first.result).toMatchObject({ key: 'l/1', header: { revision: 2, member_id: 1n } });
    const second = await lock(r, 2n);
    const third = await lock(r, 0xabcn);
    expect({ secondOutcome: second.outcome, thirdOutcome: third.outcome }).toEqual({
      secondOutcome: 'waits',
      thirdOutcome: 'waits',
    });
    expect(listKeys(r)).toEqual(['l/1', 'l/2', 'l/abc']);
    expect((await unlock(r, 'l/1')).result).toMatchObject({ header: { revision: 5 } });
    expect({ secondOutcome: second.outcome, thirdOutcome: third.outcome }).toEqual({
      secondOutcome: 'ok',
      thirdOutcome: 'waits',
    });
    expect(second.result).toMatchObject({ key: 'l/2', header: { revision: 5 } });
    await unlock(r, 'l/2');
    expect(third.result).toMatchObject({ key: 'l/abc', header: { revision: 6 } });
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });

  it('is reentrant for the same lease and independent of locks with other names', async () => {
    const r = createHarness(1n, 2n, -255n);
    await lock(r, 1n);
    expect((await lock(r, 1n)).result).toMatchObject({ key: 'l/1' });
    expect((await lock(r, 2n, 'another')).outcome).toBe('ok');
    expect((await lock(r, 2n, '')).result).toMatchObject({ key: '/2' });
    expect((await lock(r, -255n, 'm')).result).toMatchObject({ key: 'm/-ff' });
  });

  it('grants a lease to a caller without one, and revokes it when the caller cancels', async () => {
    const r = createHarness();
    const first = await lock(r, 0n);
    const { key } = first.result as m.LockResponse;
    expect(key).toMatch(/^l\/[0-9a-f]+$/);
    const [lease] = r.context.machine.lessor.list();
    expect(r.context.machine.lessor.timeToLive(lease!)).toMatchObject({ ttlSeconds: 60 });
    const second = await lock(r, 0n);
    expect(r.context.machine.lessor.size).toBe(2);
    second.cancel();
    await r.settleAsync();
    expect(r.context.machine.lessor.size).toBe(1);
    expect(listKeys(r)).toEqual([key]);
  });

  it('dequeues a caller that cancels, no matter how early', async () => {
    const r = createHarness(1n, 2n, 3n);
    await lock(r, 1n);
    const second = await lock(r, 2n);
    const third = await lock(r, 3n);
    second.cancel();
    await r.settleAsync();
    expect(listKeys(r)).toEqual(['l/1', 'l/3']);
    expect(third.outcome).toBe('waits');
    const earlyCanceled = r.begin(LOCK, { name: 'l', lease: 2n });
    earlyCanceled.cancel();
    await r.settleAsync();
    expect(listKeys(r)).toEqual(['l/1', 'l/3']);
    await unlock(r, 'l/1');
    expect(third.outcome).toBe('ok');
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });

  it('fails for a waiting caller whose lease is revoked', async () => {
    const r = createHarness(1n, 2n, 3n);
    await lock(r, 1n);
    const second = await lock(r, 2n);
    const third = await lock(r, 3n);
    // The call fails immediately instead of when it reaches the front of the queue.
    revoke(r, 2n);
    await r.settleAsync();
    expect(second.outcome).toBe('mutex: session is expired');
    expect((second.result as RosterError).status).toBe(2);
    expect(third.outcome).toBe('waits');
    // The holder and a waiting caller lose their leases at the same time.
    revoke(r, 3n);
    revoke(r, 1n);
    await r.settleAsync();
    expect(third.outcome).toBe('mutex: session is expired');
    expect(listKeys(r)).toEqual([]);
  });

  it('is not granted to a key that was deleted and recreated under the same lease', async () => {
    const r = createHarness(1n, 2n);
    await lock(r, 1n);
    const second = await lock(r, 2n);
    r.ok(`${KV}/DeleteRange`, { key: 'l/2' });
    r.ok(`${KV}/Put`, { key: 'l/2', lease: 2n });
    r.ok(`${KV}/DeleteRange`, { key: 'l/1' });
    await r.settleAsync();
    expect(second.outcome).toBe('mutex: session is expired');
    // The key now belongs to another client.
    expect(listKeys(r)).toEqual(['l/2']);
  });

  it('keeps waiting when history is compacted', async () => {
    const r = createHarness(1n, 2n);
    await lock(r, 1n);
    const second = await lock(r, 2n);
    for (let i = 0; i < 10; i++) r.ok(`${KV}/Put`, { key: 'x' });
    r.ok(`${KV}/Compact`, { revision: r.context.machine.store.revision });
    await r.settleAsync();
    expect(second.outcome).toBe('waits');
    await unlock(r, 'l/1');
    expect(second.outcome).toBe('ok');
  });

  it('propagates errors with status UNKNOWN, as etcd does', async () => {
    const r = createHarness(1n);
    const unknownLease = await lock(r, 99n);
    expect({ outcome: unknownLease.outcome, status: (unknownLease.result as RosterError).status }).toEqual({
      outcome: 'etcdserver: requested lease not found',
      status: 2,
    });
    expect((await unlock(r, '')).outcome).toBe('etcdserver: key is not provided');
    expect((await unlock(r, 'none')).outcome).toBe('ok');
    r.ok('/etcdserverpb.Maintenance/Alarm', { action: 1, memberID: 1n, alarm: m.AlarmType.values.NOSPACE });
    expect((await lock(r, 1n)).outcome).toBe('etcdserver: mvcc: database space exceeded');
  });

  it('serves 40 concurrent waiters one at a time', async () => {
    const leases = Array.from({ length: 40 }, (_, i) => BigInt(i + 1));
    const r = createHarness(...leases);
    const all: PendingCall[] = [];
    for (const lease of leases) all.push(r.begin(LOCK, { name: 'l', lease }));
    await r.settleAsync();
    for (const [i, pending] of all.entries()) {
      expect(all.filter(({ outcome }) => outcome === 'ok')).toHaveLength(i + 1);
      await unlock(r, (pending.result as m.LockResponse).key);
    }
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });

  it('fails waiting calls and removes their keys from the queue when the server stops', async () => {
    const r = createHarness(1n, 2n);
    await lock(r, 1n);
    const stopping = new AbortController();
    const context = { ...r.context, stopping: stopping.signal };
    const method = createAllMethods(context).find(({ path }) => path === LOCK) as UnaryMethod;
    const waiting = Array.from({ length: 12 }, () => new PendingCall({}));
    for (const pending of waiting) {
      method.handle(pending, { name: 'l', lease: 2n }, (result) => pending.recordResult(result));
    }
    await r.settleAsync();
    expect(new Set(waiting.map(({ outcome }) => outcome))).toEqual(new Set(['waits']));
    stopping.abort();
    await r.settleAsync();
    expect(new Set(waiting.map(({ outcome }) => outcome))).toEqual(new Set(['etcdserver: server stopped']));
    expect(listKeys(r)).toEqual(['l/1']);
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });
});

describe('Election', () => {
  const electionPath = (name: string) => `/v3electionpb.Election/${name}`;
  const campaign = async (r: RpcHarness, lease: bigint, value: string, name = 'e') => {
    const pending = r.begin(electionPath('Campaign'), { name, lease, value: Buffer.from(value) });
    await r.settleAsync();
    return pending;
  };
  const call = async (r: RpcHarness, name: string, request: object) => {
    const pending = r.begin(electionPath(name), request);
    await r.settleAsync();
    return pending;
  };
  const describeLeader = async (r: RpcHarness) => {
    const { result } = await call(r, 'Leader', { name: 'e' });
    const kv = (result as m.LeaderResponse).kv;
    return kv === undefined ? (result as RosterError).message : `${kv.key}=${Buffer.from(kv.value).toString()}`;
  };

  it('elects one leader, which can proclaim a value and resign in favor of the next candidate', async () => {
    const r = createHarness(1n, 2n);
    expect(await describeLeader(r)).toBe('election: no leader');
    const first = await campaign(r, 1n, 'one');
    expect(first.result).toMatchObject({
      header: { revision: 2 },
      leader: { name: 'e', key: 'e/1', rev: 2, lease: 1n },
    });
    const second = await campaign(r, 2n, 'two');
    expect(second.outcome).toBe('waits');
    expect(await describeLeader(r)).toBe('e/1=one');
    const { leader } = first.result as m.CampaignResponse;
    expect((await call(r, 'Proclaim', { leader, value: Buffer.from('uno') })).result).toMatchObject({
      header: { revision: 4 },
    });
    expect(await describeLeader(r)).toBe('e/1=uno');
    expect((await call(r, 'Resign', { leader })).outcome).toBe('ok');
    expect(second.outcome).toBe('ok');
    expect(await describeLeader(r)).toBe('e/2=two');
    expect((await call(r, 'Proclaim', { leader, value: Buffer.from('x') })).outcome).toBe('election: not leader');
    expect((await call(r, 'Resign', { leader })).outcome).toBe('ok');
    for (const name of ['Proclaim', 'Resign']) {
      const { result } = await call(r, name, {});
      expect(result).toMatchObject({ message: '"leader" field must be provided', status: 2 });
    }
  });

  it('proclaims the new value on a second campaign with the same lease', async () => {
    const r = createHarness(1n);
    await campaign(r, 1n, 'one');
    const again = await campaign(r, 1n, 'uno');
    expect(again.result).toMatchObject({ header: { revision: 2 }, leader: { rev: 2 } });
    expect(await describeLeader(r)).toBe('e/1=uno');
    const unknown = await campaign(r, 99n, 'x');
    expect(unknown.outcome).toBe('etcdserver: requested lease not found');
  });

  it('does not elect a candidate whose lease is revoked, and removes one that cancels', async () => {
    const r = createHarness(1n, 2n, 3n);
    await campaign(r, 1n, 'one');
    const second = await campaign(r, 2n, 'two');
    const third = await campaign(r, 3n, 'three');
    revoke(r, 2n);
    await r.settleAsync();
    expect(second.outcome).toBe('election: not leader');
    third.cancel();
    await r.settleAsync();
    expect(listKeys(r)).toEqual(['e/1']);
  });

  it('Observe sends each leader and each value that it proclaims', async () => {
    const r = createHarness(1n, 2n);
    const stream = r.open(electionPath('Observe'));
    stream.handler.message({ ...createDefaultMessage(m.LeaderRequest), name: 'e' });
    await r.settleAsync();
    expect(stream.sent).toEqual([]);
    const first = await campaign(r, 1n, 'one');
    await campaign(r, 2n, 'two');
    const { leader } = first.result as m.CampaignResponse;
    await call(r, 'Proclaim', { leader, value: Buffer.from('uno') });
    await call(r, 'Proclaim', { leader, value: Buffer.from('eins') });
    await call(r, 'Resign', { leader });
    const seen = (stream.sent as m.LeaderResponse[]).map(({ kv, header }) => [
      kv!.key,
      Buffer.from(kv!.value).toString(),
      header!.revision,
    ]);
    expect(seen).toEqual([
      ['e/1', 'one', 2],
      ['e/1', 'uno', 4],
      ['e/1', 'eins', 5],
      ['e/2', 'two', 6],
    ]);
    stream.handler.cancel();
    await r.settleAsync();
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });

  it('Observe applies backpressure for a slow client', async () => {
    const r = createHarness(1n);
    const stream = r.open(electionPath('Observe'));
    stream.send = (response) => {
      stream.sent.push(response);
      return false;
    };
    stream.handler.message({ ...createDefaultMessage(m.LeaderRequest), name: 'e' });
    const { result } = await campaign(r, 1n, '0');
    const { leader } = result as m.CampaignResponse;
    for (let i = 1; i <= 20; i++) await call(r, 'Proclaim', { leader, value: Buffer.from(String(i)) });
    expect(stream.sent).toHaveLength(1);
    for (let i = 0; i < 20; i++) {
      stream.onDrain?.();
      await r.settleAsync();
    }
    expect((stream.sent as m.LeaderResponse[]).map(({ kv }) => Buffer.from(kv!.value).toString())).toEqual(
      Array.from({ length: 21 }, (_, i) => String(i)),
    );
    stream.handler.cancel();
    await r.settleAsync();
    expect(readWatchCounts(r)).toMatchObject({ streams: 0, watchers: 0 });
  });
});
