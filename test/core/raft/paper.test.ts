/**
 * One test for each implemented claim in the Raft paper (the extended version, or the dissertation where noted). Longer
 * scenarios are transcripts in testdata/.
 */
import { describe, expect, it } from 'vitest';
import { checkRestored } from '../../../core/raft/config.ts';
import { type Message, newMessage, RaftMessageType } from '../../../core/raft/messages.ts';
import { Raft } from '../../../core/raft/raft.ts';
import type { LogEntry } from '../../../core/wire/stored.ts';
import { Cluster, type ClusterOptions, decodeEntryData, EMPTY_STATE, raftConfig, toBytes } from './cluster.ts';

const T = RaftMessageType.values;
const VOTERS = [1n, 2n, 3n];

function entry(index: number, term: number, value = ''): LogEntry {
  return { index, term, type: 0, data: toBytes(value) };
}

function createNode(options: ClusterOptions = {}, terms: number[] = [], term = terms.at(-1) ?? 0): Raft {
  return new Raft(raftConfig(1n, VOTERS, options), {
    ...EMPTY_STATE,
    hardState: { term, vote: 0n, commit: 0 },
    entries: terms.map((t, i) => entry(i + 1, t)),
  });
}

/** Builds a message addressed to node 1. */
function message(type: RaftMessageType, from: bigint, term: number, fields: Partial<Message> = {}): Message {
  return { ...newMessage(type, 1n, term), from, ...fields };
}

/** Returns all of the node's outgoing messages, treating its writes as immediately durable. */
function drain(raft: Raft): Message[] {
  const messages: Message[] = [];
  while (raft.hasReady()) {
    const ready = raft.ready();
    messages.push(...ready.messages);
    if (ready.sequence > 0) raft.persisted(ready.sequence);
    for (const { index } of ready.committedEntries) raft.applied(index);
  }
  return messages;
}

function electLeader(raft: Raft): Raft {
  raft.campaign();
  drain(raft);
  raft.step(message(T.VOTE_RESPONSE, 2n, raft.term));
  expect(raft.role).toBe('leader');
  return raft;
}

describe('5.1 Raft basics', () => {
  for (const role of ['follower', 'candidate', 'leader'] as const) {
    it(`a ${role} that sees a higher term becomes a follower in that term`, () => {
      const raft = createNode();
      if (role === 'candidate') raft.campaign();
      if (role === 'leader') electLeader(raft);
      raft.step(message(T.APPEND, 2n, 7));
      expect({ role: raft.role, term: raft.term, leader: raft.leader }).toEqual({
        role: 'follower',
        term: 7,
        leader: 2n,
      });
    });
  }

  it('a request from an old term changes nothing', () => {
    const raft = createNode({}, [1, 1], 3);
    raft.step(message(T.APPEND, 2n, 2, { index: 2, log_term: 1, entries: [entry(3, 2)] }));
    expect({ term: raft.term, leader: raft.leader, lastIndex: raft.log.lastIndex }).toEqual({
      term: 3,
      leader: 0n,
      lastIndex: 2,
    });
    expect(drain(raft)).toEqual([]);
  });
});

