/**
 * Writes all changes of the store to files, with the time at which they arrived. Continues where the last run ended, as
 * long as the store has not compacted what came after.
 */
import { access, type FileHandle, open } from 'node:fs/promises';
import type { WatchEvent, WatchItem } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { readConfirmed, type TailOptions, tail } from '../../../client/mirror/mirror.ts';
import { Checkpoint } from '../../../client/watch/checkpoint.ts';
import { RosterError } from '../../../core/errors.ts';
import { CHANGES_MAX } from '../../../core/wire/history.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/host/wait.ts';
import { backupFiles, backupPath, setAsideBackups } from '../../../server/storage/snapshot/backup-folder.ts';
import {
  type ArchivedChanges,
  archiveRecord,
  readArchiveFile,
} from '../../../server/storage/snapshot/change-archive.ts';
import type { Context } from '../../context/context.ts';

/** Changes are on disk after at most this time. */
const WRITE_MS = 500;
/** Limit on the changes that wait for the disk; the store keeps the rest. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;
const RETRY_MS = 5_000;
const AUTHORS_TIMEOUT_MS = 1_000;
/** Memory of a change beyond its key and value, about. */
const RECORD_BYTES = 200;
const EVERYTHING = prefixRange('');

export class ChangeArchiver {
  /** Resolves when the first file has been created, or the command was interrupted. */
  readonly begun: Promise<void>;
  readonly #context: Context;
  readonly #folder: string;
  readonly #tracker: FreshnessTracker;
  #begin!: () => void;
  #incomplete = new AbortController();
  /** The last revision that is in the files; 0 if it is not known yet. */
  #revision = 0;
  /** The last change in the files, by which a store with another history is recognized. */
  #lastEvent: WatchEvent | undefined;
  /** When the store first failed after its last confirmation. Later snapshots may belong to another history. */
  #interruptedMs: number | undefined;
  /** A snapshot must have this revision to cover the lost changes. */
  #lost = 0;
  /** Counts the losses, so that a snapshot that began before one does not cover it. */
  #losses = 0;
  #path = '';
  #isFileDeleted = false;
  #file: FileHandle | undefined;
  /** Whether the next changes belong to a new file. */
  #turn = false;
  #waiting: ArchivedChanges[] = [];
  #waitingBytes = 0;
  /** Whether changes were received and could not be written. */
  #isBehind = false;
  #writing: Promise<void> = Promise.resolve();

  constructor(context: Context, folder: string, tracker: FreshnessTracker) {
    this.#tracker = tracker;
    this.#context = context;
    this.#folder = folder;
    this.begun = new Promise((resolve) => {
      this.#begin = resolve;
    });
  }

  /** Fires when changes were lost, so that a new snapshot is needed. */
  get incomplete(): AbortSignal {
    return this.#incomplete.signal;
  }

  /** Runs `save`, which returns the snapshot's revision. Later changes go to a new file, so that old ones can be deleted. */
  async withSnapshot(save: () => Promise<number>): Promise<void> {
    const losses = this.#losses;
    const revision = await save();
    this.#turn = true;
    const isCovered = revision >= this.#lost && losses === this.#losses;
    if (isCovered && this.incomplete.aborted) this.#incomplete = new AbortController();
  }

