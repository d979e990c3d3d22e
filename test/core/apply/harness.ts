import { createStateMachine, type StateMachineLimits } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import type { StatePoint, StateWriter } from '../../../core/machine/machine.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { InternalRequest } from '../../../core/wire/stored.ts';
import { MemoryBackend, MemoryDisk } from '../../../server/storage/memory/memory-backend.ts';
import { MemoryLocation, MemoryStaging } from '../../../server/storage/memory/memory-staging.ts';

/** A clock that the test advances manually. */
export class ManualClock {
  ms = 1_000_000;
  nowMs(): number {
    return this.ms;
  }
}

/** A state machine on an in-memory disk that can be reopened. Requests are applied one by one. */
export class Harness {
  readonly clock = new ManualClock();
  readonly storage: MemoryLocation;
  readonly machine: StateMachine;
  /** Backend tasks that have not run yet. */
  readonly tasks: (() => void)[] = [];
  #inBatch = false;

  constructor(limits: Partial<StateMachineLimits> = {}, disk = new MemoryDisk()) {
    const defer = (task: () => void) => this.tasks.push(task);
    this.storage = new MemoryLocation(disk);
    const backend = new MemoryBackend(defer, disk);
    const staging = new MemoryStaging(this.storage, defer);
    this.machine = createStateMachine({ backend, staging, clock: this.clock, limits });
  }

  get backend(): MemoryBackend {
    return this.machine.backend as MemoryBackend;
  }

  /** Applies one request as the next entry. */
  apply(request: Partial<InternalRequest>): object {
    const index = this.machine.appliedIndex + 1;
    const result = this.machine.apply(index, 1, { ...createDefaultMessage(InternalRequest), ...request })!;
    if (!this.#inBatch) this.machine.endBatch();
    return result;
  }

  /** Applies all requests made by `run` as one batch. */
  batch(run: () => void): void {
    this.#inBatch = true;
    run();
    this.#inBatch = false;
    this.machine.endBatch();
  }

  put(key: string, value = '', overrides: Partial<m.PutRequest> = {}): m.PutResponse | RosterError {
    return this.apply({ put: putRequest(key, value, overrides) }) as m.PutResponse | RosterError;
  }

  del(key: string, rangeEnd = '', overrides: Partial<m.DeleteRangeRequest> = {}): m.DeleteRangeResponse {
    return this.apply({ delete_range: deleteRequest(key, rangeEnd, overrides) }) as m.DeleteRangeResponse;
  }

  txn(request: Partial<m.TxnRequest>): m.TxnResponse | RosterError {
    return this.apply({ txn: { ...createDefaultMessage(m.TxnRequest), ...request } }) as m.TxnResponse | RosterError;
  }

  compact(revision: number): object {
    return this.apply({ compaction: { revision, physical: false } });
  }

  grant(id: bigint, ttl = 60n): object {
    return this.apply({ lease_grant: { ID: id, TTL: ttl } });
  }

  revoke(id: bigint): object {
    return this.apply({ lease_revoke: { ID: id } });
  }

  get(key: string, overrides: Partial<m.RangeRequest> = {}): m.RangeResponse | RosterError {
    return this.machine.range(rangeRequest(key, overrides));
  }

  /** Returns all keys and their values. */
  dump(): Record<string, string> {
    const { kvs } = unwrap(this.get('\0', { range_end: '\0' }));
    return Object.fromEntries(kvs.map((kv) => [kv.key, text(kv.value)]));
  }

  /** Runs all background work. */
  settle(): void {
    do this.flush();
    while (this.machine.work() || this.tasks.length > 0);
  }

  /** Runs the pending backend tasks. */
  flush(): void {
    for (let task = this.tasks.shift(); task !== undefined; task = this.tasks.shift()) task();
  }

  /** Commits all applied entries. */
  commit(): void {
    this.machine.commit(() => {});
    this.flush();
  }

  /**
   * Sends the last committed state to `other` in chunks of about `pieceBytes`. Returns the receiving writer, along with
   * the state's index, term and configuration.
   */
  sendTo(other: Harness, pieceBytes = 1000): { writer: StateWriter; point: StatePoint } {
    const reader = this.machine.read();
    const writer = other.machine.receive();
    for (let from: string | undefined = ''; from !== undefined;) {
      const piece = reader.read(from, pieceBytes);
      const error = writer.write(piece.rows);
      if (error !== undefined) throw error;
      from = piece.next;
    }
    reader.close();
    return { writer, point: reader.point };
  }

  /** Installs the last committed state of `other` and returns once it is active. Throws if the installation fails. */
  installFrom(other: Harness, pieceBytes?: number): void {
    const { writer, point } = other.sendTo(this, pieceBytes);
    let result: Error | 'installed' | undefined;
    this.machine.install(writer, point, (error) => {
      result = error ?? 'installed';
    });
    while (result === undefined) {
      this.flush();
      if (result === undefined) this.machine.work();
    }
    if (result instanceof Error) throw result;
  }

  /** Simulates a restart after a crash: only committed data survives. */
  reopen(limits: Partial<StateMachineLimits> = {}): Harness {
    const next = new Harness(limits, this.storage.disk);
    for (const _ of next.machine.restore());
    return next;
  }
}

export function putRequest(key: string, value = '', overrides: Partial<m.PutRequest> = {}): m.PutRequest {
  return { ...createDefaultMessage(m.PutRequest), key, value: bytes(value), ...overrides };
}

export function deleteRequest(key: string, rangeEnd = '', overrides: Partial<m.DeleteRangeRequest> = {}) {
  return { ...createDefaultMessage(m.DeleteRangeRequest), key, range_end: rangeEnd, ...overrides };
}

export function rangeRequest(key: string, overrides: Partial<m.RangeRequest> = {}): m.RangeRequest {
  return { ...createDefaultMessage(m.RangeRequest), key, ...overrides };
}

export function txnRequest(overrides: Partial<m.TxnRequest> = {}): m.TxnRequest {
  return { ...createDefaultMessage(m.TxnRequest), ...overrides };
}

export function compare(overrides: Partial<m.Compare>): m.Compare {
  return { ...createDefaultMessage(m.Compare), ...overrides };
}

export const put = (key: string, value = '', overrides: Partial<m.PutRequest> = {}): m.RequestOp => ({
  request_put: putRequest(key, value, overrides),
});
export const del = (key: string, rangeEnd = ''): m.RequestOp => ({
  request_delete_range: deleteRequest(key, rangeEnd),
});
export const get = (key: string, overrides: Partial<m.RangeRequest> = {}): m.RequestOp => ({
  request_range: rangeRequest(key, overrides),
});
export const txn = (success: m.RequestOp[], failure: m.RequestOp[] = [], compares: m.Compare[] = []): m.RequestOp => ({
  request_txn: { compare: compares, success, failure },
});

export function bytes(value: string): Uint8Array {
  return Buffer.from(value, 'latin1');
}

export function text(value: Uint8Array): string {
  return Buffer.from(value).toString('latin1');
}

/** Returns `result`, or throws it if it is an error. */
export function unwrap<T extends object>(result: T | RosterError): T {
  if (result instanceof RosterError) throw result;
  return result;
}

/** Returns the error code of `result`, or 'ok'. */
export function toResultCode(result: object | undefined): string {
  return result instanceof RosterError ? result.code : 'ok';
}
