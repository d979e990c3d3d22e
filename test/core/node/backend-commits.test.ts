/** Tests when a node commits its backend and releases the committed part of the log. */
import { describe, expect, it } from 'vitest';
import { Bench, member, put } from './harness.ts';

describe('the backend', () => {
  it('commits on a tick if there are changes, one commit at a time', () => {
    const bench = new Bench().startAsLeader();
    bench.tick();
    expect(bench.machine.commits).toEqual([]);
    bench.put('a', []);
    bench.settle();
    bench.tick();
    bench.put('b', []);
    bench.settle();
    bench.tick();
    expect(bench.machine.commits).toHaveLength(1);
    bench.machine.finishCommit();
    bench.tick();
    expect(bench.machine.commits.map((commit) => commit.values)).toEqual([['a', 'b']]);
  });

  it('commits between ticks when many writes are pending', () => {
    const bench = new Bench({ limits: { commitWritesMax: 3 } }).startAsLeader();
    for (const key of ['a', 'b', 'c']) {
      expect(bench.machine.commits).toEqual([]);
      bench.put(key, []);
      bench.settle();
    }
    expect(bench.machine.commits).toHaveLength(1);
  });

  it('commits between ticks when the log has grown past the byte limit', () => {
    const bench = new Bench({ limits: { commitBytesMax: 2000, commitTicks: 1000 } }).startAsLeader();
    const commitCounts: number[] = [];
    for (let i = 0; i < 6; i++) {
      bench.put('x'.repeat(900), []);
      bench.settle();
      commitCounts.push(bench.machine.commits.length);
      if (commitCounts.length === 4) bench.machine.finishCommit();
    }
    expect(commitCounts[0]).toBe(0);
    expect(commitCounts[3]).toBe(1);
    // The byte count restarts after the commit.
    expect(commitCounts.slice(4)).toEqual([0, 0]);
  });

  it('does not count removals toward the write limit', () => {
    const bench = new Bench({ limits: { commitWritesMax: 3 } }).startAsLeader();
    bench.machine.pendingWrites = bench.machine.pendingRemovals = 5;
    for (const key of ['a', 'b', 'c']) {
      expect(bench.machine.commits).toEqual([]);
      bench.put(key, []);
      bench.settle();
    }
    expect(bench.machine.commits).toHaveLength(1);
  });

  it.each([
    ['writes', { tickCommitWrites: 3 }],
    ['bytes', { tickCommitBytes: 2500 }],
  ])('commits on the next tick, before the interval elapses, when enough %s are pending', (_what, limits) => {
    const bench = new Bench({ limits: { commitTicks: 1000, ...limits } }).startAsLeader();
    for (let i = 0; i < 3; i++) {
      bench.put('x'.repeat(900), []);
      bench.settle();
      expect(bench.machine.commits).toEqual([]);
      bench.tick();
    }
    expect(bench.machine.commits).toHaveLength(1);
  });

  describe('during background work', () => {
    function startBackgroundWork(wish: 'due' | 'now', isBusy: boolean) {
      const bench = new Bench({ limits: { commitTicks: 1000 } }).startAsLeader();
      bench.put('a', []);
      bench.settle();
      if (!isBusy) for (let i = 0; i < 2; i++) bench.tick();
      bench.machine.pendingWrites = bench.machine.pendingRemovals = 5;
      bench.machine.commitWish = wish;
      for (let i = 0; i < 2; i++) {
        bench.node.requestWork();
        bench.rest();
      }
      return bench;
    }

    it('commits immediately if there are no writes or a caller is waiting', () => {
      for (const bench of [startBackgroundWork('due', false), startBackgroundWork('now', true)]) {
        expect(bench.machine.commits).toHaveLength(1);
        bench.machine.finishCommit();
        // The state machine still requests a commit, so another one follows.
        expect(bench.machine.commits).toHaveLength(1);
        expect(bench.delayedTasks).toEqual([]);
      }
    });

    it('pauses between commits under write load, and pauses longer on a slow disk', () => {
      const bench = startBackgroundWork('due', true);
      const pauses = [20, 5000, -60_000, 0].map((tookMs) => {
        expect([bench.machine.commits.length, bench.delayedTasks.length]).toEqual([0, 1]);
        const { run, delayMs } = bench.delayedTasks.shift()!;
        bench.machine.pendingRemovals = 5;
        run();
        bench.elapsedMs += tookMs;
        bench.machine.finishCommit();
        return delayMs;
      });
      expect(pauses).toEqual([10, 60, 200, 10]);
    });
  });

  it('releases the log up to the durable state', () => {
    const bench = new Bench().startAsLeader();
    for (let i = 0; i < 9; i++) bench.put(`${i}`, []);
    bench.settle();
    bench.tick();
    bench.put('later', []);
    bench.settle();
    expect(bench.wal.released).toBe(0);
    bench.machine.finishCommit();
    expect(bench.wal.released).toBe(10);
  });

  it('keeps the log after the durable state when a member is added during a commit', () => {
    const bench = new Bench().startAsLeader();
    bench.put('a', []);
    bench.settle();
    bench.tick();
    for (let i = 0; i < 9; i++) bench.put(`${i}`, []);
    bench.settle();
    bench.node.changeMembers({ add: member(2n, true) }, () => {});
    bench.settle();
    bench.machine.finishCommit();
    expect({ values: bench.machine.values.length, released: bench.wal.released }).toEqual({ values: 11, released: 2 });
  });

  it('eventually commits no-op entries too, so that the log can be released', () => {
    const bench = new Bench({ limits: { commitWritesMax: 5, catchupEntries: 0 } }).startAsLeader();
    bench.machine.apply = (index) => {
      bench.machine.appliedIndex = index;
      return {};
    };
    for (let i = 0; i < 3; i++) bench.node.propose(put('x'), () => {});
    bench.settle();
    bench.tick();
    expect(bench.machine.commits).toHaveLength(0);
    bench.node.propose(put('x'), () => {});
    bench.settle();
    bench.tick();
    bench.machine.finishCommit();
    expect(bench.wal.released).toBe(5);
  });

  it('stops the member when a commit fails', () => {
    const bench = new Bench().startAsLeader();
    bench.put('a', []);
    bench.settle();
    bench.tick();
    bench.machine.finishCommit(new Error('EIO: i/o error'));
    expect(bench.fatal.map((error) => error.message)).toEqual([
      expect.stringMatching(/database could not be written \(EIO: i\/o error\)/),
    ]);
  });
});
