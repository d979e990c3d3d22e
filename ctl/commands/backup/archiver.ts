/**
 * Archives every change to the store's keys in files, along with its arrival time. Resumes where the previous run stopped,
 * unless the store has since compacted the revisions that follow.
 */
import { access, type FileHandle, open } from 'node:fs/promises';
import type { WatchEvent, WatchItem } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { readAndConfirm, type TailOptions, tail } from '../../../client/mirror/mirror.ts';
import { Checkpoint } from '../../../client/watch/checkpoint.ts';
import { RosterError } from '../../../core/errors.ts';
import { CHANGES_MAX } from '../../../core/wire/history.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import {
  archiveBackups,
  formatBackupPath,
  listBackupFiles,
} from '../../../server/storage/snapshot/backup-directory.ts';
import {
  type ArchivedChanges,
  encodeArchiveRecord,
  readArchiveFile,
} from '../../../server/storage/snapshot/change-archive.ts';
import type { Context } from '../../context/context.ts';

/** Maximum delay before changes are flushed to disk. */
const FLUSH_INTERVAL_MS = 500;
/** Maximum size of the write buffer. Additional changes stay in the store until the buffer is flushed. */
const PENDING_BYTES_MAX = 16 * 1024 * 1024;
const RETRY_MS = 5_000;
const AUTHORS_TIMEOUT_MS = 1_000;
/** Approximate memory overhead per change, excluding its key and value. */
const RECORD_BYTES = 200;
const ALL_KEYS = prefixRange('');

export class ChangeArchiver {
  /** Resolves once the first archive file has been created or the command is interrupted. */
  readonly started: Promise<void>;
  readonly #context: Context;
  readonly #directory: string;
  readonly #tracker: FreshnessTracker;
  #resolveStarted!: () => void;
  #gapController = new AbortController();
  /** The last archived revision, or 0 if not yet known. */
  #revision = 0;
  /** The last archived event, used to detect a store with a different history. */
  #lastEvent: WatchEvent | undefined;
  /**
   * Time of the first store failure since the last confirmation. Snapshots taken after it may belong to a different
   * history.
   */
  #interruptedAtMs: number | undefined;
  /** The minimum revision that a snapshot needs to cover the lost changes. */
  #snapshotRevisionMin = 0;
  /** Number of gaps so far. Ensures that a snapshot started before a gap is not treated as covering it. */
  #gapCount = 0;
  #path = '';
  #isFileDeleted = false;
  #file: FileHandle | undefined;
  /** Whether the next write should start a new file. */
  #shouldRotate = false;
  #pending: ArchivedChanges[] = [];
  #pendingBytes = 0;
  /** Whether any received changes have not been written successfully. */
  #isBehind = false;
  #writing: Promise<void> = Promise.resolve();

  constructor(context: Context, directory: string, tracker: FreshnessTracker) {
    this.#tracker = tracker;
    this.#context = context;
    this.#directory = directory;
    this.started = new Promise((resolve) => {
      this.#resolveStarted = resolve;
    });
  }

  /** Aborted when changes have been lost and a new snapshot is needed. */
  get gapSignal(): AbortSignal {
    return this.#gapController.signal;
  }

  /**
   * Runs `save`, which returns the snapshot's revision. Then rotates the archive file so that older files can be
   * deleted.
   */
  async withSnapshot(save: () => Promise<number>): Promise<void> {
    const gapCount = this.#gapCount;
    const revision = await save();
    this.#shouldRotate = true;
    const isCovered = revision >= this.#snapshotRevisionMin && gapCount === this.#gapCount;
    if (isCovered && this.gapSignal.aborted) this.#gapController = new AbortController();
  }

