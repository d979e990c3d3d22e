/** Tests a single node, with disk operations that the test completes manually. */
import { describe, expect, it } from 'vitest';
import { NODE_LIMITS } from '../../../core/node/deps.ts';
import { IdGenerator } from '../../../core/node/id-generator.ts';
import { measureEntry } from '../../../core/raft/log.ts';
import { Bench, FakeWal, put } from './harness.ts';
import { ListMachine } from './list-machine.ts';

describe('startup', () => {
  it("a sole voter elects itself, and its state machine becomes leader after applying the term's first entry", () => {
    const bench = new Bench();
    expect(bench.node.status()).toEqual({
      id: 1n,
      leader: 0n,
      isLeader: false,
      isLearner: false,
      term: 0,
      commitIndex: 0,
      appliedIndex: 0,
    });
    bench.node.start();
    bench.turn();
    expect(bench.node.status().isLeader).toBe(false);
    bench.wal.completeWrites();
    expect({ isLeader: bench.node.status().isLeader, leading: bench.machine.leading }).toEqual({
      isLeader: true,
      leading: [],
    });
    bench.wal.completeWrites();
    expect(bench.machine.leading).toEqual([true]);
    expect(bench.node.status()).toEqual({
      id: 1n,
      leader: 1n,
      isLeader: true,
      isLearner: false,
      term: 1,
      commitIndex: 1,
      appliedIndex: 1,
    });
  });

  it('requests made before the election wait for it', () => {
    const bench = new Bench();
    const outcomes: string[] = [];
    bench.node.start();
    bench.put('a', outcomes);
    bench.read(outcomes);
    expect(outcomes).toEqual([]);
    bench.settle();
    expect(outcomes.sort()).toEqual(['a', 'read']);
  });

  it('a log that ends before the stored state is rejected with a descriptive error', () => {
    const machine = new ListMachine();
    machine.appliedIndex = 3;
    expect(() => new Bench({ machine })).toThrow(/log on disk ends at entry 0, but the stored state includes entry 3/);
  });

  it('decodes and replays entries after the stored state, in slices', () => {
    const first = new Bench().startAsLeader();
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c', 'd']) first.put(key, outcomes);
    first.settle();
    const second = new Bench({ wal: first.wal, machine: first.machine.crash(), limits: { applyEntriesMax: 2 } });
    second.node.start();
    const progress = [0];
    const recordProgress = () => progress.push(second.machine.appliedIndex);
    while (second.turns.length > 0 || second.wal.writes.length > 0) {
      second.turn();
      recordProgress();
      second.wal.completeWrites(1);
      recordProgress();
    }
    expect(Math.max(...progress.map((index, i) => index - (progress[i - 1] ?? 0)))).toBe(2);
    expect(second.machine.values).toEqual(['a', 'b', 'c', 'd']);
    expect(second.machine.requests[1]?.put?.key).toBe('a');
    expect(second.machine.requests[1]?.id).toBe(first.machine.requests[1]?.id);
  });

  it('an entry that cannot be decoded stops the member with a descriptive error', () => {
    const wal = new FakeWal();
    wal.entries = [{ index: 1, term: 1, type: 0, data: new Uint8Array([0xff]) }];
    wal.hardState = { term: 1, vote: 1n, commit: 1 };
    const bench = new Bench({ wal });
    bench.node.start();
    bench.settle();
    expect(bench.fatal.map((error) => error.message)).toEqual([
      expect.stringMatching(/log entry 1 contains a request that this version cannot decode/),
    ]);
  });
});

