/**
 * Crashes a single member at arbitrary points. It must lose no acknowledged write, and must reapply everything that it
 * had applied before. A crash preserves durable data and possibly some pending writes.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaleRuns } from '../../support/tier.ts';
import { Bench } from './harness.ts';

type Action =
  | { do: 'put' }
  | { do: 'turn' }
  | { do: 'write'; count: number }
  | { do: 'tick' }
  | { do: 'commit' }
  | { do: 'read' }
  | { do: 'crash'; keep: number }
  | { do: 'stop' };

const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 8, arbitrary: fc.constant<Action>({ do: 'put' }) },
  { weight: 6, arbitrary: fc.constant<Action>({ do: 'turn' }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('write' as const), count: fc.integer({ min: 1, max: 3 }) }) },
  { weight: 2, arbitrary: fc.constant<Action>({ do: 'tick' }) },
  { weight: 2, arbitrary: fc.constant<Action>({ do: 'commit' }) },
  { weight: 2, arbitrary: fc.constant<Action>({ do: 'read' }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('crash' as const), keep: fc.integer({ min: 0, max: 3 }) }) },
  { weight: 1, arbitrary: fc.constant<Action>({ do: 'stop' }) },
);

class CrashTestRun {
  bench: Bench;
  /** Values in the order they were acknowledged. */
  readonly acknowledgedValues: string[] = [];
  readonly #limits: { catchupEntries: number; applyEntriesMax: number; batchBytesMax: number };
  #count = 0;

  constructor(limits: { catchupEntries: number; applyEntriesMax: number; batchBytesMax: number }) {
    this.#limits = limits;
    this.bench = new Bench({ limits });
    this.bench.node.start();
  }

  #restart(): void {
    const { wal, machine } = this.bench;
    const before = machine.values;
    wal.closed = false;
    this.bench = new Bench({ wal, machine: machine.crash(), limits: this.#limits });
    this.bench.node.start();
    expect(before.slice(0, this.bench.machine.values.length)).toEqual(this.bench.machine.values);
  }

  act(step: Action): void {
    const { bench } = this;
    if (step.do === 'put') bench.put(`${++this.#count}`, this.acknowledgedValues);
    else if (step.do === 'turn') bench.turn();
    else if (step.do === 'write') bench.wal.completeWrites(step.count);
    else if (step.do === 'tick') bench.tick();
    else if (step.do === 'commit' && bench.machine.commits.length > 0) bench.machine.finishCommit();
    else if (step.do === 'read') this.#read();
    else if (step.do === 'crash') this.#crash(step.keep);
    else if (step.do === 'stop') this.#stop();
  }

  #read(): void {
    const before = [...this.acknowledgedValues];
    const { machine, node } = this.bench;
    node.linearizableRead((error) => {
      if (error === undefined) expect(machine.values).toEqual(expect.arrayContaining(before));
    });
  }

  #crash(keep: number): void {
    const { wal, machine } = this.bench;
    const applied = [...machine.values];
    wal.crashAfter(keep);
    this.#restart();
    this.bench.settle();
    expect(this.bench.machine.values.slice(0, applied.length), 'the applied prefix').toEqual(applied);
  }

  #stop(): void {
    const { bench } = this;
    let stopped = false;
    bench.node.stop(() => {
      stopped = true;
    });
    bench.settle();
    while (bench.machine.commits.length > 0) bench.machine.finishCommit();
    expect(stopped).toBe(true);
    this.#restart();
  }

  /** Checks that every value was applied once, and that all acknowledged values are present and in order. */
  verify(): void {
    this.bench.settle();
    const { values } = this.bench.machine;
    expect(new Set(values).size, 'applied once').toBe(values.length);
    expect(
      values.filter((value) => this.acknowledgedValues.includes(value)),
      'acknowledged, in order',
    ).toEqual(this.acknowledgedValues);
  }
}

describe('crashes and restarts of a single member', () => {
  it('never lose an acknowledged write or change an applied write', async () => {
    const limits = fc.record({
      catchupEntries: fc.integer({ min: 0, max: 5 }),
      applyEntriesMax: fc.integer({ min: 1, max: 4 }),
      batchBytesMax: fc.constantFrom(1, 60, 1 << 20),
    });
    await fc.assert(
      fc.property(limits, fc.array(action, { minLength: 20, maxLength: 150 }), (settings, steps) => {
        const run = new CrashTestRun(settings);
        for (const step of steps) run.act(step);
        run.verify();
      }),
      { numRuns: scaleRuns(400), seed: 20_260_101 },
    );
  });
});
