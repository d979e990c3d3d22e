/**
 * Saves a replica in the state directory, one file per record. The files are not encrypted, because the proxy needs the same
 * keys in plain text, and so that they survive the loss of the key file.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import type { GroupRecord } from '../../../model/certificates/records.ts';
import { isObject, isString, parseObjectOrEmpty } from '../../../model/json.ts';
import { digest } from './digest.ts';
import { isReplicated } from './replica.ts';

const FORMAT = 1;
const RETRY_MS = 5_000;

export class ReplicaFiles {
  readonly #directory: string;
  readonly #saver = new ScheduledTask(() => this.#flush(), { unref: true });
  readonly #unsaved = new Map<RecordPath, GroupRecord | undefined>();
  #problem: string | undefined;

  constructor(stateDir: string, group: string) {
    this.#directory = join(stateDir, 'certificate-groups', group);
  }

  /** Whether an earlier run has saved anything. */
  get exists(): boolean {
    return existsSync(this.#directory);
  }

  get problem(): string | undefined {
    return this.#problem;
  }

  /** Never rejects. The store replaces a damaged file. */
  async load(): Promise<GroupRecord[]> {
    const records: GroupRecord[] = [];
    for (const name of await readdir(this.#directory).catch(() => [])) {
      const text = name.endsWith('.json') ? await readFile(join(this.#directory, name), 'utf8').catch(() => '') : '';
      const { format, path, content } = parseObjectOrEmpty(text);
      if (format === FORMAT && isString(path) && isReplicated(path) && isObject(content))
        records.push({ path, content } as unknown as GroupRecord);
    }
    return records;
  }

  save(path: RecordPath, record: GroupRecord | undefined): void {
    this.#unsaved.set(path, record);
    this.#saver.runIn(0);
  }

  async close(): Promise<void> {
    await this.#saver.close();
    await this.#flush();
  }

  async #flush(): Promise<void> {
    try {
      for (const [path, record] of [...this.#unsaved]) {
        const file = join(this.#directory, `${digest(path)}.json`);
        if (record === undefined) await rm(file, { force: true });
        else await replaceStateFile(file, `${JSON.stringify({ format: FORMAT, ...record })}\n`);
        if (this.#unsaved.get(path) === record) this.#unsaved.delete(path);
      }
      this.#problem = undefined;
    } catch (error) {
      const { code = toErrorMessage(error) } = error as NodeJS.ErrnoException;
      this.#problem = `cannot save the stored certificates in ${this.#directory} (${code}), so a restart during an outage will lose them; check --state-dir`;
      this.#saver.runIn(RETRY_MS);
    }
  }
}
