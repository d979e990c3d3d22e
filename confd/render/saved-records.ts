/** Small JSON files in the state directory, one for each kind of record and target. No method rejects. */
import { hash } from 'node:crypto';
import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ignoreMissing, readWholeFile } from '../../lib/files/file-operations.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';

const KINDS = ['template', 'typo', 'time', 'rollout'] as const;
/** A `resources` record belongs to a conf.d directory instead of a target. */
type RecordKind = (typeof KINDS)[number] | 'resources';
type RecordId = `${RecordKind} ${string}`;

/** Rejects if another user could have written the file. */
async function readOwnFile(path: string): Promise<Buffer> {
  const file = await open(path);
  try {
    const { uid, mode } = await file.stat();
    if (uid !== process.geteuid?.() || (mode & 0o022) !== 0) throw new Error(`${path} is writable by another user`);
    return await file.readFile();
  } finally {
    await file.close();
  }
}

const formatFileName = (kind: RecordKind, dest: string): string => `${hash('sha256', dest).slice(0, 32)}.${kind}.json`;

/** Resolves with undefined if the names are unknown. */
async function listNames(directory: string): Promise<ReadonlySet<string> | undefined> {
  try {
    return new Set(await readdir(directory).catch(ignoreMissing));
  } catch {
    return undefined;
  }
}

interface SavedRecordOptions {
  /** If undefined, nothing is read or saved. */
  readonly stateDir: string | undefined;
  readonly isReadOnly: boolean;
  readonly log: Logger;
}

export class SavedRecords {
  readonly #options: SavedRecordOptions;
  /** Undefined if nothing is read or saved. */
  readonly #directory: string | undefined;
  /** The latest text, or '' for no file. Limited by the number of targets. */
  readonly #texts = new Map<RecordId, string>();
  /** The path of each record that has yet to be written. */
  readonly #unsaved = new Map<RecordId, string>();
  /** The files of earlier runs. One listing is much cheaper than a failed read for each missing record. */
  #earlierNames: Promise<ReadonlySet<string> | undefined> | undefined;
  #writes = Promise.resolve();
  #hasWarned = false;

  constructor(options: SavedRecordOptions) {
    this.#options = options;
    this.#directory = options.stateDir ? join(options.stateDir, 'targets') : undefined;
  }

  /** A missing or damaged record has no fields. */
  async read(kind: RecordKind, dest: string): Promise<Record<string, unknown>> {
    const id: RecordId = `${kind} ${dest}`;
    const text = this.#texts.get(id) ?? (await this.#readFile(kind, dest));
    if (text === '') return {};
    if (!this.#texts.has(id)) this.#texts.set(id, text);
    return parseObjectOrEmpty(text);
  }

  /** Saves in the background. Undefined removes a record that was read or written earlier. */
  write(kind: RecordKind, dest: string, record: object | undefined): void {
    const id: RecordId = `${kind} ${dest}`;
    const text = record === undefined ? '' : JSON.stringify(record);
    if (this.#directory === undefined || this.#options.isReadOnly || text === (this.#texts.get(id) ?? '')) return;
    this.#texts.set(id, text);
    this.#unsaved.set(id, join(this.#directory, formatFileName(kind, dest)));
    this.#writes = this.#writes.then(() => this.#save(id));
  }

  remove(dest: string): void {
    for (const kind of KINDS) this.write(kind, dest, undefined);
  }

  /** Retries the failed writes, and resolves once all have ended. */
  flush(): Promise<void> {
    this.#writes = this.#writes.then(async () => {
      for (const id of [...this.#unsaved.keys()]) await this.#save(id);
    });
    return this.#writes;
  }

  async #readFile(kind: RecordKind, dest: string): Promise<string> {
    if (this.#directory === undefined) return '';
    this.#earlierNames ??= listNames(this.#directory);
    const name = formatFileName(kind, dest);
    if ((await this.#earlierNames)?.has(name) === false) return '';
    // Resources contain commands, which run as this user.
    const readFile = kind === 'resources' ? readOwnFile : readWholeFile;
    return readFile(join(this.#directory, name)).then(String, () => '');
  }

  async #save(id: RecordId): Promise<void> {
    const path = this.#unsaved.get(id);
    if (path === undefined) return;
    this.#unsaved.delete(id);
    const text = this.#texts.get(id) ?? '';
    try {
      await (text === '' ? rm(path, { force: true }) : replaceStateFile(path, text));
      if (this.#texts.get(id) === '') this.#texts.delete(id);
    } catch (error) {
      this.#unsaved.set(id, path);
      const message = 'cannot save the last working files, so a restart will forget them; check --state-dir';
      this.#options.log[this.#hasWarned ? 'debug' : 'warn']({ error: toErrorMessage(error) }, message);
      this.#hasWarned = true;
    }
  }
}