describe('proposals', () => {
  it('are batched into one write per event loop turn, and queue for the next write while one is in progress', () => {
    const bench = new Bench().startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.put('b', outcomes);
    expect(bench.wal.writes).toEqual([]);
    bench.turn();
    expect(bench.wal.writes.map((write) => write.entries.length)).toEqual([2]);
    bench.put('c', outcomes);
    bench.turn();
    bench.put('d', outcomes);
    bench.turn();
    expect(bench.wal.writes).toHaveLength(1);
    expect(outcomes).toEqual([]);
    bench.wal.completeWrites(1);
    expect(outcomes).toEqual(['a', 'b']);
    expect(bench.wal.writes.map((write) => write.entries.length)).toEqual([2]);
    bench.wal.completeWrites(1);
    expect(outcomes).toEqual(['a', 'b', 'c', 'd']);
  });

  it("the next write starts before the previous write's results are delivered", () => {
    const bench = new Bench().startAsLeader();
    let writesSeen = -1;
    bench.node.propose(put('a'), () => {
      writesSeen = bench.wal.writes.length;
    });
    bench.turn();
    bench.put('b', []);
    bench.wal.completeWrites(1);
    expect(writesSeen).toBe(1);
  });

  it('results are delivered only after the whole batch is applied', () => {
    const bench = new Bench().startAsLeader();
    const seen: number[] = [];
    for (const key of ['a', 'b', 'c']) bench.node.propose(put(key), () => void seen.push(bench.machine.values.length));
    bench.settle();
    expect(seen).toEqual([3, 3, 3]);
  });

  it('the proposing node applies the original request object, with a unique ID', () => {
    const bench = new Bench().startAsLeader();
    const request = put('a');
    bench.node.propose(request, () => {});
    bench.node.propose(put('b'), () => {});
    bench.settle();
    expect(bench.machine.requests[1]).toBe(request);
    expect(bench.machine.requests[1]!.id).not.toBe(bench.machine.requests[2]!.id);
  });

  it('a proposal made in a result callback is processed in the next event loop turn', () => {
    const bench = new Bench().startAsLeader();
    const outcomes: string[] = [];
    bench.node.propose(put('a'), () => bench.put('b', outcomes));
    bench.settle();
    expect(outcomes).toEqual(['b']);
  });

  it('a request at exactly the size limit is accepted, and a larger request is rejected', () => {
    const probe = new Bench().startAsLeader();
    probe.put('aaaa', []);
    probe.settle();
    const bench = new Bench({ limits: { requestBytesMax: probe.wal.entries.at(-1)!.data.length } }).startAsLeader();
    const outcomes: string[] = [];
    bench.put('aaaa', outcomes);
    bench.put('aaaaa', outcomes);
    bench.settle();
    expect(outcomes).toEqual(['RequestTooLarge', 'aaaa']);
  });

  it('the number of pending requests is limited', () => {
    const bench = new Bench({ limits: { proposalsPendingMax: 3 } }).startAsLeader();
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c', 'd']) bench.put(key, outcomes);
    expect(outcomes).toEqual(['RequestTooManyRequests']);
    bench.settle();
    bench.put('e', outcomes);
    bench.settle();
    expect(outcomes).toEqual(['RequestTooManyRequests', 'a', 'b', 'c', 'e']);
  });

  it('the total size of pending requests is limited', () => {
    const probe = new Bench().startAsLeader();
    probe.put('a', []);
    probe.settle();
    const size = probe.wal.entries.at(-1)!.data.length;
    for (const [bytes, rejected] of [
      [2 * size, 0],
      [2 * size - 1, 1],
    ] as const) {
      const bench = new Bench({ limits: { proposalBytesPendingMax: bytes } }).startAsLeader();
      const outcomes: string[] = [];
      bench.put('a', outcomes);
      bench.put('b', outcomes);
      expect(outcomes).toHaveLength(rejected);
    }
  });

  it('batch size is limited, and the remainder goes into the next write', () => {
    const bench = new Bench({ limits: { batchBytesMax: 1 } }).startAsLeader();
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c']) bench.put(key, outcomes);
    bench.turn();
    expect(bench.wal.writes.map((write) => write.entries.length)).toEqual([1]);
    bench.settle();
    expect(outcomes).toEqual(['a', 'b', 'c']);
  });

  it('new requests are rejected while the in-memory log cannot be trimmed fast enough', () => {
    const probe = new Bench().startAsLeader();
    for (const key of ['a', 'b']) probe.put(key, []);
    probe.settle();
    const bytes = probe.wal.entries.reduce((sum, entry) => sum + measureEntry(entry), 0);
    const bench = new Bench({ limits: { logBytesMax: bytes - 1, catchupEntries: 0 } }).startAsLeader();
    const outcomes: string[] = [];
    for (const key of ['a', 'b', 'c']) {
      bench.put(key, outcomes);
      bench.settle();
    }
    expect(outcomes).toEqual(['a', 'b', 'RequestTooManyRequests']);
    bench.tick();
    bench.machine.finishCommit();
    bench.put('d', outcomes);
    bench.settle();
    expect(outcomes.at(-1)).toBe('d');
  });
});

