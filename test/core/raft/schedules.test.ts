/**
 * Runs clusters under random schedules: messages are lost, duplicated and reordered, disks are slow, crashes persist a
 * prefix of the pending writes (possibly including a partial write), and the network is partitioned. In addition,
 * members and learners are added and removed (singly and jointly), leadership is transferred, logs are compacted early
 * enough to require snapshots, and logs are lost. cluster.ts checks the safety properties after each step. At the end,
 * the healed cluster must make progress, and every read must have included everything that was acknowledged before it
 * started.
 */
import { describe, expect, it } from 'vitest';
import type { ConfState } from '../../../core/raft/messages.ts';
import type { Raft } from '../../../core/raft/raft.ts';
import { assert } from '../../../core/util/assert.ts';
import { Prng } from '../../../core/util/prng.ts';
import { EntryType, type LogEntry } from '../../../core/wire/stored.ts';
import { readEnvInteger, scaleRuns } from '../../support/tier.ts';
import { Cluster, type Member, toBytes } from './cluster.ts';
import { parseConfChange } from './conf-text.ts';

const SEEDS = readEnvInteger('RAFT_SEEDS', scaleRuns(100));
const FIRST_SEED = readEnvInteger('RAFT_FROM', 1);
const STEPS = 2000;
const MEMBERS_MAX = 9;

/** The number of times each event has occurred. */
class EventCounts {
  reads = 0;
  crashes = 0;
  changes = 0;
  jointChanges = 0;
  snapshots = 0;
  transfers = 0;
  lostLogs = 0;
  refills = 0;
}

/** Whether the node has no configuration yet. */
function isUnconfigured({ confState }: Raft): boolean {
  return confState.voters.length === 0;
}

function isInConf({ voters, voters_outgoing, learners }: ConfState, id: bigint): boolean {
  return [...voters, ...voters_outgoing, ...learners].includes(id);
}

/** Whether the node has ever been part of a configuration. False for a node that is still waiting to be added. */
function wasMember({ id, confHistory }: Member): boolean {
  return confHistory.some(({ conf }) => isInConf(conf, id));
}

class Schedule {
  readonly prng: Prng;
  readonly cluster: Cluster;
  readonly #counts: EventCounts;
  readonly #faultRate: number;
  /** The highest index that has been acknowledged to a proposer. */
  #acknowledgedIndex = 0;
  #reads = new Map<bigint, number>();
  #lastReadContext = 0n;
  /** The target of the last leadership transfer, and the term in which it was requested. */
  #lastTransfer = { to: 0n, term: 0 };
  #lastRefillId = 0n;

  constructor(seed: number, counts: EventCounts) {
    this.#counts = counts;
    this.prng = new Prng(seed);
    const size = [1, 2, 3, 3, 3, 5][this.prng.int(6)]!;
    this.#faultRate = this.prng.int(5);
    this.cluster = new Cluster(size, {
      prng: () => this.prng,
      preVote: this.prng.int(2) === 0,
      checkQuorum: this.prng.int(2) === 0,
      inflightAppendsMax: 1 + this.prng.int(4),
      appendBytesMax: 1 + this.prng.int(200),
      committedEntriesPerReadyMax: 1 + this.prng.int(5),
    });
  }

