/**
 * An in-memory disk for tests and the simulator that fails like a real one: writes torn at sector boundaries or lost on
 * power failure, failed syncs that leave the cache ahead of the medium, corrupt bytes, and running out of space. It is
 * deterministic: the caller decides what survives a crash.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import type { Done, LogDisk, WriteHint } from '../../core/log/disk.ts';
import { assert } from '../../core/util/assert.ts';
import { type Crc32, crc32 } from '../../core/util/crc32.ts';

/** A requested disk operation. For a create, `bytes` is the entire file. */
export type DiskOperation =
  | { readonly kind: 'create'; readonly name: string; readonly bytes: Uint8Array }
  | { readonly kind: 'rename'; readonly name: string; readonly to: string }
  | { readonly kind: 'remove'; readonly name: string }
  | { readonly kind: 'sync'; readonly name: '' }
  | { readonly kind: 'write'; readonly name: string; readonly offset: number; readonly bytes: Uint8Array };

/**
 * Decides whether a pending operation took effect before a crash. Called once per sector for a write (numbered from the
 * write's first sector), and once with sector 0 for all other operations, which are atomic.
 */
export type SurvivalPredicate = (operation: DiskOperation, sector: number) => boolean;

export interface MemoryDiskOptions {
  /** The atomic write size of the medium: 512 or 4096. */
  readonly sectorBytes?: number;
  /** Total capacity across all files. */
  readonly capacityBytes?: number;
  /**
   * Controls when operations complete. Called once per operation with a function that completes it. By default,
   * operations complete when `step` or `settle` is called.
   */
  readonly defer?: (finish: () => void) => void;
  readonly crc32?: Crc32;
}

/** A file's cached content, which reads see, and its durable content, which survives a power loss. */
interface MemoryFile {
  cache: Uint8Array;
  persisted: Uint8Array;
}

interface PendingOperation {
  /** Undefined for operations that change nothing, such as a rejected create or a close. */
  readonly operation: DiskOperation | undefined;
  finish(): void;
}

export class MemoryDisk implements LogDisk {
  readonly crc32: Crc32;
  readonly sectorBytes: number;
  capacityBytes: number;
  readonly #options: MemoryDiskOptions;
  readonly #defer: ((finish: () => void) => void) | undefined;
  /** The directory entries that reads see, followed by the entries that survive a power loss. */
  readonly #files = new Map<string, MemoryFile>();
  readonly #durableNames = new Map<string, MemoryFile>();
  readonly #pendingOperations: PendingOperation[] = [];
  readonly #unreadableFiles = new Set<string>();
  #failure: { kind: DiskOperation['kind']; error: Error; after: number } | undefined;

  constructor(options: MemoryDiskOptions = {}) {
    this.#options = options;
    this.crc32 = options.crc32 ?? crc32;
    this.sectorBytes = options.sectorBytes ?? 512;
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY;
    this.#defer = options.defer;
  }

