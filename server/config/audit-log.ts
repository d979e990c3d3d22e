/**
 * Writes the --audit-log file in the background, one JSON object per line. The store never blocks on it. If the file
 * cannot be written, lines are buffered up to a limit; any further lines are dropped, and the number dropped is logged.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { redactSecrets } from '../../client/credentials/token-secret.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Logger } from './log.ts';

/** Maximum size of buffered lines, in characters. */
export const BUFFERED_CHARS_MAX = 8 * 1024 * 1024;
const FILE_MODE = 0o600;
/** Retry interval while the file cannot be written. */
const RETRY_MS = 1000;
/** Timeout for flushing the remaining lines on shutdown. */
const CLOSE_TIMEOUT_MS = 2000;
const LINE_FEED = 0x0a;

export interface AuditSink {
  add(entry: object): void;
  /** Whether writes are currently failing. */
  readonly isFailing?: boolean;
}

export class AuditLog implements AuditSink {
  readonly #path: string;
  readonly #log: Pick<Logger, 'warn'>;
  #file: FileHandle;
  #bufferedLines: string[] = [];
  #bufferedChars = 0;
  /** Number of lines dropped because the buffer was full. */
  #droppedLineCount = 0;
  /** The batch taken from `#bufferedLines`. Bytes before `#offset` have already been written. */
  #batch: Buffer = Buffer.alloc(0);
  #offset = 0;
  /** Length of the batch, in characters. */
  #batchLength = 0;
  #reopening = false;
  #failing = false;
  #closing = false;
  #pendingWrite: Promise<void> | undefined;

  private constructor(path: string, file: FileHandle, log: Pick<Logger, 'warn'>) {
    this.#path = path;
    this.#file = file;
    this.#log = log;
  }

  /** Rejects with a UsageError if the file cannot be opened. */
  static async open(path: string, log: Pick<Logger, 'warn'>): Promise<AuditLog> {
    const file = await open(path, 'a', FILE_MODE).catch((error: Error) => {
      throw new UsageError(`--audit-log: ${error.message}`);
    });
    return new AuditLog(path, file, log);
  }

  get isFailing(): boolean {
    return this.#failing;
  }

  add(entry: object): void {
    const line = `${redactSecrets(JSON.stringify({ ts: new Date().toISOString(), ...entry }))}\n`;
    if (this.#bufferedChars + line.length > BUFFERED_CHARS_MAX || this.#closing) {
      this.#droppedLineCount++;
      return;
    }
    if (this.#droppedLineCount > 0) this.#reportDroppedLines();
    this.#enqueue(line);
    this.#write();
  }

  /** Reopens the file by name after the current file has been renamed (logrotate). */
  reopen(): void {
    this.#reopening = true;
    this.#write();
  }

  /** Flushes buffered lines, subject to a timeout. */
  async close(): Promise<void> {
    if (this.#droppedLineCount > 0) this.#reportDroppedLines();
    this.#write();
    this.#closing = true;
    await Promise.race([this.#pendingWrite, pause(CLOSE_TIMEOUT_MS)]);
    await this.#file.close();
  }

  #reportDroppedLines(): void {
    this.#enqueue(`${JSON.stringify({ ts: new Date().toISOString(), lost: this.#droppedLineCount })}\n`);
    this.#droppedLineCount = 0;
  }

  #enqueue(line: string): void {
    this.#bufferedLines.push(line);
    this.#bufferedChars += line.length;
  }

  #write(): void {
    this.#pendingWrite ??= this.#writeAll().finally(() => {
      this.#pendingWrite = undefined;
    });
  }

  async #writeAll(): Promise<void> {
    while (this.#reopening || this.#offset < this.#batch.length || this.#bufferedLines.length > 0) {
      try {
        if (this.#reopening) await this.#reopenFile();
        await this.#writeBatch();
        this.#failing = false;
      } catch (error) {
        if (!this.#failing) this.#log.warn({ error, path: this.#path }, 'cannot write the audit log; retrying');
        this.#failing = true;
        if (this.#closing) return;
        await pause(RETRY_MS, undefined, { ref: false });
      }
    }
  }

  async #reopenFile(): Promise<void> {
    const file = await open(this.#path, 'a', FILE_MODE);
    const old = this.#file;
    this.#file = file;
    this.#reopening = false;
    // A line that was only partly written to the old file is rewritten in full to the new file.
    this.#offset = this.#offset === 0 ? 0 : this.#batch.lastIndexOf(LINE_FEED, this.#offset - 1) + 1;
    await old.close();
  }

  async #writeBatch(): Promise<void> {
    if (this.#offset === this.#batch.length) {
      this.#batch = Buffer.from(this.#bufferedLines.join(''));
      this.#offset = 0;
      this.#bufferedLines = [];
      this.#batchLength = this.#bufferedChars;
    }
    while (this.#offset < this.#batch.length) {
      const { bytesWritten } = await this.#file.write(this.#batch, this.#offset);
      this.#offset += bytesWritten;
    }
    this.#bufferedChars -= this.#batchLength;
    this.#batchLength = 0;
  }
}