describe('5.2 Leader election', () => {
  it('servers start as followers and remain followers while a leader sends heartbeats', () => {
    const raft = createNode();
    for (let i = 0; i < 100; i++) {
      expect(raft.role).toBe('follower');
      raft.step(message(T.HEARTBEAT, 2n, 1));
      raft.tick();
    }
  });

  it('a follower that receives nothing for the election timeout increments its term, votes for itself and requests votes', () => {
    const raft = createNode();
    for (let i = 0; i < 10; i++) raft.tick();
    expect({ role: raft.role, term: raft.term, vote: raft.vote }).toEqual({ role: 'candidate', term: 1, vote: 1n });
    expect(drain(raft).map((m) => [m.type, m.to, m.term])).toEqual([
      [T.VOTE, 2n, 1],
      [T.VOTE, 3n, 1],
    ]);
  });

  it('a candidate whose election ends without a winner starts another', () => {
    const raft = createNode();
    for (let i = 0; i < 20; i++) raft.tick();
    expect({ role: raft.role, term: raft.term }).toEqual({ role: 'candidate', term: 2 });
  });

  it("granting a vote resets a follower's election timeout, but denying a vote does not", () => {
    for (const [index, role] of [
      [1, 'candidate'],
      [2, 'follower'],
    ] as const) {
      // Node 1's election timeout is 10 ticks. The other node requests its vote after 6 ticks.
      const raft = createNode({}, [1, 1], 1);
      for (let tick = 1; tick <= 12; tick++) {
        raft.tick();
        if (tick === 6) raft.step(message(T.VOTE, 2n, 2, { index, log_term: 1 }));
      }
      expect(raft.role).toBe(role);
    }
  });

  it('election timeouts are randomized between one and two times the configured value', () => {
    const seen = new Set<number>();
    for (let randomValue = 0; randomValue < 10; randomValue++) {
      const raft = createNode({ prng: () => ({ int: (bound) => randomValue % bound }) });
      let ticks = 0;
      for (; raft.role === 'follower'; ticks++) raft.tick();
      seen.add(ticks);
    }
    expect([...seen].sort((a, b) => a - b)).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
  });

  it.each([
    [1, [], 'leader'],
    [3, [true], 'leader'],
    [3, [false, true], 'leader'],
    [3, [false], 'candidate'],
    [3, [false, false], 'follower'],
    [5, [true], 'candidate'],
    [5, [true, true], 'leader'],
    [5, [false, true, false], 'candidate'],
    [5, [false, false, false], 'follower'],
  ] as const)('in an election among %i servers, the votes %j make the candidate a %s', (size, votes, role) => {
    const ids = Array.from({ length: size }, (_, i) => BigInt(i + 1));
    const raft = new Raft(raftConfig(1n, ids), EMPTY_STATE);
    raft.campaign();
    drain(raft);
    for (const [i, granted] of votes.entries())
      raft.step(message(T.VOTE_RESPONSE, BigInt(i + 2), 1, { reject: !granted }));
    expect(raft.role).toBe(role);
  });

  it('a candidate with a stale term is rejected and learns the current term', () => {
    const raft = createNode({}, [1, 1], 5);
    raft.step(message(T.VOTE, 2n, 3, { index: 9, log_term: 3 }));
    expect(drain(raft)).toMatchObject([{ type: T.VOTE_RESPONSE, to: 2n, term: 5, reject: true }]);
    expect({ term: raft.term, role: raft.role }).toEqual({ term: 5, role: 'follower' });
  });

  it('a vote counts only once, and only if it comes from a member', () => {
    const raft = new Raft(raftConfig(1n, [1n, 2n, 3n, 4n, 5n]), EMPTY_STATE);
    raft.campaign();
    drain(raft);
    for (const from of [2n, 2n, 2n, 9n]) raft.step(message(T.VOTE_RESPONSE, from, 1));
    expect(raft.role).toBe('candidate');
  });

  it('each server votes for at most one candidate per term, first come first served', () => {
    const raft = createNode();
    raft.step(message(T.VOTE, 2n, 1));
    raft.step(message(T.VOTE, 3n, 1));
    raft.step(message(T.VOTE, 2n, 1));
    expect(drain(raft).map((m) => [m.to, m.reject])).toEqual([
      [2n, false],
      [3n, true],
      [2n, false],
    ]);
  });

  it('a vote survives a restart', () => {
    const hardState = { term: 1, vote: 2n, commit: 0 };
    const raft = new Raft(raftConfig(1n, VOTERS), { ...EMPTY_STATE, hardState });
    raft.step(message(T.VOTE, 3n, 1));
    expect(drain(raft).map((m) => m.reject)).toEqual([true]);
  });

  it('a candidate that hears from a leader in the same term becomes a follower', () => {
    const raft = createNode();
    raft.campaign();
    raft.step(message(T.APPEND, 2n, 1));
    expect({ role: raft.role, leader: raft.leader }).toEqual({ role: 'follower', leader: 2n });
  });

  it('a leader sends heartbeats to all members at every heartbeat interval', () => {
    const raft = electLeader(createNode({ heartbeatTicks: 2 }));
    drain(raft);
    raft.tick();
    expect(drain(raft)).toEqual([]);
    raft.tick();
    expect(drain(raft).map((m) => [m.type, m.to])).toEqual([
      [T.HEARTBEAT, 2n],
      [T.HEARTBEAT, 3n],
    ]);
  });
});