describe('deadlines', () => {
  it('a request times out once, and its late result is dropped', () => {
    const bench = new Bench({ config: { requestTimeoutMs: 500 } }).startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.turn();
    bench.put('b', outcomes);
    bench.tick(4);
    bench.put('c', outcomes);
    expect(outcomes).toEqual([]);
    bench.tick();
    expect(outcomes).toEqual(['Timeout', 'Timeout']);
    bench.settle();
    // "a" was already in the log, but "b" was not.
    expect(bench.machine.values).toEqual(['a', 'c']);
    expect(outcomes).toEqual(['Timeout', 'Timeout', 'c']);
  });

  it('a request that timed out counts as pending until its entry is applied', () => {
    const bench = new Bench({ config: { requestTimeoutMs: 100 }, limits: { proposalsPendingMax: 1 } }).startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.turn();
    bench.tick();
    bench.put('b', outcomes);
    bench.settle();
    bench.put('c', outcomes);
    bench.settle();
    expect(outcomes).toEqual(['Timeout', 'RequestTooManyRequests', 'c']);
  });

  it('the default request timeout is 7 s', () => {
    const bench = new Bench({ voters: [1n, 2n, 3n] });
    const outcomes: string[] = [];
    bench.node.start();
    bench.put('a', outcomes);
    bench.read(outcomes);
    bench.tick(69);
    expect(outcomes).toEqual([]);
    bench.tick();
    expect(outcomes).toEqual(['Timeout', 'Timeout']);
  });
});

describe('linearizable reads', () => {
  it('are served immediately by a sole voter, without waiting for pending writes', () => {
    const bench = new Bench().startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.turn();
    bench.read(outcomes);
    expect(outcomes).toEqual(['read']);
    expect(bench.turns).toEqual([]);
  });

  it('wait until committed entries are applied', () => {
    const bench = new Bench({ limits: { applyEntriesMax: 1 } }).startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.put('b', outcomes);
    bench.turn();
    bench.wal.completeWrites();
    bench.read(outcomes);
    expect(outcomes).toEqual(['a']);
    bench.settle();
    expect(outcomes).toEqual(['a', 'b', 'read']);
  });

  it('are rejected when too many are pending', () => {
    const bench = new Bench({ limits: { readsPendingMax: 2 } });
    const outcomes: string[] = [];
    bench.node.start();
    for (const name of ['1', '2', '3']) bench.read(outcomes, name);
    expect(outcomes).toEqual(['RequestTooManyRequests']);
    bench.settle();
    bench.read(outcomes, '4');
    expect(outcomes).toEqual(['RequestTooManyRequests', '1', '2', '4']);
  });
});

describe('expired leases', () => {
  it('are revoked through the log, subject to per-write and per-tick limits', () => {
    const bench = new Bench().startAsLeader();
    const perTick = NODE_LIMITS.revokesPerSecondMax / 10;
    const all = Array.from({ length: 2 * perTick + 1 }, (_, i) => BigInt(i + 1));
    bench.machine.expiredLeaseIds = [...all];
    bench.tick();
    bench.turn();
    expect(bench.wal.writes[0]?.entries).toHaveLength(NODE_LIMITS.revokesInFlightMax);
    expect(bench.machine.expiredLeaseIds).toHaveLength(perTick + 1);
    bench.settle();
    expect(bench.machine.revoked).toHaveLength(perTick);
    bench.tick();
    bench.settle();
    bench.tick();
    bench.settle();
    expect(bench.machine.revoked).toEqual(all);
  });

  it('are not collected on a member that is not the leader', () => {
    const bench = new Bench({ voters: [1n, 2n, 3n] });
    bench.machine.expiredLeaseIds = [1n];
    bench.node.start();
    bench.tick(30);
    expect(bench.machine.expiredLeaseIds).toEqual([1n]);
  });
});

describe('background work', () => {
  it('runs in slices while the node is idle, until it is done', () => {
    const bench = new Bench().startAsLeader();
    for (const run of bench.idleTasks.splice(0)) run();
    bench.machine.workLeft = 3;
    bench.node.requestWork();
    bench.node.requestWork();
    let slices = 0;
    for (; bench.idleTasks.length > 0; slices++) bench.idleTasks.shift()!();
    expect({ slices, workLeft: bench.machine.workLeft }).toEqual({ slices: 3, workLeft: 0 });
  });
});

