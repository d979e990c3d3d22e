/** Small JSON files in the state directory, one for each kind of record and target. No method rejects. */
import { createHash } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readWholeFile } from '../../lib/files/file-operations.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';

const KINDS = ['template', 'typo', 'time', 'rollout'] as const;
/** A `resources` record belongs to a conf.d directory instead of a target. */
type RecordKind = (typeof KINDS)[number] | 'resources';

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

interface SavedRecordOptions {
  /** If undefined, nothing is read or saved. */
  readonly stateDir: string | undefined;
  readonly isReadOnly: boolean;
  readonly log: Logger;
}

export class SavedRecords {
  readonly #options: SavedRecordOptions;
  /** By path: the latest text, or '' for no file. Limited by the number of targets. */
  readonly #texts = new Map<string, string>();
  readonly #unsaved = new Set<string>();
  #writes = Promise.resolve();
  #hasWarned = false;

  constructor(options: SavedRecordOptions) {
    this.#options = options;
  }

  /** A missing or damaged record has no fields. */
  async read(kind: RecordKind, dest: string): Promise<Record<string, unknown>> {
    const path = this.#findPath(kind, dest);
    if (path === undefined) return {};
    // Resources contain commands, which run as this user.
    const readFile = kind === 'resources' ? readOwnFile : readWholeFile;
    const text = this.#texts.get(path) ?? (await readFile(path).then(String, () => ''));
    if (text !== '' && !this.#texts.has(path)) this.#texts.set(path, text);
    return parseObjectOrEmpty(text);
  }

  /** Saves in the background. Undefined removes a record that was read or written earlier. */
  write(kind: RecordKind, dest: string, record: object | undefined): void {
    const path = this.#findPath(kind, dest);
    const text = record === undefined ? '' : JSON.stringify(record);
    if (path === undefined || this.#options.isReadOnly || text === (this.#texts.get(path) ?? '')) return;
    this.#texts.set(path, text);
    this.#unsaved.add(path);
    this.#writes = this.#writes.then(() => this.#save(path));
  }

  remove(dest: string): void {
    for (const kind of KINDS) this.write(kind, dest, undefined);
  }

  /** Retries the failed writes, and resolves once all have ended. */
  flush(): Promise<void> {
    this.#writes = this.#writes.then(async () => {
      for (const path of [...this.#unsaved]) await this.#save(path);
    });
    return this.#writes;
  }

  #findPath(kind: RecordKind, dest: string): string | undefined {
    const { stateDir } = this.#options;
    const name = createHash('sha256').update(dest).digest('hex').slice(0, 32);
    return stateDir && join(stateDir, 'targets', `${name}.${kind}.json`);
  }

  async #save(path: string): Promise<void> {
    if (!this.#unsaved.delete(path)) return;
    const text = this.#texts.get(path) ?? '';
    try {
      await (text === '' ? rm(path, { force: true }) : replaceStateFile(path, text));
      if (this.#texts.get(path) === '') this.#texts.delete(path);
    } catch (error) {
      this.#unsaved.add(path);
      const message = 'cannot save the last working files, so a restart will forget them; check --state-dir';
      this.#options.log[this.#hasWarned ? 'debug' : 'warn']({ error: toErrorMessage(error) }, message);
      this.#hasWarned = true;
    }
  }
}