describe('figure 2: persistent state is durable before a response is sent', () => {
  it('a vote is sent only once it is on disk', () => {
    const raft = createNode();
    raft.step(message(T.VOTE, 2n, 1));
    const ready = raft.ready();
    expect(ready.hardState).toEqual({ term: 1, vote: 2n, commit: 0 });
    expect(ready.messages).toEqual([]);
    expect(raft.hasReady()).toBe(false);
    raft.persisted(ready.sequence);
    expect(raft.ready().messages).toHaveLength(1);
  });

  it('entries are acknowledged only once they are on disk', () => {
    const raft = createNode({}, [], 1);
    raft.step(message(T.APPEND, 2n, 1, { entries: [entry(1, 1)] }));
    const first = raft.ready();
    raft.step(message(T.APPEND, 2n, 1, { index: 1, log_term: 1, entries: [entry(2, 1)] }));
    const second = raft.ready();
    expect([...first.messages, ...second.messages]).toEqual([]);
    raft.persisted(first.sequence);
    expect(raft.ready().messages.map((m) => m.index)).toEqual([1]);
    raft.persisted(second.sequence);
    expect(raft.ready().messages.map((m) => m.index)).toEqual([2]);
  });

  it('a sole voter becomes leader only once its vote is on disk, and commits an entry only once it is on disk', () => {
    const raft = new Raft(raftConfig(1n, [1n]), EMPTY_STATE);
    raft.campaign();
    const vote = raft.ready();
    expect(raft.role).toBe('candidate');
    raft.persisted(vote.sequence);
    expect(raft.role).toBe('leader');
    const empty = raft.ready();
    expect({ committed: raft.committed, committedEntries: empty.committedEntries }).toEqual({
      committed: 0,
      committedEntries: [],
    });
    raft.persisted(empty.sequence);
    expect(raft.ready().committedEntries).toEqual([entry(1, 1)]);
  });

  it('a new commit index alone causes no write', () => {
    const raft = createNode({}, [1], 1);
    raft.step(message(T.HEARTBEAT, 2n, 1, { commit: 1 }));
    const ready = raft.ready();
    expect({
      sequence: ready.sequence,
      hardState: ready.hardState,
      committedEntriesCount: ready.committedEntries.length,
    }).toEqual({ sequence: 0, hardState: undefined, committedEntriesCount: 1 });
  });

  it('a node whose log has a newer term than its hard state adopts that term without a vote', () => {
    const hardState = { term: 1, vote: 3n, commit: 1 };
    const raft = new Raft(raftConfig(1n, VOTERS), { ...EMPTY_STATE, hardState, entries: [entry(1, 1), entry(2, 4)] });
    expect({ term: raft.term, vote: raft.vote }).toEqual({ term: 4, vote: 0n });
    expect(raft.ready().hardState).toEqual({ term: 4, vote: 0n, commit: 1 });
  });
});

