/**
 * Decides which version of each include file is in use. The versions in use have always passed the proxy's check together,
 * so a broken file cannot hold up the routes.
 */
import { lstat, readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '../../../lib/async/wait.ts';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { isRecordOf, isString, parseObjectOrEmpty } from '../../../model/json.ts';
import {
  ALL_HOSTS,
  GLOBAL,
  type IncludeFiles,
  type Includes,
  type IncludeTexts,
  isSnippetKey,
  NO_INCLUDES,
  readIncludeFiles,
  resolveInclude,
} from './include-files.ts';

/** A rejected file is checked again after this long, because the cause may be another file that it refers to. */
export const RECHECK_MS = 30_000;
/** Some editors remove a file before they write its new version. */
export const REMOVAL_WAIT_MS = 1_000;

export interface IncludeStoreDeps {
  /** Resolves with the proxy's complaint, if it has one. Rejects if the check reaches no verdict. */
  check(texts: IncludeTexts): Promise<string | undefined>;
  /** Keeps the versions in use across restarts. */
  readonly statePath: string | undefined;
  /** Set if nobody has named the directory. Until it has been used, it counts as empty if its parent is out of reach. */
  readonly isOptional?: boolean;
  readonly log: Logger;
}

export class IncludeStore {
  readonly #directory: string;
  readonly #deps: IncludeStoreDeps;
  #accepted: IncludeTexts | undefined;
  #files: IncludeFiles | undefined;
  /** Why each include differs from its file. */
  #rejections: ReadonlyMap<string, string> = new Map();
  #checkedMs = 0;
  #includes = NO_INCLUDES;

  constructor(directory: string, deps: IncludeStoreDeps) {
    this.#directory = directory;
    this.#deps = deps;
  }

  /** One sentence for each file that is not in use as it is. */
  get problems(): string[] {
    const rejected = [...this.#rejections].map(([name, reason]) => {
      const affected = isSnippetKey(name) ? 'routes' : 'hosts';
      const effect = this.#includes.blocked.has(name)
        ? `its ${affected} answer 503`
        : 'still using its last good version';
      return `${resolveInclude(this.#directory, name)}: ${reason}; ${effect}`;
    });
    return [...rejected, ...(this.#files?.skipped ?? [])];
  }

  /**
   * Returns the same object until the result changes. With `isSuspect`, the versions in use are checked again too, because
   * they may refer to files that have changed. Calls must not overlap. Rejects if the result is unknown.
   */
  async refresh(isSuspect = false): Promise<Includes> {
    this.#accepted ??= await this.#loadState();
    const files = await this.#readFiles(this.#accepted.size + this.#includes.blocked.size > 0);
    const isVerified = this.#files !== undefined && !isSuspect;
    const usable = isVerified ? this.#accepted : await this.#dropUnusable(this.#accepted);
    const isDue = this.#rejections.size > 0 && performance.now() - this.#checkedMs >= RECHECK_MS;
    if (!isDue && usable.size === this.#accepted.size && isDeepStrictEqual(files, this.#files)) return this.#includes;
    const { accepted, rejections } = await this.#admit(usable, files);
    if (!isDeepStrictEqual(accepted, this.#accepted)) await this.#saveState(accepted);
    const includes = {
      texts: accepted,
      blocked: new Set([...rejections.keys()].filter((name) => !accepted.has(name))),
    };
    if (!isDeepStrictEqual(includes, this.#includes)) {
      this.#includes = includes;
      this.#deps.log.info({ directory: this.#directory, files: accepted.size }, 'include files changed');
    }
    [this.#accepted, this.#files, this.#rejections, this.#checkedMs] = [accepted, files, rejections, performance.now()];
    return this.#includes;
  }

  async #readFiles(wasUsed: boolean): Promise<IncludeFiles> {
    if (this.#deps.isOptional && !wasUsed && !(await lstat(this.#directory).catch(() => undefined)))
      return { texts: new Map(), errors: new Map(), skipped: [] };
    const files = await readIncludeFiles(this.#directory, wasUsed);
    const known = [...(this.#files?.texts.keys() ?? []), ...this.#includes.blocked];
    if (known.every((name) => files.texts.has(name) || files.errors.has(name))) return files;
    await sleep(REMOVAL_WAIT_MS);
    return readIncludeFiles(this.#directory, wasUsed);
  }

  async #dropUnusable(texts: IncludeTexts): Promise<IncludeTexts> {
    return (await this.#admit(new Map(), { texts, errors: new Map(), skipped: [] })).accepted;
  }

  /** Tries all changes at once, because they may depend on each other, and then ever smaller parts. */
  async #admit(
    previous: IncludeTexts,
    { texts, errors }: IncludeFiles,
  ): Promise<{ accepted: IncludeTexts; rejections: Map<string, string> }> {
    const rejections = new Map(errors);
    let accepted = previous;
    const attempt = async (names: readonly string[]): Promise<void> => {
      if (names.length === 0) return;
      const kept = [...accepted].filter(([name]) => !names.includes(name));
      const candidate = new Map([...kept, ...[...texts].filter(([name]) => names.includes(name))]);
      const complaint = candidate.size === 0 ? undefined : await this.#deps.check(candidate);
      const [name] = names as [string];
      if (complaint === undefined) accepted = candidate;
      else if (names.length === 1)
        rejections.set(name, texts.has(name) ? complaint : `cannot be removed: ${complaint}`);
      else for (const half of [names.slice(0, names.length >> 1), names.slice(names.length >> 1)]) await attempt(half);
    };
    const changed = [...new Set([GLOBAL, ALL_HOSTS, ...previous.keys(), ...texts.keys()])].filter(
      (name) => !errors.has(name) && texts.get(name) !== previous.get(name),
    );
    await attempt(changed);
    // If the check fails without the rejected changes too, it says nothing about them.
    const complaint = rejections.size > errors.size ? await this.#deps.check(accepted) : undefined;
    if (complaint !== undefined) throw new Error(`cannot check the files in ${this.#directory}: ${complaint}`);
    return { accepted, rejections };
  }

  async #loadState(): Promise<IncludeTexts> {
    const { statePath } = this.#deps;
    const { includes } = parseObjectOrEmpty(statePath ? await readFile(statePath, 'utf8').catch(() => '') : '');
    return new Map(isRecordOf(includes, isString) ? Object.entries(includes as Record<string, string>) : []);
  }

  async #saveState(accepted: IncludeTexts): Promise<void> {
    const { statePath, log } = this.#deps;
    if (statePath === undefined) return;
    const text = `${JSON.stringify({ format: 1, includes: Object.fromEntries(accepted) })}\n`;
    await replaceStateFile(statePath, text).catch((error: unknown) => {
      const message =
        'cannot save the include files, so a restart will forget their last good versions; check --state-dir';
      log.warn({ reason: toErrorMessage(error) }, message);
    });
  }
}
