/** Runs one seed to completion. The outcome is plain data that can be sent between processes. */
import type { Bug } from './bugs.ts';
import type { Settings } from './settings.ts';
import { Simulation } from './simulation.ts';
import { Violation } from './violation.ts';

export interface Task {
  seed: number;
  /** Overrides the settings derived from the seed. */
  settings?: Partial<Settings>;
  /** Prints every event and captures error stack traces. */
  trace?: boolean;
}

export interface PassedOutcome {
  seed: number;
  ok: true;
  counts: Record<string, number>;
  traceHash: string;
  simulatedMs: number;
  operations: number;
}

export interface FailedOutcome {
  seed: number;
  ok: false;
  /** The checker that failed, or `error` for any other exception. */
  checker: string;
  message: string;
}

export type Outcome = PassedOutcome | FailedOutcome;

/** A run creates thousands of errors whose stack traces are never used. */
const STACK_FRAMES = 0;

export function runSeed({ seed, settings = {}, trace = false }: Task, bug: Bug = {}): Outcome {
  const previousLimit = Error.stackTraceLimit;
  if (!trace) Error.stackTraceLimit = STACK_FRAMES;
  try {
    const print = trace ? (line: string) => console.log(line) : undefined;
    const report = new Simulation(seed, { bug, settings, print }).run();
    const { traceHash, simulatedMs, operations } = report;
    return { seed, ok: true, counts: Object.fromEntries(report.counts), traceHash, simulatedMs, operations };
  } catch (error) {
    if (trace) console.error(error);
    const checker = error instanceof Violation ? error.checker : 'error';
    return { seed, ok: false, checker, message: error instanceof Error ? error.message : String(error) };
  } finally {
    Error.stackTraceLimit = previousLimit;
  }
}
