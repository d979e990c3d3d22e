/**
 * Sequences disk writes: log writes, in the order that Raft numbers them, and snapshot installs, which replace the
 * state first and then the log. Later writes wait while a snapshot is being installed.
 */
import type { RosterError } from '../errors.ts';
import type { StatePoint, StateWriter } from '../machine/machine.ts';
import type { Ready } from '../raft/ready.ts';
import { assert } from '../util/assert.ts';
import type { HardState } from '../wire/stored.ts';
import type { NodeDeps } from './deps.ts';
import { toBackendError, toWalError } from './failures.ts';

export interface LogWriterEvents {
  /** Called when write `sequence` and all earlier writes are durable. */
  onPersisted(sequence: number): void;
  /** Calls `run` once no backend commit is in flight, and blocks new commits until `installed` is called. */
  quiesce(run: () => void): void;
  /**
   * Called when a snapshot has replaced the state and the log has been reset to follow it. `onPersisted` is called next.
   */
  installed(point: StatePoint): void;
  failed(error: RosterError): void;
}

export class LogWriter {
  readonly #deps: Pick<NodeDeps, 'wal' | 'machine'>;
  readonly #events: LogWriterEvents;
  #hardState: HardState;
  #installing = false;
  #deferredWrites: Ready[] = [];
  #inFlight = 0;
  #failed = false;

  constructor(deps: Pick<NodeDeps, 'wal' | 'machine'>, hardState: HardState | undefined, events: LogWriterEvents) {
    this.#deps = deps;
    this.#hardState = hardState ?? { term: 0, vote: 0n, commit: 0 };
    this.#events = events;
  }

  /** The number of pending writes. */
  get inFlight(): number {
    return this.#inFlight;
  }

  get installing(): boolean {
    return this.#installing;
  }

  /** Writes the entries, hard state or snapshot in `ready`. `content` is set if `ready` has a snapshot. */
  write(ready: Ready, content: StateWriter | undefined): void {
    this.#inFlight++;
    if (this.#installing) this.#deferredWrites.push(ready);
    else if (ready.snapshot !== undefined) this.#install(ready, content);
    else this.#append(ready);
  }

  #append(ready: Ready): void {
    if (ready.hardState !== undefined) this.#hardState = ready.hardState;
    this.#deps.wal.append(ready.entries, ready.hardState, (error) => this.#onWritten(ready, error));
  }

  #onWritten(ready: Ready, error: Error | undefined): void {
    if (this.#failed) return;
    if (error !== undefined) {
      this.#fail(toWalError(error));
      return;
    }
    this.#inFlight--;
    this.#events.onPersisted(ready.sequence);
  }

  /** The snapshot must be durable before the log drops the entries that it covers. */
  #install(ready: Ready, content: StateWriter | undefined): void {
    const { index, term, conf_state: conf } = ready.snapshot!;
    assert(content !== undefined && conf !== undefined, 'node: the content of the snapshot to install is missing');
    this.#installing = true;
    const point = { index, term, conf };
    this.#events.quiesce(() => {
      this.#deps.machine.install(content, point, (error) => {
        if (this.#failed) return;
        if (error !== undefined) {
          this.#fail(toBackendError(error));
          return;
        }
        assert(this.#deps.machine.appliedIndex === index, 'node: the machine is not at the index of its snapshot');
        this.#reset(ready, point);
      });
    });
  }

  #reset(ready: Ready, point: StatePoint): void {
    const { wal, machine } = this.#deps;
    const hardState = ready.hardState ?? this.#hardState;
    this.#hardState = { ...hardState, commit: point.index };
    wal.reset(point.index, point.term, this.#hardState, (error) => {
      if (error === undefined && !this.#failed) {
        machine.installed();
        this.#events.installed(point);
      }
      if (ready.entries.length === 0) this.#onWritten(ready, error);
      else if (error !== undefined) this.#fail(toWalError(error));
    });
    // Entries received after the snapshot are appended as the last part of this write.
    if (ready.entries.length > 0) this.#append(ready);
    this.#installing = false;
    for (const deferred of this.#deferredWrites.splice(0)) {
      assert(deferred.snapshot === undefined, 'node: a snapshot while another is being installed');
      this.#append(deferred);
    }
  }

  #fail(error: RosterError): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#events.failed(error);
  }
}