  #requestSnapshot(revisionMin: number): void {
    this.#lost = revisionMin;
    this.#losses++;
    this.#incomplete.abort();
  }

  /** Runs until the user interrupts. Reports errors and tries again. */
  async run(): Promise<void> {
    const { io } = this.#context;
    while (!io.signal.aborted) {
      try {
        await this.#archive();
      } catch (error) {
        // The mirror retries the store's errors, so these come from the disk.
        if ((error as NodeJS.ErrnoException).code === undefined) throw error;
        this.#tracker.fail(this, error);
        await sleep(RETRY_MS, io.signal);
      }
    }
    this.#begin();
  }

  async #archive(): Promise<void> {
    const { client, io } = this.#context;
    const checkpoint = await this.#resume();
    if (checkpoint === undefined) return;
    await this.#openFile();
    if (!this.#isBehind) this.#tracker.forget(this);
    this.#begin();
    const failed = new AbortController();
    let failure: unknown;
    const write = () => {
      this.#writing = this.#writing
        // After a failure, later changes would follow a gap. They are read again.
        .then(() => (failure === undefined ? this.#write() : undefined))
        .catch((error: unknown) => {
          failure ??= error;
          failed.abort();
        });
      return this.#writing;
    };
    const timer = setInterval(() => void write(), WRITE_MS);
    const signal = AbortSignal.any([io.signal, failed.signal]);
    try {
      for await (const item of tail(client, checkpoint, this.#tailOptions(signal))) {
        if (item.kind === 'compacted') {
          await write();
          if (item.reset) await this.#startOver(item.compactRevision);
          else this.#reportLost(item.compactRevision);
          return;
        }
        if (item.revision <= this.#revision) {
          if (item.kind === 'events') this.#lastEvent = item.events.at(-1);
          continue;
        }
        this.#add(item);
        if (this.#waitingBytes >= WAITING_BYTES_MAX) await write();
      }
    } catch (error) {
      throw failure ?? error;
    } finally {
      clearInterval(timer);
      await write();
      this.#waiting = [];
      this.#waitingBytes = 0;
      await this.#file?.close();
      this.#file = undefined;
    }
    if (failure !== undefined) throw failure;
  }

  #tailOptions(signal: AbortSignal): TailOptions {
    return {
      signal,
      tracker: this.#tracker,
      onError: () => {
        this.#interruptedMs ??= Date.now();
      },
      onConfirmed: () => {
        this.#interruptedMs = undefined;
      },
    };
  }

  /** Returns the position to continue from, once the store is known to have the archived history. */
  async #resume(): Promise<Checkpoint | undefined> {
    const { client, io } = this.#context;
    if (this.#revision === 0) await this.#readPosition();
    const options = this.#tailOptions(io.signal);
    while (!io.signal.aborted) {
      if (this.#revision === 0) {
        const read = () => client.range({ key: EVERYTHING.key, count_only: true }, { signal: io.signal });
        this.#revision = (await readConfirmed(options, read))?.header?.revision ?? 0;
        continue;
      }
      const checkpoint = new Checkpoint(client, EVERYTHING, { revision: this.#revision });
      if (this.#lastEvent !== undefined) checkpoint.record(this.#revision, [this.#lastEvent]);
      const current = await readConfirmed(options, () => checkpoint.findReset(io.signal));
      if (io.signal.aborted) break;
      if (current !== undefined) await this.#startOver(current);
      else if (this.#lastEvent !== undefined) return checkpoint;
      // The store repeats its latest change, which then identifies its history.
      else return new Checkpoint(client, EVERYTHING, { revision: this.#revision - 1 });
    }
    return undefined;
  }

  /** Two histories in one directory would be mixed by a restore, and an empty new store would rotate out every backup. */
  async #startOver(revision: number): Promise<void> {
    const kept = await setAsideBackups(this.#folder, this.#interruptedMs);
    this.#context.warn(`the store was restored or rebuilt; moved the earlier backups to ${kept}; saving a snapshot`);
    this.#revision = revision;
    this.#lastEvent = undefined;
    // Any revision will do: a snapshot reports that of its newest key, and an empty store has none.
    this.#requestSnapshot(0);
  }

  #add(item: Exclude<WatchItem, { kind: 'compacted' }>): void {
    const { revision } = item;
    const events = item.kind === 'events' ? item.events : [];
    this.#waiting.push({ time_ms: Date.now(), revision, events });
    for (const { kv, prev_kv } of events) this.#waitingBytes += RECORD_BYTES + bytesOf(kv) + bytesOf(prev_kv);
  }

  #reportLost(compacted: number): void {
    this.#context.warn(
      `revisions ${this.#revision + 1} to ${compacted} were compacted before they could be archived; saving a snapshot`,
    );
    this.#revision = compacted;
    this.#lastEvent = undefined;
    this.#requestSnapshot(compacted);
  }

  async #write(): Promise<void> {
    if (this.#waiting.length === 0) return;
    this.#isBehind = true;
    if (this.#turn) {
      await this.#file!.close();
      await this.#openFile();
    }
    const all = this.#waiting;
    const { revision } = all.at(-1)!;
    this.#waiting = [];
    this.#waitingBytes = 0;
    await this.#addAuthors(all);
    await this.#file!.appendFile(Buffer.concat(all.map(archiveRecord)));
    await this.#file!.datasync();
    // Writes to a file that was deleted or moved succeed.
    await access(this.#path).catch((error: unknown) => {
      this.#isFileDeleted = true;
      throw error;
    });
    this.#revision = revision;
    this.#noteLastEvent(all.findLast(({ events }) => events.length > 0));
    this.#isBehind = false;
    this.#tracker.forget(this);
  }

  /** Does without them if the store does not answer: the changes are more important. */
  async #addAuthors(all: readonly ArchivedChanges[]): Promise<void> {
    const { client } = this.#context;
    const changed = all.filter(({ events }) => events.length > 0);
    for (let at = 0; at < changed.length; at += CHANGES_MAX) {
      const some = changed.slice(at, at + CHANGES_MAX);
      const changes = some.map(({ revision, events }) => ({ key: events[0]!.kv!.key, revision }));
      const answer = await client.authors({ changes }, { timeoutMs: AUTHORS_TIMEOUT_MS }).catch((error: unknown) => {
        if (error instanceof RosterError) return undefined;
        throw error;
      });
      if (answer === undefined) return;
      for (const [i, author] of answer.authors.entries()) if (author.time_ms > 0) some[i]!.author = author;
    }
  }

  async #openFile(): Promise<void> {
    this.#turn = false;
    const time_ms = Date.now();
    this.#path = backupPath(this.#folder, 'changes', time_ms, this.#revision);
    this.#file = await open(this.#path, 'w', 0o600);
    if (this.#isFileDeleted) this.#requestSnapshot(0);
    this.#isFileDeleted = false;
    await this.#file.appendFile(archiveRecord({ time_ms, revision: this.#revision, events: [] }));
  }

  /** Reads where the last run has ended. Its last file has no change if the store was idle. */
  async #readPosition(): Promise<void> {
    let position = 0;
    for (const { path, revision } of (await backupFiles(this.#folder, 'changes')).reverse()) {
      let end = revision;
      for await (const changes of readArchiveFile(path)) {
        end = changes.revision;
        this.#noteLastEvent(changes);
      }
      position ||= end;
      if (this.#lastEvent !== undefined || end < position) break;
    }
    // Changes between the two were lost, so the event says nothing about the position.
    if (this.#lastEvent?.kv.mod_revision !== position) this.#lastEvent = undefined;
    this.#revision = position;
  }

  #noteLastEvent(changes: ArchivedChanges | undefined): void {
    const last = changes?.events.at(-1);
    if (last?.kv !== undefined) this.#lastEvent = { type: last.type, kv: last.kv };
  }
}

function bytesOf(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
