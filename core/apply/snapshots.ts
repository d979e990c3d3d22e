/**
 * Sends and receives full state snapshots. Manages open readers of the current state, the incoming state, and the
 * switchover. An incoming state goes through these stages: complete, durable, restored, adopted, active. The current
 * state is untouched until the new one is adopted, and the old backend is released when its last reader closes.
 */
import { RosterError } from '../errors.ts';
import type { StatePoint, StateWriter } from '../machine/machine.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { Staging } from '../mvcc/staging.ts';
import { assert } from '../util/assert.ts';
import { type OpenState, type RestoredPosition, restoreState, type State } from './state.ts';
import { ViewReader } from './state-reader.ts';
import { StagedWriter } from './state-writer.ts';

export interface SnapshotsOptions {
  /** Required for receiving snapshots. */
  staging: Staging | undefined;
  open: OpenState;
  /** Received bytes per commit. */
  commitBytes: number;
  /** Called once `state` has been adopted and is the active state. */
  onInstalled: (state: State, restored: RestoredPosition) => void;
  /** Called when {@link Snapshots.work} has more work to do. */
  onWork: () => void;
}

/** A received, durable state that is being loaded into memory. */
interface Installation {
  readonly state: State;
  readonly steps: Generator<number, RestoredPosition>;
  readonly done: (error?: Error) => void;
}

export class Snapshots {
  readonly #options: SnapshotsOptions;
  /** The current backend. */
  #backend: Backend;
  /** Number of open readers of each backend. */
  readonly #readers = new Map<Backend, number>();
  #receivedWriter: StagedWriter | undefined;
  #installing = false;
  #installation: Installation | undefined;

  constructor(backend: Backend, options: SnapshotsOptions) {
    this.#backend = backend;
    this.#options = options;
  }

  /** See {@link Machine.read}. */
  read(): ViewReader {
    const backend = this.#backend;
    const reader = new ViewReader(backend.view(), () => this.#onReaderClosed(backend));
    this.#readers.set(backend, (this.#readers.get(backend) ?? 0) + 1);
    return reader;
  }

  /** See {@link Machine.receive}. */
  receive(): StateWriter {
    assert(this.#receivedWriter === undefined && !this.#installing, 'only one state can be received at a time');
    const backend = catchRosterError(() => this.#staging.begin());
    if (backend instanceof RosterError) return new FailedWriter(backend);
    this.#receivedWriter = new StagedWriter(backend, this.#options.commitBytes, () => {
      this.#receivedWriter = undefined;
      this.#staging.discard(backend);
    });
    return this.#receivedWriter;
  }

  /** See {@link Machine.install}. */
  install(writer: StateWriter, point: StatePoint, done: (error?: Error) => void): void {
    const received = this.#receivedWriter;
    assert(received !== undefined && received === writer, 'only a received state can be installed');
    this.#receivedWriter = undefined;
    this.#installing = true;
    const { backend } = received;
    received.finish(point, (error) => {
      if (error === undefined) this.#begin(backend, done);
      else this.#abandon(backend, error, done);
    });
  }

  /** Whether {@link work} has anything to do. */
  get hasWork(): boolean {
    return this.#installation !== undefined;
  }

  /** Spends a few milliseconds loading the next part of the state that is being installed. */
  work(): void {
    const installation = this.#installation;
    if (installation === undefined) return;
    const { state, steps, done } = installation;
    const step = catchRosterError(() => steps.next());
    if (step instanceof RosterError) {
      this.#abandon(state.backend, step, done);
      return;
    }
    if (step.done !== true) return;
    const restored = step.value;
    this.#installation = undefined;
    this.#staging.adopt(state.backend, (error) => {
      this.#installing = false;
      if (error === undefined) this.#replaceState(state, restored);
      done(error);
    });
  }

  get #staging(): Staging {
    const { staging } = this.#options;
    assert(staging !== undefined, 'the state machine has no staging area');
    return staging;
  }

  #begin(backend: Backend, done: (error?: Error) => void): void {
    const state = catchRosterError(() => this.#options.open(backend));
    if (state instanceof RosterError) {
      this.#abandon(backend, state, done);
      return;
    }
    this.#installation = { state, steps: restoreState(state), done };
    this.#options.onWork();
  }

  /** Discards a received state that cannot be used. */
  #abandon(backend: Backend, error: Error, done: (error?: Error) => void): void {
    this.#installation = undefined;
    this.#installing = false;
    this.#staging.discard(backend);
    done(error);
  }

  #replaceState(state: State, restored: RestoredPosition): void {
    const old = this.#backend;
    this.#backend = state.backend;
    this.#options.onInstalled(state, restored);
    if (!this.#readers.has(old)) this.#staging.retire(old);
  }

  #onReaderClosed(backend: Backend): void {
    const left = (this.#readers.get(backend) ?? 0) - 1;
    if (left > 0) {
      this.#readers.set(backend, left);
      return;
    }
    this.#readers.delete(backend);
    if (backend !== this.#backend) this.#staging.retire(backend);
  }
}

/** Returned when a snapshot cannot be received because staging is unavailable. */
class FailedWriter implements StateWriter {
  readonly congested = false;
  readonly #error: RosterError;

  constructor(error: RosterError) {
    this.#error = error;
  }

  write(): RosterError {
    return this.#error;
  }

  discard(): void {}
}

function catchRosterError<T>(run: () => T): T | RosterError {
  try {
    return run();
  } catch (error) {
    if (error instanceof RosterError) return error;
    throw error;
  }
}