describe('stopping', () => {
  it('rejects new requests, completes accepted requests, persists the state and closes the log', () => {
    const bench = new Bench().startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.turn();
    bench.put('b', outcomes);
    let stopped = 0;
    bench.node.stop(() => stopped++);
    bench.node.stop(() => stopped++);
    bench.put('c', outcomes);
    bench.read(outcomes);
    expect(outcomes).toEqual(['Stopped', 'Stopped']);
    bench.settle();
    expect(outcomes).toEqual(['Stopped', 'Stopped', 'a', 'b']);
    expect({ stopped, closed: bench.wal.closed }).toEqual({ stopped: 0, closed: false });
    bench.machine.finishCommit();
    expect({ stopped, closed: bench.wal.closed, commitsCount: bench.machine.commits.length }).toEqual({
      stopped: 2,
      closed: true,
      commitsCount: 0,
    });
    bench.node.stop(() => stopped++);
    expect(stopped).toBe(3);
    bench.tick();
    expect(bench.machine.crash().values).toEqual(['a', 'b']);
  });

  it('waits for a pending commit, and commits later changes', () => {
    const bench = new Bench().startAsLeader();
    bench.put('a', []);
    bench.settle();
    bench.tick();
    bench.put('b', []);
    bench.settle();
    let stopped = false;
    bench.node.stop(() => {
      stopped = true;
    });
    bench.machine.finishCommit();
    expect(stopped).toBe(false);
    bench.machine.finishCommit();
    expect(stopped).toBe(true);
    expect(bench.machine.crash().values).toEqual(['a', 'b']);
  });

  it('does not wait for a long replay', () => {
    const first = new Bench().startAsLeader();
    for (let i = 0; i < 20; i++) first.put(`${i}`, []);
    first.settle();
    const bench = new Bench({ wal: first.wal, machine: first.machine.crash(), limits: { applyEntriesMax: 1 } });
    bench.node.start();
    bench.turn();
    bench.wal.completeWrites();
    bench.turn();
    let stopped = false;
    bench.node.stop(() => {
      stopped = true;
    });
    bench.wal.completeWrites();
    bench.machine.finishCommit();
    expect([stopped, bench.machine.appliedIndex < 20]).toEqual([true, true]);
  });

  it('works before the node has started', () => {
    const bench = new Bench();
    let stopped = false;
    bench.node.stop(() => {
      stopped = true;
    });
    expect({ stopped, closed: bench.wal.closed }).toEqual({ stopped: true, closed: true });
  });

  it('waits for pending requests to time out if there is no leader', () => {
    const bench = new Bench({ voters: [1n, 2n, 3n], config: { requestTimeoutMs: 300 } });
    const outcomes: string[] = [];
    bench.node.start();
    bench.put('a', outcomes);
    bench.node.stop(() => outcomes.push('stopped'));
    bench.settle();
    bench.tick(3);
    expect(outcomes).toEqual(['Timeout', 'stopped']);
  });
});

describe('a failed write', () => {
  it('is reported once, and fails all pending and subsequent requests', () => {
    const bench = new Bench().startAsLeader();
    const outcomes: string[] = [];
    bench.put('a', outcomes);
    bench.turn();
    bench.put('b', outcomes);
    bench.turn();
    bench.wal.fail(new Error('EIO: i/o error, fdatasync'));
    expect(outcomes).toEqual(['Stopped', 'Stopped']);
    expect(bench.fatal.map((error) => error.message)).toEqual([expect.stringMatching(/cannot be retried safely/)]);
    bench.put('c', outcomes);
    bench.read(outcomes);
    bench.turn();
    bench.tick(100);
    expect(outcomes).toEqual(['Stopped', 'Stopped', 'Stopped', 'Stopped']);
    expect({ machine: bench.machine.values, fatalCount: bench.fatal.length }).toEqual({ machine: [], fatalCount: 1 });
    let stopped = false;
    bench.node.stop(() => {
      stopped = true;
    });
    expect({ stopped, closed: bench.wal.closed, commitsCount: bench.machine.commits.length }).toEqual({
      stopped: true,
      closed: true,
      commitsCount: 0,
    });
  });

  it('reports a full disk as the cause', () => {
    const bench = new Bench().startAsLeader();
    bench.put('a', []);
    bench.turn();
    bench.wal.fail(Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' }));
    expect(bench.fatal[0]!.message).toMatch(/write-ahead log disk is full .* free up space and restart the member/);
  });
});

describe('request IDs', () => {
  it('start with the member ID and a timestamp, then increment', () => {
    const ids = new IdGenerator(0x12_3456n, 1_700_000_000_123);
    const first = ids.next();
    expect(first >> 48n).toBe(0x3456n);
    expect(BigInt.asUintN(48, first) >> 8n).toBe(BigInt.asUintN(40, 1_700_000_000_123n));
    expect(ids.next()).toBe(first + 1n);
    expect(new IdGenerator(0x12_3456n, 1_700_000_000_124).next()).toBe(first + 256n);
  });

  it('preserve the member ID bits when the counter overflows', () => {
    const ids = new IdGenerator(7n, 2 ** 40 - 1);
    let last = 0n;
    for (let i = 0; i < 300; i++) last = ids.next();
    expect(last >> 48n).toBe(7n);
  });
});