  list(): string[] {
    return [...this.#files.keys()].sort();
  }

  size(name: string): number {
    return this.#requireFile(name).cache.length;
  }

  read(name: string, offset: number, into: Uint8Array): number {
    if (this.#unreadableFiles.has(name)) throw new Error('input/output error');
    const bytes = this.#requireFile(name).cache.subarray(offset, offset + into.length);
    into.set(bytes);
    return bytes.length;
  }

  create(name: string, sizeBytes: number, content: Iterable<Uint8Array>, done: Done): void {
    const bytes = new Uint8Array(sizeBytes);
    let error: Error | undefined;
    try {
      let at = 0;
      for (const chunk of content) {
        bytes.set(chunk, at);
        at += chunk.length;
      }
    } catch (thrown) {
      if (!(thrown instanceof Error)) throw thrown;
      error = thrown;
    }
    // The replaced file exists until the new one is complete.
    if (error === undefined && this.#countUsedBytes() + sizeBytes > this.capacityBytes) {
      error = new RosterError('NoSpace', GrpcStatus.RESOURCE_EXHAUSTED, 'no space left in memory');
    }
    this.#start({ kind: 'create', name, bytes }, done, error);
  }

  rename(from: string, to: string, done: Done): void {
    assert(!this.#files.has(to), `memory disk: ${to} exists`);
    this.#start({ kind: 'rename', name: from, to }, done);
  }

  remove(name: string, done: Done): void {
    this.#start({ kind: 'remove', name }, done);
  }

  syncNames(done: Done): void {
    this.#start({ kind: 'sync', name: '' }, done);
  }

  write(name: string, offset: number, bytes: Uint8Array, _hint: WriteHint, done: Done): void {
    assert(offset + bytes.length <= this.size(name), `memory disk: write beyond the end of ${name}`);
    const busy = this.#pendingOperations.some(
      ({ operation }) => operation?.kind === 'write' && operation.name === name,
    );
    assert(!busy, `memory disk: two writes to ${name} in flight`);
    this.#start({ kind: 'write', name, offset, bytes: bytes.slice() }, done);
  }

  close(done: Done): void {
    this.#enqueue(undefined, () => (this.#pendingOperations.length > 0 ? this.close(done) : done()));
  }

  /** Pending operations, oldest first. */
  get pending(): readonly DiskOperation[] {
    return this.#pendingOperations.flatMap(({ operation }) => operation ?? []);
  }

  /**
   * Completes a pending operation (the oldest by default). Returns false if there is none. Use only when `defer` is not
   * set.
   */
  step(position = 0): boolean {
    const next = this.#pendingOperations[position];
    next?.finish();
    return next !== undefined;
  }

  /** Completes all pending operations. */
  settle(): void {
    while (this.step());
  }

  /**
   * Makes the next operation of `kind` fail with `error`, once `after` of them have succeeded. Its data reaches the
   * cache but not the medium, as with a failed sync.
   */
  failNext(kind: DiskOperation['kind'], error: Error, after = 0): void {
    this.#failure = { kind, error, after };
  }

  /** Flips the `mask` bits in one byte. */
  corrupt(name: string, offset: number, mask: number): void {
    const { cache, persisted } = this.#requireFile(name);
    cache[offset]! ^= mask;
    persisted[offset]! ^= mask;
  }

  /** Makes all subsequent reads of the file fail. */
  makeUnreadable(name: string): void {
    this.#unreadableFiles.add(name);
  }

  /** Truncates the file, or extends it with zeros. */
  resize(name: string, sizeBytes: number): void {
    const file = this.#requireFile(name);
    const bytes = new Uint8Array(sizeBytes);
    bytes.set(file.persisted.subarray(0, sizeBytes));
    file.cache = bytes;
    file.persisted = bytes.slice();
  }

  /**
   * Returns a copy of the disk as it would be after a power loss now: the durable content plus the pending operations
   * that `survives` selects. Does not modify this disk.
   */
  afterPowerLoss(survives: SurvivalPredicate): MemoryDisk {
    const next = this.#copy(this.#durableNames, this.#durableNames, (file) => file.persisted);
    for (const operation of this.pending) next.#apply(operation, survives, true);
    return next;
  }

  /**
   * Returns a copy of the disk as it would be if the process were killed now: the cache survives, along with the
   * pending operations that `survives` selects. The medium is unchanged.
   */
  afterKill(survives: SurvivalPredicate): MemoryDisk {
    const next = this.#copy(this.#files, this.#durableNames, (file) => file.cache);
    for (const operation of this.pending) next.#apply(operation, survives, false);
    return next;
  }

  #copy(
    names: ReadonlyMap<string, MemoryFile>,
    durableNames: ReadonlyMap<string, MemoryFile>,
    selectCache: (file: MemoryFile) => Uint8Array,
  ): MemoryDisk {
    const next = new MemoryDisk(this.#options);
    next.capacityBytes = this.capacityBytes;
    const copies = new Map<MemoryFile, MemoryFile>();
    for (const [from, to] of [
      [names, next.#files],
      [durableNames, next.#durableNames],
    ] as const) {
      for (const [name, file] of from) {
        const copy = copies.get(file) ?? { cache: selectCache(file).slice(), persisted: file.persisted.slice() };
        copies.set(file, copy);
        to.set(name, copy);
      }
    }
    return next;
  }

  #requireFile(name: string): MemoryFile {
    const file = this.#files.get(name);
    assert(file !== undefined, `memory disk: there is no ${name}`);
    return file;
  }

  #countUsedBytes(): number {
    let bytes = 0;
    for (const file of this.#files.values()) bytes += file.cache.length;
    return bytes;
  }

  /** Runs `finish` when the operation completes. */
  #enqueue(operation: DiskOperation | undefined, finish: () => void): void {
    const pending: PendingOperation = {
      operation,
      finish: () => {
        this.#pendingOperations.splice(this.#pendingOperations.indexOf(pending), 1);
        finish();
      },
    };
    this.#pendingOperations.push(pending);
    this.#defer?.(pending.finish);
  }

  #start(operation: DiskOperation, done: Done, rejection?: Error): void {
    const error = rejection ?? this.#takeInjectedError(operation);
    this.#enqueue(rejection === undefined ? operation : undefined, () => {
      if (error === undefined) this.#apply(operation, () => true, true);
      else if (rejection === undefined) this.#apply(operation, () => true, false);
      done(error);
    });
  }

  #takeInjectedError(operation: DiskOperation): Error | undefined {
    const failure = this.#failure;
    if (failure === undefined || failure.kind !== operation.kind) return undefined;
    if (failure.after-- > 0) return undefined;
    this.#failure = undefined;
    return failure.error;
  }

  #apply(operation: DiskOperation, survives: SurvivalPredicate, durable: boolean): void {
    if (operation.kind === 'write') {
      this.#applyWrite(operation, survives, durable);
      return;
    }
    if (!survives(operation, 0)) return;
    if (operation.kind === 'create') {
      this.#files.set(operation.name, { cache: operation.bytes.slice(), persisted: operation.bytes.slice() });
    } else if (operation.kind !== 'sync') {
      const file = this.#requireFile(operation.name);
      this.#files.delete(operation.name);
      if (operation.kind === 'rename') this.#files.set(operation.to, file);
    }
    if (durable) this.#syncDirectory();
  }

  /** Syncing the directory makes all name changes durable, not just the latest. */
  #syncDirectory(): void {
    this.#durableNames.clear();
    for (const [name, file] of this.#files) this.#durableNames.set(name, file);
  }

  #applyWrite(
    { name, offset, bytes }: DiskOperation & { kind: 'write' },
    survives: SurvivalPredicate,
    durable: boolean,
  ): void {
    const file = this.#files.get(name);
    if (file === undefined) return;
    const operation = { kind: 'write', name, offset, bytes } as const;
    const firstSector = Math.floor(offset / this.sectorBytes);
    for (let at = 0; at < bytes.length;) {
      const sector = Math.floor((offset + at) / this.sectorBytes);
      const end = Math.min(bytes.length, (sector + 1) * this.sectorBytes - offset);
      if (survives(operation, sector - firstSector)) {
        file.cache.set(bytes.subarray(at, end), offset + at);
        if (durable) file.persisted.set(bytes.subarray(at, end), offset + at);
      }
      at = end;
    }
  }
}
