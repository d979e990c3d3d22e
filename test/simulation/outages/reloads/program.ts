import type { Exit } from '../../../../lib/process/process-group.ts';
import { currentProcess } from '../platform/scheduler.ts';

/** A simulated command. It stands in for both `ProcessGroup` and `Program`. */
export class SimulatedProgram {
  readonly pid = 2;
  readonly output = [];
  readonly exited: Promise<Exit>;
  readonly ended: Promise<Exit>;
  readonly allExited: Promise<unknown>;
  isRunning = true;
  onSignal = (): void => {};
  onExit = (_isOk: boolean): void => {};
  readonly #process = currentProcess();
  #resolve!: (exit: Exit) => void;

  constructor() {
    this.exited = new Promise((resolve) => (this.#resolve = resolve));
    this.ended = this.exited;
    this.allExited = this.exited;
  }

  /** Runs `step` later, unless the program has exited by then. */
  after(delayMs: number, step: () => void): void {
    this.#process.schedule(delayMs, () => this.isRunning && step());
  }

  exit(isOk: boolean): void {
    this.#end({ kind: 'exited', status: isOk ? 0 : 1 });
  }

  signal(): void {
    if (this.isRunning) this.onSignal();
  }

  stop(): void {
    this.#end({ kind: 'killed', signal: 'SIGTERM' });
  }

  async terminate(): Promise<void> {
    this.stop();
  }

  release(): void {}

  #end(exit: Exit): void {
    if (!this.isRunning) return;
    this.isRunning = false;
    this.onExit(exit.kind === 'exited' && exit.status === 0);
    this.#resolve(exit);
  }
}
