/**
 * A single member built from the real components (node, Raft, log, state machine, store) on in-memory disks. It can
 * lose power at any point, with any subset of the pending sectors written. Every acknowledged put must still exist at
 * its revision.
 */
import { describe, expect, it } from 'vitest';
import { createStateMachine } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { createWal, openWal } from '../../../core/log/open.ts';
import { recover } from '../../../core/log/recover.ts';
import type { Wal } from '../../../core/log/wal.ts';
import { createNodeConfig, NODE_LIMITS, type RecoveredLog } from '../../../core/node/deps.ts';
import { Node } from '../../../core/node/node.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import { assert } from '../../../core/util/assert.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { PutResponse } from '../../../core/wire/messages.ts';
import { MemoryDisk as BackendDisk, MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { MemoryDisk as LogDisk } from '../../support/memory-disk.ts';
import { readEnvInteger, scaleRuns } from '../../support/tier.ts';
import { member, put } from './harness.ts';

const SEED_COUNT = readEnvInteger('NODE_SEEDS', scaleRuns(60));
const FIRST_SEED = readEnvInteger('NODE_FROM', 1);
const STEPS = 400;
const TURNS_MAX = 10_000;
const IDENTITY = { clusterId: 7n, memberId: 1n, nonce: 99n };

function runToCompletion<R>(steps: Generator<unknown, R>): R {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

class Member {
  readonly prng: Prng;
  /** The revision of each acknowledged put, by key. */
  readonly acknowledgedRevisions = new Map<string, number>();
  crashCount = 0;
  #logDisk = new LogDisk();
  #backendDisk = new BackendDisk();
  #commits: (() => void)[] = [];
  #turns: (() => void)[] = [];
  #machine!: StateMachine;
  #node!: Node;
  #count = 0;

  constructor(seed: number) {
    this.prng = new Prng(seed);
    this.#start();
  }

  #openLog(appliedIndex: number): { wal: Wal; recovered: RecoveredLog } {
    const found = runToCompletion(recover(this.#logDisk, { ...IDENTITY, appliedIndex }));
    if (found.kind === 'damaged') throw new Error(`the log is damaged: ${found.message}`);
    let wal: Wal | undefined;
    const onOpen = (error: Error | undefined, result: Wal | undefined) => {
      if (error !== undefined) throw error;
      wal = result;
    };
    const options = { segmentBytes: 4096 };
    if (found.kind === 'empty') createWal(this.#logDisk, found, IDENTITY, options, onOpen);
    else openWal(this.#logDisk, found, options, onOpen);
    this.#logDisk.settle();
    const fresh = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
    return { wal: wal!, recovered: found.kind === 'empty' ? fresh : found };
  }

  #start(): void {
    const backend = new MemoryBackend((task) => void this.#commits.push(task), this.#backendDisk);
    this.#machine = createStateMachine({ backend, clock: { nowMs: () => 0 } });
    runToCompletion(this.#machine.restore());
    if (this.#machine.confState.voters.length === 0) this.#bootstrap();
    const { wal, recovered } = this.#openLog(this.#machine.appliedIndex);
    const limits = { ...NODE_LIMITS, catchupEntries: this.prng.int(20), applyEntriesMax: 1 + this.prng.int(5) };
    const deps = {
      wal,
      machine: this.#machine,
      transport: { send: () => {} },
      schedule: (task: () => void) => void this.#turns.push(task),
      scheduleIdle: (task: () => void) => void this.#turns.push(task),
      crc32,
      clock: { nowMs: () => 0 },
      prng: this.prng,
      onFatal: (error: Error) => {
        throw error;
      },
    };
    this.#node = new Node(createNodeConfig(1n, { limits }), deps, recovered);
    this.#node.start();
  }

  /** Bootstraps the cluster. The membership is persisted before the log is created. */
  #bootstrap(): void {
    this.#machine.bootstrap([member(1n)], createConfState([1n]));
    let durable = false;
    this.#machine.commit(() => {
      durable = true;
    });
    for (const task of this.#commits.splice(0)) task();
    assert(durable, 'the first state is durable');
  }

  step(): void {
    const roll = this.prng.int(100);
    if (roll < 25) this.#put();
    else if (roll < 55) this.#runTurn();
    else if (roll < 85) this.#logDisk.step();
    else if (roll < 92) this.#node.tick();
    else if (roll < 98) this.#commits.shift()?.();
    else this.#crash();
  }

  #runTurn(): void {
    for (const task of this.#turns.splice(0)) task();
  }

  #put(): void {
    const key = `key-${++this.#count}`;
    this.#node.propose(put(key), (result) => {
      if (!(result instanceof Error)) this.acknowledgedRevisions.set(key, (result as PutResponse).header!.revision);
    });
  }

  #crash(): void {
    this.crashCount++;
    const survives = () => this.prng.int(2) === 0;
    this.#logDisk = this.prng.int(2) === 0 ? this.#logDisk.afterPowerLoss(survives) : this.#logDisk.afterKill(survives);
    // Commits reach the disk atomically and in order.
    this.#commits = [];
    this.#turns = [];
    this.#start();
    this.check();
  }

  /** Waits until the member is up to date, then checks every acknowledged put and its revision. */
  check(): void {
    let ready = false;
    this.#node.linearizableRead((error) => {
      assert(error === undefined, `not ready: ${error?.message}`);
      ready = true;
    });
    for (let turns = 0; !ready; turns++) {
      assert(turns < TURNS_MAX, 'the member does not become ready');
      this.#runTurn();
      this.#logDisk.step();
    }
    for (const [key, revision] of this.acknowledgedRevisions) {
      const found = this.#machine.store.meta(key);
      assert(found?.mod_revision === revision, `${key} was acknowledged at ${revision}, found ${found?.mod_revision}`);
    }
  }
}

describe('a member built from real components', () => {
  it(`loses no acknowledged writes across ${SEED_COUNT} seeds of power losses and kills`, () => {
    let crashes = 0;
    let acknowledged = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEED_COUNT; seed++) {
      try {
        const member = new Member(seed);
        for (let i = 0; i < STEPS; i++) member.step();
        member.check();
        crashes += member.crashCount;
        acknowledged += member.acknowledgedRevisions.size;
      } catch (error) {
        throw new Error(
          `seed ${seed} (NODE_FROM=${seed} NODE_SEEDS=1 npx vitest run test/core/node/real-parts.test.ts)`,
          {
            cause: error,
          },
        );
      }
    }
    expect([crashes > 4 * SEED_COUNT, acknowledged > 20 * SEED_COUNT]).toEqual([true, true]);
  });
});