describe('5.3 Log replication', () => {
  it("a leader appends a proposal to its log and sends it to all followers, with the previous entry's index and term", () => {
    const raft = electLeader(createNode({}, [1, 1]));
    drain(raft);
    for (const from of [2n, 3n]) raft.step(message(T.APPEND_RESPONSE, from, 2, { index: 3 }));
    drain(raft);
    raft.propose([toBytes('x')]);
    const sent = drain(raft).filter((m) => m.entries.length > 0);
    expect(sent.map((m) => [m.to, m.index, m.log_term, m.commit, decodeEntryData(m.entries[0]!)])).toEqual([
      [2n, 3, 2, 3, 'x'],
      [3n, 3, 2, 3, 'x'],
    ]);
  });

  it('an entry is committed once a majority has it, and the followers learn of the commit', () => {
    const cluster = new Cluster(5);
    cluster.elect(1);
    cluster.isolate(4, 5);
    cluster.raft(1).propose([toBytes('x')]);
    cluster.settle();
    expect([1, 2, 3, 4].map((id) => cluster.raft(id).committed)).toEqual([2, 2, 2, 1]);
    cluster.isolate(3);
    cluster.raft(1).propose([toBytes('y')]);
    cluster.settle();
    expect(cluster.raft(1).committed).toBe(2);
    cluster.heal();
    cluster.raft(1).tick();
    cluster.settle();
    expect([1, 2, 3, 4, 5].map((id) => cluster.raft(id).committed)).toEqual([3, 3, 3, 3, 3]);
  });

  it.each([
    [2, 2, false],
    [1, 1, false],
    [2, 1, true],
    [3, 2, true],
  ])(
    'a follower with log terms 1, 2 checks an append after index %i, term %i (rejected: %j)',
    (index, term, rejected) => {
      const raft = createNode({}, [1, 2], 2);
      raft.step(message(T.APPEND, 2n, 2, { index, log_term: term }));
      expect(drain(raft).map((m) => m.reject)).toEqual([rejected]);
    },
  );

  it.each([
    [2, 2, [3], [1, 2, 3]],
    [1, 1, [3, 3], [1, 3, 3]],
    [0, 0, [1], [1, 2]],
    [0, 0, [1, 2], [1, 2]],
    [1, 1, [], [1, 2]],
  ])(
    'a follower with log terms 1, 2 handles an append after index %i, term %i (entry terms: %j, resulting log: %j)',
    (index, logTerm, given, result) => {
      const raft = createNode({}, [1, 2], 3);
      const entries = given.map((term, i) => entry(index + 1 + i, term));
      raft.step(message(T.APPEND, 2n, 3, { index, log_term: logTerm, entries }));
      expect(Array.from({ length: raft.log.lastIndex }, (_, i) => raft.log.term(i + 1))).toEqual(result);
    },
  );

  it('a follower commits what the leader has committed, but only up to the entries known to match', () => {
    const raft = createNode({}, [1, 1, 1], 1);
    raft.step(message(T.APPEND, 2n, 1, { index: 1, log_term: 1, commit: 3 }));
    expect(raft.committed).toBe(1);
    raft.step(message(T.APPEND, 2n, 1, { index: 3, log_term: 1, commit: 2 }));
    expect(raft.committed).toBe(2);
  });

  // The logs from figure 7: the term 8 leader and its possible followers.
  it.each([
    ['a', [1, 1, 1, 4, 4, 5, 5, 6, 6]],
    ['b', [1, 1, 1, 4]],
    ['c', [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6]],
    ['d', [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7]],
    ['e', [1, 1, 1, 4, 4, 4, 4]],
    ['f', [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3]],
  ])("figure 7 (%s): the leader brings the follower's log in line with its own", (_, terms) => {
    const cluster = new Cluster(3);
    const leaderTerms = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    for (const [id, log] of [[1, leaderTerms] as const, [2, terms] as const, [3, []] as const]) {
      const member = cluster.member(id);
      const entries = log.map((term, i) => entry(i + 1, term));
      member.disk.restoredState = { ...EMPTY_STATE, entries, hardState: { term: 7, vote: 0n, commit: 0 } };
      member.crash();
    }
    cluster.isolate(2);
    cluster.elect(1);
    cluster.heal();
    cluster.raft(1).tick();
    cluster.settle();
    const log = cluster.raft(2).log;
    expect(Array.from({ length: log.lastIndex }, (__, i) => log.term(i + 1))).toEqual([...leaderTerms, 8]);
  });
});

describe('5.4 Safety', () => {
  it.each([
    [[1, 1], 2, 1, true],
    [[1, 1], 3, 1, true],
    [[1, 1], 1, 1, false],
    [[1, 1], 1, 2, true],
    [[1, 2], 2, 1, false],
    [[1, 2], 9, 1, false],
  ])(
    '5.4.1: a voter with log terms %j checks a candidate whose log ends at index %i, term %i (granted: %j)',
    (terms, index, term, granted) => {
      const raft = createNode({}, terms, 2);
      raft.step(message(T.VOTE, 2n, 3, { index, log_term: term }));
      expect(drain(raft).map((m) => !m.reject)).toEqual([granted]);
    },
  );

  it('5.4.2, figure 8: an entry from an earlier term is committed only together with an entry from the current term', () => {
    const raft = electLeader(createNode({}, [1, 1]));
    drain(raft);
    raft.step(message(T.APPEND_RESPONSE, 2n, 2, { index: 2 }));
    raft.step(message(T.APPEND_RESPONSE, 3n, 2, { index: 2 }));
    expect(raft.committed).toBe(0);
    raft.step(message(T.APPEND_RESPONSE, 2n, 2, { index: 3 }));
    expect(raft.committed).toBe(3);
  });

  it('a node fails to start if its log has gaps or decreasing terms, or ends before the commit index', () => {
    const lost = { ...EMPTY_STATE, entries: [entry(1, 1)], hardState: { term: 1, vote: 0n, commit: 2 } };
    expect(checkRestored(lost)?.message).toMatch(/ends at entry 1, but entries up to 2 were committed/);
    expect(() => new Raft(raftConfig(1n, VOTERS), lost)).toThrow(/acknowledged writes are missing/);
    expect(checkRestored({ ...EMPTY_STATE, appliedIndex: 1 })?.code).toBe('Other');
    expect(checkRestored({ ...EMPTY_STATE, firstIndex: 5, prevTerm: 1, appliedIndex: 3 })?.message).toMatch(
      /in between/,
    );
    expect(checkRestored({ ...EMPTY_STATE, entries: [entry(1, 2), entry(2, 1)] })?.message).toMatch(
      /entry 2 \(term 1\)/,
    );
    expect(checkRestored({ ...EMPTY_STATE, entries: [entry(2, 1)] })?.message).toMatch(/expected entry 1/);
  });
});

