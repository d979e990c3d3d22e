/**
 * Writes all changes of the store to files, with the time at which they arrived. Continues where the last run ended, as
 * long as the store has not compacted what came after.
 */
import { type FileHandle, open } from 'node:fs/promises';
import type { WatchItem } from '../../client/index.ts';
import { RosterError } from '../../core/errors.ts';
import { CHANGES_MAX } from '../../core/wire/history.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { sleep } from '../../lib/host/wait.ts';
import { backupFiles, backupPath } from '../../server/storage/snapshot/backup-folder.ts';
import { type ArchivedChanges, archiveRecord, readArchiveFile } from '../../server/storage/snapshot/change-archive.ts';
import type { Context } from '../context.ts';

/** Changes are on disk after at most this time. */
const WRITE_MS = 500;
/** Limit on the changes that wait for the disk; the store keeps the rest. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;
const RETRY_MS = 5_000;
const AUTHORS_TIMEOUT_MS = 1_000;
/** Memory of a change beyond its key and value, about. */
const RECORD_BYTES = 200;

export class ChangeArchiver {
  /** Resolves when the first file has been created, or the command was interrupted. */
  readonly begun: Promise<void>;
  readonly #context: Context;
  readonly #folder: string;
  #begin!: () => void;
  #incomplete = new AbortController();
  /** The last revision that is in the files; 0 if it is not known yet. */
  #revision = 0;
  /** Changes up to this revision were lost. */
  #lost = 0;
  #file: FileHandle | undefined;
  /** Whether the next changes belong to a new file. */
  #turn = false;
  #waiting: ArchivedChanges[] = [];
  #waitingBytes = 0;
  #writing: Promise<void> = Promise.resolve();

  constructor(context: Context, folder: string) {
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

  /** Begins a new file, so that the old one can be deleted together with earlier snapshots. */
  continueAfter(snapshotRevision: number): void {
    this.#turn = true;
    if (snapshotRevision >= this.#lost && this.incomplete.aborted) this.#incomplete = new AbortController();
  }

  /** Runs until the user interrupts. Reports errors and tries again. */
  async run(): Promise<void> {
    const { io } = this.#context;
    let told = '';
    while (!io.signal.aborted) {
      try {
        await this.#follow();
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        if (!(error instanceof RosterError) && code === undefined) throw error;
        if (!io.signal.aborted && message !== told) {
          this.#context.warn(`changes are not archived at the moment: ${message}; trying again`);
          told = message;
        }
        await sleep(RETRY_MS, io.signal);
      }
    }
    this.#begin();
  }

  async #follow(): Promise<void> {
    const { client, io } = this.#context;
    if (this.#revision === 0) this.#revision = await this.#lastRevision();
    await this.#openFile();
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
    const options = { prefix: true, start_revision: this.#revision + 1, progress_notify: true, signal };
    try {
      for await (const item of client.watch('', options)) {
        if (item.kind === 'compacted') {
          await write();
          this.#tellLost(item.compactRevision);
          return;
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

  #add(item: Exclude<WatchItem, { kind: 'compacted' }>): void {
    const { revision } = item;
    const events = item.kind === 'events' ? item.events : [];
    this.#waiting.push({ time_ms: Date.now(), revision, events });
    for (const { kv, prev_kv } of events) this.#waitingBytes += RECORD_BYTES + bytesOf(kv) + bytesOf(prev_kv);
  }

  #tellLost(compacted: number): void {
    this.#context.warn(
      `changes of the revisions ${this.#revision + 1} to ${compacted} were compacted before they could be archived; saving a snapshot`,
    );
    this.#revision = compacted;
    this.#lost = compacted;
    this.#incomplete.abort();
  }

  async #write(): Promise<void> {
    if (this.#waiting.length === 0) return;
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
    this.#revision = revision;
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
    this.#file = await open(backupPath(this.#folder, 'changes', time_ms, this.#revision), 'w', 0o600);
    await this.#file.appendFile(archiveRecord({ time_ms, revision: this.#revision, events: [] }));
  }

  /** The revision at which the last run has ended, or else the current one. */
  async #lastRevision(): Promise<number> {
    const last = (await backupFiles(this.#folder, 'changes')).at(-1);
    if (last !== undefined) {
      let { revision } = last;
      for await (const changes of readArchiveFile(last.path)) ({ revision } = changes);
      return revision;
    }
    const { header } = await this.#context.client.range({ key: '\0', count_only: true }, this.#context.call);
    return header?.revision ?? 0;
  }
}

function bytesOf(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.key.length + kv.value.length;
}