  get #members(): Member[] {
    return [...this.cluster.members.values()];
  }

  #pickRandom<T>(items: readonly T[]): T {
    return items[this.prng.int(items.length)]!;
  }

  #processReady(member: Member): void {
    if (!member.raft.hasReady()) return;
    const ready = this.cluster.ready(member.id);
    if (ready.hardState?.refilling === 0n) this.#counts.refills++;
    if (ready.snapshot !== undefined) this.#counts.snapshots++;
    if (
      member.raft.role === 'leader' &&
      member.id === this.#lastTransfer.to &&
      member.raft.term === this.#lastTransfer.term + 1
    ) {
      this.#counts.transfers++;
      this.#lastTransfer = { to: 0n, term: 0 };
    }
    if (member.raft.role === 'leader')
      this.#acknowledgedIndex = Math.max(this.#acknowledgedIndex, ready.committedEntries.at(-1)?.index ?? 0);
    for (const { context, index } of ready.readStates) {
      this.#counts.reads++;
      assert(index >= this.#reads.get(context)!, 'a read sees all that was acknowledged before it');
    }
  }

  /** Crashes the member, persisting a prefix of its pending writes. The last persisted write may be partial. */
  #crash(member: Member): void {
    this.#counts.crashes++;
    for (let whole = this.prng.int(member.writes.length + 1); whole > 0; whole--) {
      const write = member.writes.shift()!;
      member.disk.write(write);
      this.cluster.installSnapshot(member, write);
    }
    const torn = member.writes[0];
    if (torn !== undefined && this.prng.int(2) === 0) {
      member.disk.write(torn, this.prng.int(torn.entries.length + 1), false);
      this.cluster.installSnapshot(member, torn);
    }
    member.crash();
  }

  /**
   * Damages the member's log, but only if the other members form a majority in every current or pending configuration.
   * Without that majority, the log could not be refilled.
   */
  #loseLog(member: Member): void {
    const hasMajorityWithout = (conf: ConfState) =>
      conf.voters_outgoing.length === 0 &&
      conf.voters.filter((id) => id !== member.id && !this.cluster.raft(id).refilling).length * 2 > conf.voters.length;
    if (
      this.#isConfChangePending() ||
      !this.#members.every(({ raft }) => hasMajorityWithout(raft.confState) || isUnconfigured(raft))
    )
      return;
    this.#counts.lostLogs++;
    member.loseLog(++this.#lastRefillId);
  }

  /** Whether any member has yet to apply a configuration change. */
  #isConfChangePending(): boolean {
    const isChange = ({ type }: LogEntry) => type === EntryType.values.CONF_CHANGE;
    return (
      this.#members.some(({ raft, disk, writes, appliedIndex }) => {
        const held = [...disk.restoredState.entries, ...writes.flatMap(({ entries }) => entries)];
        for (let index = raft.log.firstIndex; index <= raft.log.lastIndex; index++) held.push(raft.log.entry(index));
        return held.some((entry) => isChange(entry) && entry.index > appliedIndex);
      }) ||
      this.cluster.inFlightMessages.some(({ entries, snapshot }) => snapshot !== undefined || entries.some(isChange))
    );
  }

  /** Adds, converts or removes one or more members, or leaves the joint configuration. */
  #proposeRandomChange(leader: Member): void {
    if (this.#members.some(({ raft }) => raft.refilling)) return;
    const { voters, learners, voters_outgoing: outgoing } = leader.raft.confState;
    const { prng, cluster } = this;
    if (outgoing.length > 0) {
      if (leader.raft.proposeConfChange(parseConfChange('')) === undefined) this.#counts.changes++;
      return;
    }
    const touched = new Set<bigint>();
    const words: string[] = [];
    for (let count = this.#pickRandom([1, 1, 2, 3]); count > 0; count--) {
      const known = [...voters, ...learners];
      const grows = known.length < 5 && prng.int(2) === 0;
      const id = grows ? this.#pickNewMember(known, touched) : this.#pickRandom(known);
      if (id === undefined || touched.has(id)) continue;
      touched.add(id);
      words.push(this.#pickRandom(grows ? ['voter', 'learner'] : ['voter', 'voter', 'learner', 'remove']), `${id}`);
    }
    if (words.length === 0) return;
    if (words.length > 2 || prng.int(3) === 0) words.unshift(this.#pickRandom(['joint', 'joint', 'explicit']));
    for (const id of touched) if (!cluster.members.has(id)) cluster.add(id);
    if (leader.raft.proposeConfChange(parseConfChange(words.join(' '))) !== undefined) return;
    this.#counts.changes++;
    if (words.length % 2 === 1) this.#counts.jointChanges++;
  }

  /** Returns the ID of an unconfigured node, or a new ID. Former members are never added again. */
  #pickNewMember(known: readonly bigint[], touched: ReadonlySet<bigint>): bigint | undefined {
    const waiting = this.#members.find(
      ({ id, raft }) => raft.confState.voters.length === 0 && !known.includes(id) && !touched.has(id),
    );
    if (waiting !== undefined) return waiting.id;
    const size = this.cluster.members.size + [...touched].filter((id) => !this.cluster.members.has(id)).length;
    return size < MEMBERS_MAX ? BigInt(size + 1) : undefined;
  }

  #compact(member: Member): void {
    const { appliedIndex } = member.disk.restoredState;
    if (member.appliedIndex <= appliedIndex) return;
    const saved = member.appliedIndex - this.prng.int(member.appliedIndex - appliedIndex);
    member.compact(saved - this.prng.int(Math.min(4, saved)), saved);
  }

  #transferLeadership(leader: Member): void {
    const to = this.#pickRandom(leader.raft.confState.voters);
    if (leader.raft.transferLeadership(to) === undefined) this.#lastTransfer = { to, term: leader.raft.term };
  }

  step(number: number): void {
    const { cluster, prng } = this;
    const member = this.#pickRandom(this.#members);
    const roll = prng.int(100);
    if (roll < 24) this.#processReady(member);
    else if (roll < 38) cluster.persist(member.id);
    else if (roll < 64 && cluster.inFlightMessages.length > 0) {
      const message = prng.int(4) === 0 ? this.#pickRandom(cluster.inFlightMessages) : cluster.inFlightMessages[0]!;
      if (prng.int(20) < this.#faultRate) cluster.inFlightMessages.push(message);
      cluster.deliver(message);
    } else if (roll < 73) member.raft.tick();
    else if (roll < 81) member.raft.propose([toBytes(`${number}`)]);
    else if (roll < 86) {
      const context = ++this.#lastReadContext;
      if (member.raft.readIndex(context) === undefined) this.#reads.set(context, this.#acknowledgedIndex);
    } else if (roll < 87) member.raft.campaign();
    else if (roll < 92) this.#runAdminAction(member);
    else if (prng.int(20) < this.#faultRate) this.#injectFault(member);
  }

  #runAdminAction(member: Member): void {
    const roll = this.prng.int(10);
    if (roll < 4) this.#compact(member);
    else if (roll < 7) {
      // The driver's reports about a peer may be inaccurate.
      member.raft.reportUnreachable(this.#pickRandom(this.#members).id);
      member.raft.reportSnapshot(this.#pickRandom(this.#members).id, roll === 4);
    }
    const leader = this.#members.find(({ raft }) => raft.role === 'leader');
    if (leader === undefined) return;
    if (roll < 7) this.#proposeRandomChange(leader);
    else this.#transferLeadership(leader);
  }

  #injectFault(member: Member): void {
    const { cluster, prng } = this;
    const roll = prng.int(10);
    if (roll < 3) this.#crash(member);
    else if (roll < 5) cluster.isolate(Number(member.id));
    else if (roll < 7) cluster.heal();
    else if (roll < 8) this.#loseLog(member);
    else
      for (let n = prng.int(4); n > 0 && cluster.inFlightMessages.length > 0; n--)
        cluster.drop(this.#pickRandom(cluster.inFlightMessages));
  }

  get #leader(): Member | undefined {
    const leaders = this.#members.filter(({ raft, isIsolated }) => raft.role === 'leader' && !isIsolated);
    return leaders.sort((a, b) => b.raft.term - a.raft.term)[0];
  }

  /** Returns the members in the leader's configuration, including learners. */
  #listConfiguredMembers(leader: Member): Member[] {
    const { voters, voters_outgoing, learners } = leader.raft.confState;
    return [...new Set([...voters, ...voters_outgoing, ...learners])].map((id) => this.cluster.member(id));
  }

  #isConverged(): boolean {
    const leader = this.#leader;
    if (leader === undefined || leader.raft.transferee !== 0n || leader.raft.confState.auto_leave) return false;
    const { lastIndex, lastTerm } = leader.raft.log;
    const members = this.#listConfiguredMembers(leader);
    return (
      members.includes(leader) &&
      members.every(({ raft, appliedIndex }) => appliedIndex === lastIndex && raft.term === lastTerm)
    );
  }

  /** Shuts down removed members, as an operator would. */
  #stopRemovedMembers(): void {
    const leader = this.#leader;
    if (leader === undefined) return;
    const members = this.#listConfiguredMembers(leader);
    if (!members.includes(leader) || leader.raft.committed < leader.raft.termStart) return;
    for (const member of this.#members) {
      if (members.includes(member)) member.isIsolated = false;
      else if (wasMember(member)) this.cluster.isolate(Number(member.id));
    }
  }

  #run(): void {
    const { cluster } = this;
    for (let moved = true; moved;) {
      moved = false;
      for (const member of this.#members) {
        while (member.raft.hasReady()) this.#processReady(member);
        while (cluster.persist(member.id)) moved = true;
        if (member.raft.hasReady()) moved = true;
      }
      for (; cluster.inFlightMessages.length > 0; moved = true) cluster.deliver(cluster.inFlightMessages[0]!);
    }
  }

  /** Clears all faults. The cluster must then elect a leader, commit everything on all members, and converge. */
  recover(): void {
    const { cluster } = this;
    cluster.heal();
    // A member that knows it was removed shuts down. The others must no longer depend on it.
    for (const member of this.#members)
      if (wasMember(member) && !isInConf(member.raft.confState, member.id)) cluster.isolate(Number(member.id));
    for (let round = 0; round < 600 && !this.#isConverged(); round++) {
      for (const member of this.#members) member.raft.tick();
      this.#run();
      this.#stopRemovedMembers();
    }
    expect(this.#isConverged(), 'liveness: a leader, and all members up to date').toBe(true);
    const leader = this.#leader!;
    const { raft } = leader;
    const acknowledged = this.#acknowledgedIndex;
    expect(raft.propose([toBytes('after')])).toBeUndefined();
    this.#run();
    for (const member of this.#listConfiguredMembers(leader)) {
      expect(member.raft.committed, 'liveness: committed everywhere').toBe(raft.log.lastIndex);
      expect(member.appliedIndex).toBe(raft.log.lastIndex);
      expect(member.raft.refilling, 'liveness: every log is refilled').toBe(false);
      expect(member.raft.confState).toEqual(raft.confState);
    }
    expect(raft.log.lastIndex, 'no acknowledged entry is lost').toBeGreaterThan(acknowledged);
  }
}

describe('random schedules', () => {
  it(`preserve every safety property across ${SEEDS} seeds, and make progress once faults stop`, () => {
    const counts = new EventCounts();
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const schedule = new Schedule(seed, counts);
      try {
        for (let step = 0; step < STEPS; step++) schedule.step(step);
        schedule.recover();
      } catch (error) {
        throw new Error(
          `seed ${seed} (RAFT_FROM=${seed} RAFT_SEEDS=1 npx vitest run test/core/raft/schedules.test.ts)`,
          {
            cause: error,
          },
        );
      }
    }
    if (process.env.RAFT_COUNTS === '1') console.log(counts);
    // Verify that the schedules actually triggered these events.
    if (SEEDS < 100) return;
    expect(counts.reads).toBeGreaterThan(SEEDS);
    expect(counts.crashes).toBeGreaterThan(SEEDS / 3);
    expect(counts.changes).toBeGreaterThan(SEEDS / 2);
    expect(counts.jointChanges).toBeGreaterThan(SEEDS / 3);
    expect(counts.snapshots).toBeGreaterThan(SEEDS / 3);
    expect(counts.transfers).toBeGreaterThan(SEEDS / 6);
    expect(counts.lostLogs).toBeGreaterThan(SEEDS / 10);
    expect(counts.refills).toBeGreaterThan(SEEDS / 20);
  });
});
