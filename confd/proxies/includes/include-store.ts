/**
 * Decides which version of each include file is in use. The versions in use have always passed the proxy's check together,
 * so a broken file cannot hold up the routes. Neither can a directory that cannot be read, or a check that cannot run.
 */
import { lstat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '../../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { RoutedSite, SiteRoute } from '../../templates/sources/routes.ts';
import { type AdmittedIncludes, admitChanges, type IncludeCheck, rejectChanges } from './admission.ts';
import type { HistoryFile } from './history-file.ts';
import {
  type IncludeFiles,
  type Includes,
  type IncludeTexts,
  isSnippetKey,
  NO_INCLUDES,
  readIncludeFiles,
  resolveInclude,
} from './include-files.ts';
import { FIRST_EPOCH, type IncludeHistory, NO_HISTORY, recordFiles, recordRoutes } from './include-history.ts';

/** A rejected file is checked again after this long, because the cause may be another file that it refers to. */
export const RECHECK_MS = 30_000;
/** Some editors remove a file before they write its new version. */
export const REMOVAL_WAIT_MS = 1_000;

export interface IncludeChecks {
  readonly check: IncludeCheck;
  /** Like `check`, for the combinations of `texts` with the options of the served routes. */
  checkUses(texts: IncludeTexts, history: IncludeHistory): Promise<string | undefined>;
  /** Resolves with one sentence for each directive that the proxy accepts, but ignores. */
  listIgnored(texts: IncludeTexts): Promise<string[]>;
}

export interface IncludeStoreDeps {
  /** Undefined if no checks may run. */
  readonly checks: IncludeChecks | undefined;
  readonly file: Pick<HistoryFile, 'load' | 'save'> | undefined;
  /** Set if nobody has named the directory. Until it has been used, it counts as empty if its parent is out of reach. */
  readonly isOptional?: boolean;
  readonly log: Logger;
}

interface Review extends AdmittedIncludes {
  readonly files: IncludeFiles;
  readonly ignored: readonly string[];
  /** Why the checks reached no verdict. */
  readonly failure?: string;
  readonly atMs: number;
}

export class IncludeStore {
  readonly #directory: string;
  readonly #deps: IncludeStoreDeps;
  /** Undefined until one has been loaded, or the directory has been read. */
  #history: IncludeHistory | undefined;
  #review: Review | undefined;
  #includes = NO_INCLUDES;

  constructor(directory: string, deps: IncludeStoreDeps) {
    this.#directory = directory;
    this.#deps = deps;
  }

  get history(): IncludeHistory {
    return this.#history ?? NO_HISTORY;
  }

  /** One sentence for each file that is not in use as it is. */
  get problems(): string[] {
    if (this.#review === undefined) return [];
    const { rejections, files, ignored, failure } = this.#review;
    const rejected = [...rejections].map(
      ([name, reason]) => `${resolveInclude(this.#directory, name)}: ${reason}; ${this.#describeEffect(name)}`,
    );
    const unchecked = failure === undefined ? [] : [`cannot check the files in ${this.#directory}: ${failure}`];
    return [...unchecked, ...rejected, ...files.skipped, ...ignored];
  }

  /**
   * Returns the same object until the result changes. With `isSuspect`, the versions in use are checked again too, because
   * they may refer to files that have changed. Calls must not overlap. Rejects only if there is no history to fall back on.
   */
  async refresh(isSuspect = false): Promise<Includes> {
    this.#history ??= await this.#deps.file?.load();
    const files = await this.#readFiles().catch((error: unknown) => this.#recallFiles(error));
    const review = await this.#reviewFiles(files, isSuspect);
    if (review !== this.#review) this.#adopt(review);
    await this.#deps.file?.save(this.#history!);
    return this.#includes;
  }

  /** Called with the result of each complete render. Never rejects. */
  async noteRoutes(
    sites: readonly RoutedSite[],
    isWithheld: (host: string, route: SiteRoute) => boolean,
  ): Promise<void> {
    if (this.#history === undefined) return;
    const history = recordRoutes(this.#history, sites, isWithheld);
    if (isDeepStrictEqual(history, this.#history)) return;
    this.#history = history;
    await this.#deps.file?.save(history);
  }

  #describeEffect(name: string): string {
    const epoch = this.#history?.blocked.get(name);
    if (epoch === undefined) return 'still using its last good version';
    if (isSnippetKey(name)) return 'its routes answer 503';
    return epoch === FIRST_EPOCH
      ? 'its hosts answer 503'
      : 'existing routes are served without it, and new routes on its hosts answer 503';
  }

  async #readFiles(): Promise<IncludeFiles> {
    const { texts, blocked } = this.history;
    const wasUsed = texts.size + blocked.size > 0;
    if (this.#deps.isOptional && !wasUsed && !(await lstat(this.#directory).catch(() => undefined)))
      return { texts: new Map(), errors: new Map(), skipped: [] };
    const files = await readIncludeFiles(this.#directory, wasUsed, texts);
    const known = [...(this.#review?.files.texts.keys() ?? []), ...this.#includes.blocked];
    if (known.every((name) => files.texts.has(name) || files.errors.has(name))) return files;
    await sleep(REMOVAL_WAIT_MS);
    return readIncludeFiles(this.#directory, wasUsed, texts);
  }

  /** Stands in for a directory that cannot be read. Without a history, any host may have a file that protects it. */
  #recallFiles(error: unknown): IncludeFiles {
    if (this.#history === undefined) throw error;
    const { texts, blocked } = this.#history;
    return {
      texts,
      errors: new Map([...blocked.keys()].map((name) => [name, 'it has no usable version'])),
      skipped: [`${toErrorMessage(error)}; the versions in use stay, and new and edited files have no effect`],
    };
  }

  /** Returns the last review if it still holds. */
  async #reviewFiles(files: IncludeFiles, isSuspect: boolean): Promise<Review> {
    const last = this.#review;
    const { texts } = this.history;
    const isUnsettled = last !== undefined && (last.rejections.size > 0 || last.failure !== undefined);
    const isDue = isUnsettled && performance.now() - last.atMs >= RECHECK_MS;
    const isCurrent = last !== undefined && !isDue && isDeepStrictEqual(files, last.files);
    if (isCurrent && !isSuspect) return last;
    try {
      const isVerified = last !== undefined && last.failure === undefined;
      const usable = isVerified && !isSuspect ? texts : await this.#dropUnusable(texts);
      if (isCurrent && isVerified && usable.size === texts.size) return last;
      const { accepted, rejections } = await admitChanges(usable, files, this.#createCheck(usable));
      const isSame = isVerified && isDeepStrictEqual(accepted, last.accepted);
      const ignored = isSame ? last.ignored : ((await this.#deps.checks?.listIgnored(accepted)) ?? []);
      return { accepted, rejections, files, ignored, atMs: performance.now() };
    } catch (error) {
      // Without a history, every file would be new, and a passing fault would close all of their hosts.
      if (this.#history === undefined)
        throw new Error(`cannot check the files in ${this.#directory}: ${toErrorMessage(error)}`, { cause: error });
      const admission = rejectChanges(texts, files, 'it has not been checked');
      return { ...admission, files, ignored: [], failure: toErrorMessage(error), atMs: performance.now() };
    }
  }

  async #dropUnusable(texts: IncludeTexts): Promise<IncludeTexts> {
    const { checks } = this.#deps;
    if (checks === undefined) return texts;
    return (await admitChanges(new Map(), { texts, errors: new Map() }, checks.check)).accepted;
  }

  /** A combination that fails with the `previous` versions too is no reason to reject an edit. */
  #createCheck(previous: IncludeTexts): IncludeCheck {
    const { checks } = this.#deps;
    const { history } = this;
    if (checks === undefined) return async () => undefined;
    let baseline: Promise<string | undefined> | undefined;
    const checkUses: IncludeCheck = async (texts) => {
      const complaint = await checks.checkUses(texts, history);
      if (complaint === undefined) return undefined;
      baseline ??= checks.checkUses(previous, history);
      return (await baseline) === undefined ? `it would break a route: ${complaint}` : undefined;
    };
    return async (texts) => (await checks.check(texts)) ?? checkUses(texts);
  }

  #adopt(review: Review): void {
    const { accepted, rejections } = review;
    const unusable = [...rejections.keys()].filter((name) => !accepted.has(name));
    const history = recordFiles(this.history, accepted, unusable);
    if (!isDeepStrictEqual(history, this.#history)) this.#history = history;
    this.#review = review;
    const blocked = new Set(unusable);
    if (isDeepStrictEqual([accepted, blocked], [this.#includes.texts, this.#includes.blocked])) return;
    const spares = (name: string, route: string): boolean =>
      (this.#history!.routes.get(route) ?? Number.POSITIVE_INFINITY) < history.blocked.get(name)!;
    this.#includes = { texts: accepted, blocked, spares };
    this.#deps.log.info({ directory: this.#directory, files: accepted.size }, 'include files changed');
  }
}
