/**
 * Copies a standalone proxy's configuration to the state directory, so that the proxy can start while the store is
 * unreachable. The proxy never reads that copy, so a failure to save it holds nothing up.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { SaveStatus } from './common/settings.ts';
import { resolveLookupFile } from './haproxy/lookup-files.ts';

const POLL_MS = 200;
const RETRY_MS = 2_000;

/** Whether the proxy has yet to load the file. */
export type PendingCheck = (dest: string) => Promise<boolean>;

interface Snapshot {
  /** Refers to the tables next to the live file. */
  readonly text: string;
  /** Keyed by file name. */
  readonly tables: ReadonlyMap<string, string>;
}

const resolveTableDir = (config: string): string => dirname(resolveLookupFile(config, '', ''));

export class SavedConfig implements SaveStatus {
  problem: string | undefined;
  onChange: (() => void) | undefined;
  readonly #livePath: string;
  readonly #savedPath: string;
  readonly #idleText: string;
  readonly #isPending: PendingCheck;
  readonly #saver = new ScheduledTask(() => this.#poll(), { unref: true });
  /** The last configuration with routes that the proxy has loaded. */
  #latest: Snapshot | undefined;
  #saved: Snapshot | undefined;
  #toSaved = (text: string): string => text;
  /** Identifies the live file that was read last. */
  #stamp: string | undefined;

  /** `idleText` is the configuration without routes, which is never saved. */
  constructor(livePath: string, stateDir: string, idleText: string, isPending: PendingCheck) {
    this.#livePath = livePath;
    this.#savedPath = join(stateDir, basename(livePath));
    this.#idleText = idleText;
    this.#isPending = isPending;
  }

  /**
   * Writes the live file, and returns whether it has saved routes. `relocate` replaces the paths of an earlier run, and
   * `toSaved` those of this one. The copy is saved again, so that its paths match the record of this run.
   */
  async open(relocate: (text: string) => string, toSaved = this.#toSaved): Promise<boolean> {
    this.#toSaved = toSaved;
    const saved = await readSnapshot(this.#savedPath).catch(() => undefined);
    this.#latest = saved && { ...saved, text: relocate(moveTables(saved.text, this.#savedPath, this.#livePath)) };
    await this.restore();
    this.#saver.runIn(POLL_MS);
    return saved !== undefined;
  }

  /** Writes the live file, if it is missing. */
  async restore(): Promise<void> {
    if (existsSync(this.#livePath)) return;
    await writeSnapshot(this.#livePath, this.#latest ?? { text: this.#idleText, tables: new Map() });
    this.#stamp = await this.#readStamp();
  }

  async close(): Promise<void> {
    await this.#saver.close();
    await this.#poll();
  }

  async #poll(): Promise<void> {
    // The renderer may replace the files meanwhile. The next poll then finds the new ones.
    await this.#capture().catch(() => {});
    const problem = await this.#save().then(
      () => undefined,
      (error: NodeJS.ErrnoException) =>
        `cannot save ${this.#savedPath} (${error.code ?? toErrorMessage(error)}), so a restart during an outage will lose the current routes; check --state-dir`,
    );
    this.#saver.runIn(problem === undefined ? POLL_MS : RETRY_MS);
    if (problem === this.problem) return;
    this.problem = problem;
    this.onChange?.();
  }

  async #capture(): Promise<void> {
    const stamp = await this.#readStamp();
    if (stamp === this.#stamp || (await this.#isPending(this.#livePath))) return;
    const snapshot = await readSnapshot(this.#livePath);
    if (stamp !== (await this.#readStamp())) return;
    this.#stamp = stamp;
    if (snapshot.text !== this.#idleText) this.#latest = snapshot;
  }

  async #readStamp(): Promise<string> {
    const { ino, mtimeNs } = await stat(this.#livePath, { bigint: true });
    return `${ino} ${mtimeNs}`;
  }

  async #save(): Promise<void> {
    const latest = this.#latest;
    if (latest === undefined || latest === this.#saved) return;
    const text = this.#toSaved(moveTables(latest.text, this.#livePath, this.#savedPath));
    await writeSnapshot(this.#savedPath, { ...latest, text });
    const directory = resolveTableDir(this.#savedPath);
    for (const name of await readdir(directory).catch(() => []))
      if (!latest.tables.has(name)) await rm(join(directory, name), { force: true });
    this.#saved = latest;
  }
}

const moveTables = (text: string, from: string, to: string): string =>
  text.replaceAll(resolveTableDir(from), () => resolveTableDir(to));

async function readSnapshot(path: string): Promise<Snapshot> {
  const text = await readFile(path, 'utf8');
  const directory = resolveTableDir(path);
  const tables = new Map<string, string>();
  for (const name of await readdir(directory).catch(() => []))
    if (text.includes(name)) tables.set(name, await readFile(join(directory, name), 'utf8'));
  return { text, tables };
}

/** Tables are named after their content, and come first, so that a failure leaves the previous configuration usable. */
async function writeSnapshot(path: string, { text, tables }: Snapshot): Promise<void> {
  const directory = resolveTableDir(path);
  for (const [name, table] of tables)
    if (!existsSync(join(directory, name))) await replaceStateFile(join(directory, name), table);
  await replaceStateFile(path, text);
}