describe('section 8 and dissertation 6.4: clients', () => {
  it('a leader begins its term with an empty entry', () => {
    const raft = electLeader(createNode({}, [1]));
    expect({ termStart: raft.termStart, entry2: raft.log.entry(2) }).toEqual({ termStart: 2, entry2: entry(2, 2) });
  });

  it('a node that is not the leader rejects proposals and reads, and reports why', () => {
    const raft = createNode();
    expect({ proposeCode: raft.propose([toBytes('x')])?.code, readIndex1Code: raft.readIndex(1n)?.code }).toEqual({
      proposeCode: 'NoLeader',
      readIndex1Code: 'NoLeader',
    });
    raft.step(message(T.HEARTBEAT, 2n, 1));
    expect({ proposeCode: raft.propose([toBytes('x')])?.code, readIndex1Code: raft.readIndex(1n)?.code }).toEqual({
      proposeCode: 'NotLeader',
      readIndex1Code: 'NotLeader',
    });
  });

  it('a leader does not serve reads before the first commit in its term', () => {
    const raft = electLeader(createNode());
    expect(raft.readIndex(5n)).toBeUndefined();
    expect(drain(raft).filter((m) => m.context > 0)).toEqual([]);
    raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 1 }));
    expect(drain(raft).filter((m) => m.context > 0)).toHaveLength(2);
    raft.step(message(T.HEARTBEAT_RESPONSE, 2n, 1, { context: 1 }));
    expect(raft.ready().readStates).toEqual([{ context: 5n, index: 1 }]);
  });

  it("a read needs responses from a majority, each for the read's round or a later round", () => {
    const cluster = new Cluster(5);
    const raft = cluster.elect(1);
    raft.readIndex(5n);
    raft.readIndex(6n);
    drain(raft);
    const respond = (from: bigint, context: number) => raft.step(message(T.HEARTBEAT_RESPONSE, from, 1, { context }));
    respond(2n, 1);
    respond(2n, 1);
    expect(raft.ready().readStates).toEqual([]);
    respond(3n, 2);
    expect(raft.ready().readStates).toEqual([{ context: 5n, index: 1 }]);
    respond(4n, 2);
    expect(raft.ready().readStates).toEqual([{ context: 6n, index: 1 }]);
  });

  it('a read is never served if the leader is replaced before confirming it', () => {
    const raft = electLeader(createNode());
    raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 1 }));
    raft.readIndex(5n);
    raft.step(message(T.APPEND, 3n, 2));
    raft.step(message(T.HEARTBEAT_RESPONSE, 2n, 2, { context: 1 }));
    expect(raft.ready().readStates).toEqual([]);
  });

  it('if a heartbeat is lost, the next heartbeat retries the pending read', () => {
    const raft = electLeader(createNode());
    raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 1 }));
    raft.readIndex(5n);
    drain(raft);
    raft.tick();
    expect(drain(raft).map((m) => m.context)).toEqual([1, 1]);
  });

  it('a sole voter determines the read index locally after its first commit', () => {
    const raft = new Raft(raftConfig(1n, [1n]), EMPTY_STATE);
    raft.campaign();
    const vote = raft.ready();
    raft.persisted(vote.sequence);
    expect(raft.localReadIndex()).toBeUndefined();
    drain(raft);
    expect(raft.localReadIndex()).toBe(1);
    expect(electLeader(createNode()).localReadIndex()).toBeUndefined();
  });
});

