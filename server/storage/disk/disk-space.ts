/**
 * Monitors free space on this member's disks. While a disk is nearly full, requests that add data are rejected, leaving
 * the remaining space for deletes and compactions.
 */
import type { Wal } from '../../../core/log/wal.ts';
import type { Logger } from '../../config/log.ts';
import { type DiskCapacity, NO_LIMIT, readDiskCapacity } from './free-space.ts';
import type { LmdbStaging } from './lmdb-staging.ts';

const MIB = 1024 * 1024;
/** Fraction of the database's disk reserved for commits, capped at RESERVE_BYTES_MAX. */
const RESERVE_RATIO = 1 / 16;
const RESERVE_BYTES_MAX = 32 * MIB;
/** Space kept free in the existing log segments while the disk has no room for a new segment. */
const LOG_RESERVE_BYTES = 16 * MIB;
/** Rows take more space in the database than their raw size. */
const ROW_OVERHEAD = 1.25;

export interface DiskSpaceOptions {
  /** The current database directory. */
  readonly databasePath: () => string;
  readonly databases: Pick<LmdbStaging, 'pendingBytes' | 'reusableBytes' | 'isCommitting' | 'lacksRoom'>;
  readonly logPath: string;
  readonly wal: Pick<Wal, 'isOutOfSpace' | 'roomBytes' | 'retrySpace'>;
  readonly log: Pick<Logger, 'error' | 'info'>;
}

export class DiskSpace {
  readonly #options: DiskSpaceOptions;
  #capacity: DiskCapacity = NO_LIMIT;
  #reusableBytes = 0;
  #fullDiskPath: string | undefined;
  #isRefreshing = false;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#fullDiskPath !== undefined;
  }

  /** Free space on the database's disk. */
  get availableBytes(): number {
    return this.#capacity.availableBytes;
  }

  /** Whether another `costBytes` bytes fit. */
  fits(costBytes: number): boolean {
    if (!this.isFull) this.#setFullDiskPath(this.#findFullDiskPath(costBytes));
    return !this.isFull;
  }

  /** Must be called several times a second. */
  async refresh(): Promise<void> {
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    const { databasePath, databases, wal } = this.#options;
    if (wal.isOutOfSpace) wal.retrySpace();
    // Skip measuring during a commit: it has already used some space while its rows still count as pending.
    if (!databases.isCommitting) {
      const space = await readDiskCapacity(databasePath()).catch(() => NO_LIMIT);
      if (!databases.isCommitting) {
        this.#capacity = space;
        this.#reusableBytes = databases.reusableBytes;
      }
    }
    this.#isRefreshing = false;
    // Require extra headroom before accepting writes again, to avoid flapping.
    this.#setFullDiskPath(this.#findFullDiskPath(this.isFull ? this.#reserveBytes : 0));
  }

  get #reserveBytes(): number {
    return Math.min(this.#capacity.totalBytes * RESERVE_RATIO, RESERVE_BYTES_MAX);
  }

  /** Returns the directory whose disk cannot fit another `bytes` bytes, if any. */
  #findFullDiskPath(bytes: number): string | undefined {
    const { databasePath, databases, logPath, wal } = this.#options;
    if (wal.isOutOfSpace && wal.roomBytes < LOG_RESERVE_BYTES + bytes) return logPath;
    const needed = this.#reserveBytes + ROW_OVERHEAD * (databases.pendingBytes + bytes);
    return databases.lacksRoom || this.#capacity.availableBytes + this.#reusableBytes < needed
      ? databasePath()
      : undefined;
  }

  #setFullDiskPath(fullPath: string | undefined): void {
    const previous = this.#fullDiskPath;
    this.#fullDiskPath = fullPath;
    const { log } = this.#options;
    if (previous === undefined && fullPath !== undefined) {
      log.error(
        `no space left on ${fullPath}: this member is rejecting writes but still serving reads. Free up space on that disk`,
      );
    } else if (previous !== undefined && fullPath === undefined) {
      log.info(`space is available again on ${previous}: this member is accepting writes`);
    }
  }
}
