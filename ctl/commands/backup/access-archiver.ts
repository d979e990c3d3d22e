/** Archives the changes to users, roles and credentials. They cannot be watched, so it polls for them. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import type { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { type AccessState, encodeAccessRecord } from '../../../server/storage/snapshot/access-archive.ts';
import { formatBackupPath, listBackupFiles } from '../../../server/storage/snapshot/backup-directory.ts';
import type { Context } from '../../context/context.ts';

const POLL_INTERVAL_MS = 500;
/** Interval of the records that confirm an unchanged state, so that a restore can say how current the archive is. */
const CONFIRM_INTERVAL_MS = 10_000;
/** Delay before asking again a store that lacks the RPC, such as etcd. */
const UNSUPPORTED_RETRY_MS = 30_000;
const TIMEOUT_MS = 5_000;
/** Without O_CREAT, so that the write fails if the file has been moved or deleted. */
const APPEND_FLAGS = constants.O_WRONLY | constants.O_APPEND;

interface VersionedState extends AccessState {
  readonly version: string;
  readonly revision: number;
}

export class AccessArchiver {
  readonly #context: Context;
  readonly #directory: string;
  readonly #tracker: FreshnessTracker;
  readonly #isSameHistory: () => Promise<boolean>;
  /** The current file and the last state in it. Undefined if the next write starts a new file. */
  #file: { readonly path: string; readonly state: VersionedState } | undefined;
  #shouldRotate = false;

  /** `isSameHistory` reports whether the store still has the history that the directory holds. */
  constructor(context: Context, directory: string, tracker: FreshnessTracker, isSameHistory: () => Promise<boolean>) {
    this.#context = context;
    this.#directory = directory;
    this.#tracker = tracker;
    this.#isSameHistory = isSameHistory;
  }

  /** Must be called after each snapshot, because a restore ignores the files that were started before it. */
  rotate(): void {
    this.#shouldRotate = true;
  }

  /** Runs until interrupted, reporting errors and retrying. */
  async run(): Promise<void> {
    const { signal } = this.#context.io;
    while (!signal.aborted) {
      let delayMs = POLL_INTERVAL_MS;
      try {
        await this.#archive();
        this.#tracker.forget(this);
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof RosterError) && (error as NodeJS.ErrnoException).code === undefined) throw error;
        if (error instanceof RosterError && error.status === GrpcStatus.UNIMPLEMENTED) {
          this.#tracker.forget(this);
          delayMs = UNSUPPORTED_RETRY_MS;
        } else this.#tracker.fail(this, error);
      }
      await sleep(delayMs, signal);
    }
  }

  async #archive(): Promise<void> {
    if (this.#shouldRotate) this.#file = undefined;
    this.#shouldRotate = false;
    const file = this.#file;
    if (file === undefined) return this.#startFile();
    const state = await this.#read(file.state);
    const isUnchanged = state.version === file.state.version;
    if (isUnchanged && state.timeMs - file.state.timeMs < CONFIRM_INTERVAL_MS) return;
    // A rebuilt store has no users. Recording that would disable authentication in the backups of the lost store.
    if (!isUnchanged && !(await this.#isSameHistory())) return;
    // A failed write may leave a partial record, which would hide all later ones.
    this.#file = undefined;
    try {
      await writeRecord(file.path, APPEND_FLAGS, encodeAccessRecord(file.state.rows, state));
      this.#file = { path: file.path, state };
    } catch (error) {
      // The file was pruned after a snapshot, or moved aside after a reset.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }

  async #startFile(): Promise<void> {
    // A snapshot's time is rounded up, so it can be in the future.
    const snapshotMs = (await listBackupFiles(this.#directory, 'snapshot')).at(-1)?.timeMs ?? 0;
    const startMs = Math.max(Date.now(), snapshotMs);
    const state = await this.#read(undefined);
    if (!(await this.#isSameHistory())) return;
    const path = formatBackupPath(this.#directory, 'access', startMs, state.revision);
    await writeRecord(path, 'w', encodeAccessRecord(new Map(), state));
    this.#file = { path, state };
  }

  /** Returns the first page's version, so that a change between two pages causes another read. */
  async #read(known: VersionedState | undefined): Promise<VersionedState> {
    const { client, io } = this.#context;
    const call = { signal: io.signal, timeoutMs: TIMEOUT_MS };
    let page = await client.call(rpcs.accessExport, { known_version: known?.version ?? '' }, call);
    const { version } = page;
    if (version === known?.version) return { ...known, timeMs: Date.now() };
    const rows = new Map<ByteString, Uint8Array>();
    for (;;) {
      for (const { name, value } of page.rows) rows.set(name, Buffer.from(value));
      if (page.next === '') return { rows, version, revision: page.header?.revision ?? 0, timeMs: Date.now() };
      page = await client.call(rpcs.accessExport, { cursor: page.next }, call);
    }
  }
}

async function writeRecord(path: string, flags: string | number, record: Uint8Array): Promise<void> {
  const file = await open(path, flags, 0o600);
  try {
    await file.appendFile(record);
    await file.datasync();
  } finally {
    await file.close();
  }
}
