/**
 * Runs three members under a random schedule of lost, duplicated, delayed and reordered messages, slow disks, crashes
 * and leader changes. Records the results that callers receive, then compares them with what the members applied.
 */
import * as fc from 'fast-check';
import { expect } from 'vitest';
import type { NodeLimits } from '../../../core/node/deps.ts';
import { SNAPSHOT_IDLE_TICKS } from '../../../core/node/snapshot-sender.ts';
import { Cluster, type HeldMessages } from './cluster.ts';
import { type Bench, put, toOutcome } from './harness.ts';

const IDS = [1, 2, 3] as const;
/** Maximum number of in-flight messages. The oldest are dropped beyond this limit. */
const IN_FLIGHT_MESSAGES_MAX = 60;
/** Enough ticks for all deadlines and an election, followed by enough for the last abandoned snapshot to time out. */
const RECOVERY_TICKS = 25;
const CATCH_UP_TICKS_MAX = 3 * SNAPSHOT_IDLE_TICKS;

export type Step =
  | { do: 'put' | 'read' | 'turn' | 'tick' | 'rest' | 'commit' | 'install'; at: number }
  | { do: 'write'; at: number; count: number }
  | { do: 'crash'; at: number; keep: number }
  | { do: 'transfer' | 'cut'; at: number }
  | { do: 'deliver' | 'drop' | 'double'; pick: number }
  | { do: 'flow'; rounds: number };

const memberId = fc.constantFrom(...IDS);
const messageIndex = fc.nat({ max: 10_000 });

function weighted(weight: number, arbitrary: fc.Arbitrary<Step>): { weight: number; arbitrary: fc.Arbitrary<Step> } {
  return { weight, arbitrary };
}

/** One step of a schedule. */
export const step: fc.Arbitrary<Step> = fc.oneof(
  weighted(10, fc.record({ do: fc.constant('put' as const), at: memberId })),
  weighted(5, fc.record({ do: fc.constant('read' as const), at: memberId })),
  weighted(12, fc.record({ do: fc.constantFrom('turn' as const, 'tick' as const), at: memberId })),
  weighted(6, fc.record({ do: fc.constantFrom('rest' as const, 'commit' as const, 'install' as const), at: memberId })),
  weighted(10, fc.record({ do: fc.constant('write' as const), at: memberId, count: fc.integer({ min: 1, max: 3 }) })),
  weighted(1, fc.record({ do: fc.constant('crash' as const), at: memberId, keep: fc.integer({ min: 0, max: 3 }) })),
  weighted(2, fc.record({ do: fc.constantFrom('transfer' as const, 'cut' as const, 'cut' as const), at: memberId })),
  weighted(16, fc.record({ do: fc.constant('deliver' as const), pick: messageIndex })),
  weighted(4, fc.record({ do: fc.constantFrom('drop' as const, 'double' as const), pick: messageIndex })),
  weighted(3, fc.record({ do: fc.constant('flow' as const), rounds: fc.integer({ min: 1, max: 8 }) })),
);

/** Node limits that vary between runs. */
export const limits: fc.Arbitrary<Partial<NodeLimits>> = fc.record({
  catchupEntries: fc.constantFrom(0, 2, 1000),
  followerBytesMax: fc.constantFrom(0, 1_000_000),
  snapshotChunkBytes: fc.constantFrom(1, 20, 1_000_000),
  proposalsPendingMax: fc.constantFrom(2, 1000),
  applyEntriesMax: fc.integer({ min: 1, max: 4 }),
  batchBytesMax: fc.constantFrom(1, 1_000_000),
});

interface PutRecord {
  key: string;
  /** The process that received the request. It never responds if it crashes. */
  bench: Bench;
  told: string[];
}

export class RandomRun {
  readonly cluster: Cluster;
  readonly puts: PutRecord[] = [];
  readonly #reads: { bench: Bench; told: string[] }[] = [];
  readonly #heldMessages: HeldMessages;
  /** Puts that were reported as successful. */
  readonly #acknowledgedPuts = new Set<string>();
  readonly #crashedNodes = new Set<Bench>();

  constructor(limits: Partial<NodeLimits>) {
    this.cluster = new Cluster({ limits, config: { electionMs: 300, requestTimeoutMs: 1500 } });
    this.cluster.elect();
    this.cluster.autoCompletesIo = () => false;
    this.#heldMessages = this.cluster.hold(() => true);
  }