describe('limits', () => {
  it('proposals over the uncommitted byte limit are rejected, unless nothing is uncommitted', () => {
    const limit = { uncommittedBytesMax: 200 };
    const raft = electLeader(createNode(limit));
    drain(raft);
    raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 1 }));
    expect(raft.uncommittedBytes).toBe(0);
    expect(raft.propose([new Uint8Array(68)])).toBeUndefined();
    expect(raft.propose([new Uint8Array(69)])?.code).toBe('RequestTooManyRequests');
    expect(raft.propose([new Uint8Array(68)])).toBeUndefined();
    expect(raft.uncommittedBytes).toBe(200);
    drain(raft);
    raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 3 }));
    expect({ committed: raft.committed, uncommittedBytes: raft.uncommittedBytes }).toEqual({
      committed: 3,
      uncommittedBytes: 0,
    });
    expect(raft.propose([new Uint8Array(500)])).toBeUndefined();
  });

  it('committed entries are returned one page at a time, limited by count and bytes', () => {
    const collectPageSizes = (options: ClusterOptions) => {
      const raft = createNode(options, [1, 1, 1, 1, 1], 1);
      raft.step(message(T.HEARTBEAT, 2n, 1, { commit: 5 }));
      const pages: number[] = [];
      while (raft.hasReady()) {
        const { committedEntries } = raft.ready();
        if (committedEntries.length === 0) continue;
        expect(raft.ready().committedEntries).toEqual([]);
        pages.push(committedEntries.length);
        raft.applied(committedEntries.at(-1)!.index);
      }
      return pages;
    };
    expect(collectPageSizes({ committedEntriesPerReadyMax: 2 })).toEqual([2, 2, 1]);
    expect(collectPageSizes({ committedBytesPerReadyMax: 96 })).toEqual([3, 2]);
    expect(collectPageSizes({ committedBytesPerReadyMax: 95 })).toEqual([2, 2, 1]);
    expect(collectPageSizes({ committedBytesPerReadyMax: 1 })).toEqual([1, 1, 1, 1, 1]);
  });

  it('a read is rejected when too many reads are pending', () => {
    const raft = electLeader(createNode({ readsPendingMax: 2 }));
    expect({ readIndex1: raft.readIndex(1n), readIndex2: raft.readIndex(2n) }).toEqual({
      readIndex1: undefined,
      readIndex2: undefined,
    });
    expect(raft.readIndex(3n)?.code).toBe('RequestTooManyRequests');
  });

  it('unacknowledged messages to a follower are limited by count and by bytes', () => {
    for (const options of [{ inflightAppendsMax: 2 }, { inflightBytesMax: 2 * 33 }]) {
      const raft = electLeader(createNode(options));
      drain(raft);
      raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 1 }));
      drain(raft);
      for (const value of ['a', 'b', 'c']) raft.propose([toBytes(value)]);
      const sent = drain(raft).filter((m) => m.to === 2n && m.entries.length > 0);
      expect(sent.map((m) => decodeEntryData(m.entries[0]!))).toEqual(['a', 'b']);
      raft.step(message(T.APPEND_RESPONSE, 2n, 1, { index: 2 }));
      expect(drain(raft).map((m) => m.entries.map(decodeEntryData))).toContainEqual(['c']);
    }
  });

  it('a follower that needs compacted entries gets a snapshot', () => {
    const cluster = new Cluster(3);
    const raft = cluster.elect(1);
    cluster.isolate(3);
    raft.propose([toBytes('x')]);
    cluster.settle();
    cluster.member(1).compact(2);
    cluster.heal();
    raft.propose([toBytes('y')]);
    raft.tick();
    cluster.settle();
    expect([1, 2, 3].map((id) => cluster.raft(id).committed)).toEqual([3, 3, 3]);
    expect(cluster.raft(3).log.firstIndex).toBe(3);
    expect(cluster.member(3).applied.map(decodeEntryData)).toEqual(['', 'x', 'y']);
  });
});
