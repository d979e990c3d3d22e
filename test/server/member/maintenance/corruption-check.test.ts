import pino from 'pino';
import { describe, expect, it } from 'vitest';
import * as m from '../../../../core/wire/messages.ts';
import {
  type CorruptionCheckDeps,
  checkBeforeStart,
  compareMembers,
  findCorruptMembers,
  type MemberHash,
} from '../../../../server/member/maintenance/corruption-check.ts';
import { RpcHarness } from '../../api/rpc/harness.ts';

const hash = (value: number, overrides: Partial<MemberHash> = {}): MemberHash => ({
  hash: value,
  revision: 9,
  compactRevision: -1,
  currentRevision: 9,
  ...overrides,
});
const findOutliers = (...hashes: MemberHash[]) =>
  findCorruptMembers(new Map(hashes.map((memberHash, i) => [BigInt(i + 1), memberHash])), 10);

describe('findCorruptMembers()', () => {
  it('returns the members that differ from the majority', () => {
    expect(findOutliers(hash(1), hash(1), hash(1))).toEqual([]);
    expect(findOutliers(hash(1), hash(2), hash(1))).toEqual([2n]);
    expect(findOutliers(hash(2), hash(1), hash(1))).toEqual([1n]);
    expect(findOutliers(hash(1), hash(1), hash(1), hash(2), hash(3)).sort()).toEqual([4n, 5n]);
  });

  it('returns 0 instead of a member if no hash has a majority', () => {
    expect(findOutliers(hash(1), hash(2))).toEqual([0n]);
    expect(findOutliers(hash(1), hash(2), hash(3))).toEqual([0n]);
    expect(findOutliers(hash(1), hash(1), hash(2), hash(2))).toEqual([0n]);
  });

  it('compares hashes only at the same revision and compaction, and reports a member that is ahead', () => {
    expect(findOutliers(hash(1), hash(2, { compactRevision: 3 }))).toEqual([]);
    expect(findOutliers(hash(1), hash(2, { revision: 8 }))).toEqual([]);
    expect(findOutliers(hash(1), hash(1), hash(1, { currentRevision: 11 }))).toEqual([3n]);
  });
});

/** Creates a member with some keys. Its peers respond with the hashes returned by `peerHashes`. */
function createFixture(peerHashes: (own: number) => number[]) {
  const ids = [1n];
  const r = new RpcHarness({ voters: [1n], learners: [2n, 3n, 4n] });
  for (let i = 0; i < 20; i++) r.ok('/etcdserverpb.KV/Put', { key: `k${i}` });
  const { hash: own } = r.ok<m.HashKVResponse>('/etcdserverpb.Maintenance/HashKV');
  const hashes = peerHashes(own);
  const asked: number[] = [];
  const corruption: CorruptionCheckDeps = {
    selfId: ids[0]!,
    node: r.node,
    machine: r.context.machine,
    fetchHash: (url, revision) => {
      asked.push(revision);
      const peerHash = hashes[Number(/m(\d)/.exec(url)![1]) - 2];
      return peerHash === undefined
        ? Promise.reject(new Error('silent'))
        : Promise.resolve(hash(peerHash, { revision, currentRevision: revision }));
    },
    log: pino({ level: 'silent' }),
  };
  /** Drives the member until `work` settles. */
  const run = async <T>(work: Promise<T>): Promise<T> => {
    let settled = false;
    const watched = work.finally(() => {
      settled = true;
    });
    watched.catch(() => {});
    while (!settled) await r.settleAsync();
    return watched;
  };
  return { r, corruption, asked, run };
}

describe('compareMembers()', () => {
  it('raises CORRUPT once for a member whose hash differs', async () => {
    const { r, corruption, asked, run } = createFixture((own) => [own, own ^ 1, own]);
    expect(await run(compareMembers(corruption))).toEqual([3n]);
    expect(asked).toEqual([21, 21, 21]);
    expect(r.context.machine.alarms.list()).toEqual([{ memberID: 3n, alarm: m.AlarmType.values.CORRUPT }]);
    expect(r.code('/etcdserverpb.KV/Put', { key: 'x' })).toBe('Corrupt');
    await run(compareMembers(corruption));
    expect(r.context.machine.alarms.list()).toHaveLength(1);
  });

  it('ignores members that do not respond', async () => {
    const { r, corruption, run } = createFixture(() => []);
    expect(await run(compareMembers(corruption))).toEqual([]);
    expect(r.context.machine.alarms.list()).toEqual([]);
  });
});

describe('checkBeforeStart()', () => {
  it('fails if this member differs from most of the others', async () => {
    const start = (peerHashes: (own: number) => number[]) => {
      const { corruption, run } = createFixture(peerHashes);
      return run(checkBeforeStart(corruption));
    };
    await expect(start((own) => [own, own])).resolves.toBeUndefined();
    await expect(start(() => [])).resolves.toBeUndefined();
    await expect(start((own) => [own, own, own ^ 1])).resolves.toBeUndefined();
    await expect(start((own) => [own ^ 1, own ^ 1, own])).rejects.toThrow('found data inconsistency with peers');
  });
});
