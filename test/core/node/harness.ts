/**
 * A node in a test-controlled environment: the test decides when log writes become durable and when event loop turns
 * run, and outgoing messages are collected instead of sent.
 */
import type { RosterError } from '../../../core/errors.ts';
import type { ApplyResult, ProposedRequest } from '../../../core/machine/machine.ts';
import {
  createNodeConfig,
  NODE_LIMITS,
  type NodeConfig,
  type NodeDeps,
  type NodeLimits,
  type NodeWal,
  type RecoveredLog,
} from '../../../core/node/deps.ts';
import { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import type { Message } from '../../../core/raft/messages.ts';
import { assert } from '../../../core/util/assert.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { HardState, LogEntry } from '../../../core/wire/stored.ts';
import { ListMachine } from './list-machine.ts';

interface LogPosition {
  index: number;
  term: number;
}

interface Write {
  entries: readonly LogEntry[];
  hardState: HardState | undefined;
  /** If set, the log is discarded first and continues after this position. */
  resetTo: LogPosition | undefined;
  done: (error?: Error) => void;
}

export class FakeWal implements NodeWal {
  /** Survives a crash, along with `entries` and `base`. */
  hardState: HardState | undefined;
  entries: LogEntry[] = [];
  /** The log continues after this position. */
  base: LogPosition = { index: 0, term: 0 };
  /** Writes that are not yet durable, oldest first. */
  writes: Write[] = [];
  closed = false;
  failure: Error | undefined;
  isOutOfSpace = false;
  /** Writes that became durable, in order. */
  events: string[] = [];

  get released(): number {
    return this.base.index;
  }

  append(entries: readonly LogEntry[], hardState: HardState | undefined, done: (error?: Error) => void): void {
    this.#write({ entries, hardState, resetTo: undefined, done });
  }

  reset(index: number, term: number, hardState: HardState, done: (error?: Error) => void): void {
    this.#write({ entries: [], hardState, resetTo: { index, term }, done });
  }

  #write(write: Write): void {
    assert(!this.closed && this.failure === undefined, 'a write to a closed or broken log');
    this.writes.push(write);
  }

  /** Makes the oldest `count` writes durable. */
  completeWrites(count = this.writes.length): void {
    for (const write of this.writes.splice(0, count)) {
      this.#persist(write);
      write.done();
    }
  }

  /** Simulates a crash in which only the oldest `count` writes reached the disk. */
  crashAfter(count: number): void {
    for (const write of this.writes.splice(0, count)) this.#persist(write);
    this.writes = [];
  }

  #persist({ entries, hardState, resetTo }: Write): void {
    if (resetTo !== undefined) {
      this.entries = [];
      this.base = resetTo;
      this.events.push(`reset ${resetTo.index}`);
    }
    const first = entries[0];
    if (first !== undefined) {
      this.entries = this.entries.filter((entry) => entry.index < first.index);
      this.events.push(`append ${first.index}`);
    }
    this.entries.push(...entries);
    if (hardState !== undefined) this.hardState = hardState;
  }

  fail(error: Error): void {
    this.failure = error;
    for (const write of this.writes.splice(0)) write.done(error);
  }

  #findTerm(index: number): number | undefined {
    return index === this.base.index ? this.base.term : this.entries.find((entry) => entry.index === index)?.term;
  }

  release(index: number): void {
    assert(index > this.base.index, 'released twice');
    this.base = { index, term: this.#findTerm(index)! };
    this.entries = this.entries.filter((entry) => entry.index > index);
  }

  close(done: (error?: Error) => void): void {
    assert(!this.closed, 'closed twice');
    this.closed = true;
    done();
  }

  /** Aligns the log with a state installed from a snapshot, as startup does (core/log/after-snapshot.ts). */
  alignWithSnapshot(mark: LogPosition): void {
    if (this.#findTerm(mark.index) === mark.term) return;
    assert(this.base.index <= mark.index, 'the log was cut beyond the state');
    const { term = 0, vote = 0n } = this.hardState ?? {};
    const isNewTerm = mark.term > term;
    this.hardState = { term: isNewTerm ? mark.term : term, vote: isNewTerm ? 0n : vote, commit: mark.index };
    this.entries = [];
    this.base = mark;
  }

  recover(): RecoveredLog {
    const { hardState, base, entries } = this;
    return { hardState, prevIndex: base.index, prevTerm: base.term, entries: [...entries] };
  }
}

export function put(key: string): ProposedRequest {
  return {
    put: { key, value: new Uint8Array(0), lease: 0n, prev_kv: false, ignore_value: false, ignore_lease: false },
  };
}

/** Builds a member to add to the cluster. */
export function member(id: bigint, isLearner = false): Member {
  return { ID: id, name: '', peerURLs: [`http://m${id}:2380`], clientURLs: [], isLearner };
}

export interface BenchOptions {
  wal?: FakeWal;
  machine?: ListMachine;
  limits?: Partial<NodeLimits>;
  config?: Partial<NodeConfig>;
  id?: bigint;
  voters?: readonly bigint[];
  seed?: number;
  /** The wall-clock time at which the node is created. */
  nowMs?: number;
}

/** Test bench for a single node with fake dependencies. */
export class Bench {
  /** Delayed idle tasks, which the test runs manually. */
  readonly delayedTasks: { run: () => void; delayMs: number }[] = [];
  elapsedMs = 0;
  readonly wal: FakeWal;
  readonly machine: ListMachine;
  readonly node: Node;
  readonly sent: PeerMessage[] = [];
  readonly fatal: RosterError[] = [];
  /** The leaders that the node has reported, in order. */
  readonly leaders: bigint[] = [];
  removed = 0;
  /** Disk events for the log and the state machine, in order. */
  readonly events: string[] = [];
  turns: (() => void)[] = [];
  idleTasks: (() => void)[] = [];

  constructor(options: BenchOptions = {}) {
    const { id = 1n, voters = [id], limits, config, seed = 1, nowMs = 1_700_000_000_000 } = options;
    this.wal = options.wal ?? new FakeWal();
    this.machine = options.machine ?? new ListMachine(voters);
    this.wal.events = this.machine.events = this.events;
    if (this.machine.mark !== undefined) {
      this.wal.alignWithSnapshot(this.machine.mark);
      this.machine.installed();
    }
    const deps: NodeDeps = {
      wal: this.wal,
      machine: this.machine,
      transport: { send: (messages) => void this.sent.push(...messages) },
      schedule: (run) => void this.turns.push(run),
      scheduleIdle: (run, delayMs) => {
        if (delayMs === undefined) this.idleTasks.push(run);
        else this.delayedTasks.push({ run, delayMs });
      },
      crc32,
      clock: { nowMs: () => nowMs + this.elapsedMs },
      prng: new Prng(seed),
      onFatal: (error) => void this.fatal.push(error),
      onRemoved: () => {
        this.removed++;
      },
      onLeader: (leader) => void this.leaders.push(leader),
    };
    this.node = new Node(
      createNodeConfig(id, { ...config, limits: { ...NODE_LIMITS, ...limits } }),
      deps,
      this.wal.recover(),
    );
  }

  get isLeader(): boolean {
    return this.node.status().isLeader;
  }

  /** Finishes the current event loop turn by running its scheduled tasks. */
  turn(): void {
    for (const run of this.turns.splice(0)) run();
  }

  /** Runs the pending idle tasks. */
  rest(): void {
    for (const run of this.idleTasks.splice(0)) run();
  }

  /** Runs turns and finishes writes until nothing is left to do. */
  settle(): void {
    while (this.turns.length > 0 || this.wal.writes.length > 0) {
      this.turn();
      this.wal.completeWrites();
    }
  }

  /** Starts the node and waits until it is the leader and has applied its first entry. */
  startAsLeader(): this {
    this.node.start();
    this.settle();
    assert(this.isLeader, 'a sole voter leads');
    return this;
  }

  tick(count = 1): void {
    for (let i = 0; i < count; i++) this.node.tick();
  }

  /** The Raft messages that the node has sent. */
  get sentRaft(): Message[] {
    return this.sent.flatMap(({ raft }) => (raft === undefined ? [] : [raft]));
  }

  /** Proposes a put and records the outcome: the key on success, or the error code. */
  put(key: string, outcomes: string[]): void {
    this.node.propose(put(key), (result) => outcomes.push(toOutcome(result)));
  }

  read(outcomes: string[], name = 'read'): void {
    this.node.linearizableRead((error) => outcomes.push(error === undefined ? name : error.code));
  }
}

export function toOutcome(result: ApplyResult): string {
  return result instanceof Error ? (result as RosterError).code : (result as { key: string }).key;
}