  /** Whether the store still has the history that has been archived, rather than a restored or rebuilt one. */
  async isSameHistory(): Promise<boolean> {
    return (await this.#createCheckpoint().findReset(this.#context.io.signal)) === undefined;
  }

  #createCheckpoint(): Checkpoint {
    const checkpoint = new Checkpoint(this.#context.client, ALL_KEYS, { revision: this.#revision });
    if (this.#lastEvent !== undefined) checkpoint.record(this.#revision, [this.#lastEvent]);
    return checkpoint;
  }

  #requestSnapshot(revisionMin: number): void {
    this.#snapshotRevisionMin = revisionMin;
    this.#gapCount++;
    this.#gapController.abort();
  }

  /** Runs until interrupted, reporting errors and retrying. */
  async run(): Promise<void> {
    const { io } = this.#context;
    while (!io.signal.aborted) {
      try {
        await this.#archive();
      } catch (error) {
        // The mirror retries store errors itself, so any error here comes from the disk.
        if ((error as NodeJS.ErrnoException).code === undefined) throw error;
        this.#tracker.fail(this, error);
        await sleep(RETRY_MS, io.signal);
      }
    }
    this.#resolveStarted();
  }

  async #archive(): Promise<void> {
    const { client, io } = this.#context;
    const checkpoint = await this.#resume();
    if (checkpoint === undefined) return;
    await this.#openFile();
    if (!this.#isBehind) this.#tracker.forget(this);
    this.#resolveStarted();
    const failed = new AbortController();
    let failure: unknown;
    const write = () => {
      this.#writing = this.#writing
        // Writing after a failure would leave a gap, so later changes are dropped and read again on retry.
        .then(() => (failure === undefined ? this.#write() : undefined))
        .catch((error: unknown) => {
          failure ??= error;
          failed.abort();
        });
      return this.#writing;
    };
    const timer = setInterval(() => void write(), FLUSH_INTERVAL_MS);
    const signal = AbortSignal.any([io.signal, failed.signal]);
    try {
      for await (const item of tail(client, checkpoint, this.#buildTailOptions(signal))) {
        if (item.kind === 'compacted') {
          await write();
          if (item.reset) await this.#resetArchive(item.compactRevision);
          else this.#reportLostChanges(item.compactRevision);
          return;
        }
        if (item.revision <= this.#revision) {
          if (item.kind === 'events') this.#lastEvent = item.events.at(-1);
          continue;
        }
        this.#add(item);
        if (this.#pendingBytes >= PENDING_BYTES_MAX) await write();
      }
    } catch (error) {
      throw failure ?? error;
    } finally {
      clearInterval(timer);
      await write();
      this.#pending = [];
      this.#pendingBytes = 0;
      await this.#file?.close();
      this.#file = undefined;
    }
    if (failure !== undefined) throw failure;
  }

  #buildTailOptions(signal: AbortSignal): TailOptions {
    return {
      signal,
      tracker: this.#tracker,
      onError: () => {
        this.#interruptedAtMs ??= Date.now();
      },
      onConfirmed: () => {
        this.#interruptedAtMs = undefined;
      },
    };
  }

  /** Returns the checkpoint to resume from, after verifying that the store's history matches the archive. */
  async #resume(): Promise<Checkpoint | undefined> {
    const { client, io } = this.#context;
    if (this.#revision === 0) await this.#readPosition();
    const options = this.#buildTailOptions(io.signal);
    while (!io.signal.aborted) {
      if (this.#revision === 0) {
        const read = () => client.range({ key: ALL_KEYS.key, count_only: true }, { signal: io.signal });
        this.#revision = (await readAndConfirm(options, read))?.header?.revision ?? 0;
        continue;
      }
      const checkpoint = this.#createCheckpoint();
      const current = await readAndConfirm(options, () => checkpoint.findReset(io.signal));
      if (io.signal.aborted) break;
      if (current !== undefined) await this.#resetArchive(current);
      else if (this.#lastEvent !== undefined) return checkpoint;
      // Start one revision back so that the store replays its latest change, which identifies its history.
      else return new Checkpoint(client, ALL_KEYS, { revision: this.#revision - 1 });
    }
    return undefined;
  }

  /**
   * Moves the existing backups aside. Otherwise a restore would mix two histories, and snapshots of a new, empty store
   * would rotate out every backup.
   */
  async #resetArchive(revision: number): Promise<void> {
    const movedTo = await archiveBackups(this.#directory, this.#interruptedAtMs);
    this.#context.warn(`the store was restored or rebuilt; moved the earlier backups to ${movedTo}; saving a snapshot`);
    this.#revision = revision;
    this.#lastEvent = undefined;
    // Accept any revision: a snapshot reports the revision of its newest key, and an empty store has no keys.
    this.#requestSnapshot(0);
  }

  #add(item: Exclude<WatchItem, { kind: 'compacted' }>): void {
    const { revision } = item;
    const events = item.kind === 'events' ? item.events : [];
    this.#pending.push({ time_ms: Date.now(), revision, events });
    for (const { kv, prev_kv } of events)
      this.#pendingBytes += RECORD_BYTES + measureKeyValue(kv) + measureKeyValue(prev_kv);
  }

  #reportLostChanges(compacted: number): void {
    this.#context.warn(
      `revisions ${this.#revision + 1} to ${compacted} were compacted before they could be archived; saving a snapshot`,
    );
    this.#revision = compacted;
    this.#lastEvent = undefined;
    this.#requestSnapshot(compacted);
  }

  async #write(): Promise<void> {
    if (this.#pending.length === 0) return;
    this.#isBehind = true;
    if (this.#shouldRotate) {
      await this.#file!.close();
      await this.#openFile();
    }
    const batch = this.#pending;
    const { revision } = batch.at(-1)!;
    this.#pending = [];
    this.#pendingBytes = 0;
    await this.#addAuthors(batch);
    await this.#file!.appendFile(Buffer.concat(batch.map(encodeArchiveRecord)));
    await this.#file!.datasync();
    // Check that the file still exists, because writes to a deleted or moved file succeed silently.
    await access(this.#path).catch((error: unknown) => {
      this.#isFileDeleted = true;
      throw error;
    });
    this.#revision = revision;
    this.#recordLastEvent(batch.findLast(({ events }) => events.length > 0));
    this.#isBehind = false;
    this.#tracker.forget(this);
  }

  /** Best effort: if the store does not respond, the changes are archived without authors. */
  async #addAuthors(batch: readonly ArchivedChanges[]): Promise<void> {
    const { client } = this.#context;
    const changed = batch.filter(({ events }) => events.length > 0);
    for (let at = 0; at < changed.length; at += CHANGES_MAX) {
      const chunk = changed.slice(at, at + CHANGES_MAX);
      const changes = chunk.map(({ revision, events }) => ({ key: events[0]!.kv!.key, revision }));
      const response = await client.authors({ changes }, { timeoutMs: AUTHORS_TIMEOUT_MS }).catch((error: unknown) => {
        if (error instanceof RosterError) return undefined;
        throw error;
      });
      if (response === undefined) return;
      for (const [i, author] of response.authors.entries()) if (author.time_ms > 0) chunk[i]!.author = author;
    }
  }

  async #openFile(): Promise<void> {
    this.#shouldRotate = false;
    const time_ms = Date.now();
    this.#path = formatBackupPath(this.#directory, 'changes', time_ms, this.#revision);
    this.#file = await open(this.#path, 'w', 0o600);
    if (this.#isFileDeleted) this.#requestSnapshot(0);
    this.#isFileDeleted = false;
    await this.#file.appendFile(encodeArchiveRecord({ time_ms, revision: this.#revision, events: [] }));
  }

  /** Finds where the previous run stopped. Its last file contains no changes if the store was idle. */
  async #readPosition(): Promise<void> {
    let position = 0;
    for (const { path, revision } of (await listBackupFiles(this.#directory, 'changes')).reverse()) {
      let end = revision;
      for await (const changes of readArchiveFile(path)) {
        end = changes.revision;
        this.#recordLastEvent(changes);
      }
      position ||= end;
      if (this.#lastEvent !== undefined || end < position) break;
    }
    // If the revisions differ, changes in between were lost and the event cannot verify the position.
    if (this.#lastEvent?.kv.mod_revision !== position) this.#lastEvent = undefined;
    this.#revision = position;
  }

  #recordLastEvent(changes: ArchivedChanges | undefined): void {
    const last = changes?.events.at(-1);
    if (last?.kv !== undefined) this.#lastEvent = { type: last.type, kv: last.kv };
  }
}

function measureKeyValue(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