  act(step: Step): void {
    if ('pick' in step) this.#applyMessageStep(step.do, step.pick);
    else if ('rounds' in step) for (let i = 0; i < step.rounds; i++) this.#runHealthyRound();
    else this.#applyMemberStep(step);
    this.cluster.deliverPending();
    this.#heldMessages.messages.splice(0, this.#heldMessages.messages.length - IN_FLIGHT_MESSAGES_MAX);
  }

  #applyMemberStep(step: Exclude<Step, { pick: number } | { rounds: number }>): void {
    const bench = this.cluster.bench(step.at);
    if (step.do === 'put') this.#put(bench);
    else if (step.do === 'read') this.#read(bench);
    else if (step.do === 'turn') bench.turn();
    else if (step.do === 'tick') bench.tick();
    else if (step.do === 'rest') bench.rest();
    else if (step.do === 'write') bench.wal.completeWrites(step.count);
    else if (step.do === 'commit' && bench.machine.commits.length > 0) bench.machine.finishCommit();
    else if (step.do === 'install' && bench.machine.installs.length > 0) bench.machine.finishInstall();
    else if (step.do === 'transfer') bench.node.transferLeadership(BigInt((step.at % IDS.length) + 1), () => {});
    else if (step.do === 'cut') this.#toggleIsolation(bench.node.id);
    else if (step.do === 'crash') {
      this.#crashedNodes.add(bench);
      this.cluster.restart(step.at, step.keep);
    }
  }

  /** Toggles whether the member is isolated. */
  #toggleIsolation(id: bigint): void {
    const { isolatedIds: cut } = this.cluster;
    if (!cut.delete(id)) cut.add(id);
  }

  #applyMessageStep(action: 'deliver' | 'drop' | 'double', pick: number): void {
    const { messages } = this.#heldMessages;
    if (messages.length === 0) return;
    const index = pick % messages.length;
    const message = messages[index]!;
    if (action !== 'double') messages.splice(index, 1);
    if (action !== 'drop') this.cluster.deliver(message);
  }

  /** Runs one fault-free round: time advances, disk operations complete and messages are delivered. */
  #runHealthyRound(): void {
    for (const bench of this.cluster.benches) {
      bench.tick();
      bench.settle();
      bench.rest();
      if (bench.machine.commits.length > 0) bench.machine.finishCommit();
      if (bench.machine.installs.length > 0) bench.machine.finishInstall();
    }
    this.cluster.deliverPending();
    this.cluster.deliver(...this.#heldMessages.messages.splice(0));
  }

  #put(bench: Bench): void {
    const record: PutRecord = { key: `${this.puts.length}`, bench, told: [] };
    this.puts.push(record);
    bench.node.propose(put(record.key), (result) => {
      record.told.push(toOutcome(result));
      if (toOutcome(result) === record.key) this.#acknowledgedPuts.add(record.key);
    });
  }

  /** The read must see every put that any member acknowledged before the read started. */
  #read(bench: Bench): void {
    const before = [...this.#acknowledgedPuts];
    const read = { bench, told: [] as string[] };
    this.#reads.push(read);
    bench.node.linearizableRead((error) => {
      read.told.push(error?.code ?? 'read');
      if (error === undefined) expect(bench.machine.values).toEqual(expect.arrayContaining(before));
    });
  }

  get #isConverged(): boolean {
    return new Set(this.cluster.benches.map(({ machine }) => machine.appliedIndex)).size === 1;
  }

  /** Clears all faults, then checks that every caller received exactly one result and that it was accurate. */
  verify(): void {
    this.cluster.isolatedIds.clear();
    this.#heldMessages.end();
    this.cluster.deliver(...this.#heldMessages.messages);
    this.cluster.autoCompletesIo = () => true;
    this.cluster.tick(RECOVERY_TICKS);
    for (let tick = 0; !this.#isConverged && tick < CATCH_UP_TICKS_MAX; tick++) this.cluster.tick();
    const { values } = this.cluster.leader.machine;
    for (const { machine } of this.cluster.benches) expect(machine.values).toEqual(values);
    const applied = new Set(values);
    expect(applied.size, 'applied at most once').toBe(values.length);
    for (const { key, bench, told } of this.puts) {
      if (!this.#crashedNodes.has(bench)) expect(told, 'answered once').toHaveLength(1);
      expect(told.length).toBeLessThanOrEqual(1);
      for (const result of told) {
        expect([key, 'Timeout', 'RequestTooManyRequests']).toContain(result);
        if (result === key) expect(applied).toContain(key);
        if (result === 'RequestTooManyRequests') expect(applied).not.toContain(key);
      }
    }
    for (const { bench, told } of this.#reads) if (!this.#crashedNodes.has(bench)) expect(told).toHaveLength(1);
  }
}
