/**
 * In-memory staging for embedded members, the simulator, and tests. State that survives a simulated crash lives in
 * {@link MemoryLocation}.
 */

import type { Backend } from '../../../core/mvcc/backend.ts';
import type { Staging } from '../../../core/mvcc/staging.ts';
import { assert } from '../../../core/util/assert.ts';
import { MemoryBackend, MemoryDisk } from './memory-backend.ts';

/** Holds the disk that a member opens on its next startup. */
export class MemoryLocation {
  disk: MemoryDisk;

  constructor(disk: MemoryDisk = new MemoryDisk()) {
    this.disk = disk;
  }
}

export class MemoryStaging implements Staging {
  readonly #location: MemoryLocation;
  readonly #defer: (task: () => void) => void;
  readonly #makeDisk: () => MemoryDisk;
  #stagedBackend: MemoryBackend | undefined;

  /**
   * `defer` works as in MemoryBackend: an adoption completes when its task runs. `makeDisk` creates the disk for a
   * newly staged state.
   */
  constructor(
    location: MemoryLocation,
    defer: (task: () => void) => void,
    makeDisk = (): MemoryDisk => new MemoryDisk(),
  ) {
    this.#location = location;
    this.#defer = defer;
    this.#makeDisk = makeDisk;
  }

  begin(): Backend {
    assert(this.#stagedBackend === undefined, 'one state is staged at a time');
    this.#stagedBackend = new MemoryBackend(this.#defer, this.#makeDisk());
    return this.#stagedBackend;
  }

  adopt(backend: Backend, done: (error?: Error) => void): void {
    const { disk } = this.#takeStagedBackend(backend);
    this.#defer(() => {
      this.#location.disk = disk;
      done();
    });
  }

  discard(backend: Backend): void {
    this.#takeStagedBackend(backend).close(() => {});
  }

  retire(backend: Backend): void {
    backend.close(() => {});
  }

  #takeStagedBackend(backend: Backend): MemoryBackend {
    const staged = this.#stagedBackend;
    assert(staged !== undefined && staged === backend, 'only what was begun can be adopted or discarded');
    this.#stagedBackend = undefined;
    return staged;
  }
}
