/**
 * Infers the keys that a template needs from what it reads. A render stops at the first path that is not loaded,
 * because any later path could be computed from the missing value. The path is then loaded, and the render repeated.
 */
import type { KeyRequest } from './key-source.ts';
import { isCleanKey } from './key-tree.ts';

/** Limit on the keys and directories that one render reads. Paths under a directory that it has listed are free. */
export const INFERRED_PATHS_MAX = 1_000;

/** Keys, and directories with a trailing slash. */
type Paths = ReadonlySet<string>;

const formatPath = ({ path, isDirectory }: KeyRequest): string => (isDirectory ? `${path}/` : path);

function isCovered(entry: string, paths: Paths): boolean {
  for (let at = entry.indexOf('/'); at !== -1; at = entry.indexOf('/', at + 1)) {
    if (paths.has(entry.slice(0, at + 1))) return true;
  }
  return paths.has(entry);
}

export class InferredScopes {
  /** The paths that the key source must load. */
  #requested = new Set<string>();
  #readByLastRender = new Set<string>();
  #readByLastSuccess: Paths = new Set();
  readonly #refusals = new Map<string, Error>();
  #missing: KeyRequest | undefined;

  get directories(): string[] {
    return [...this.#requested].filter((entry) => entry.endsWith('/')).map((entry) => entry.slice(0, -1));
  }

  get singleKeys(): string[] {
    return [...this.#requested].filter((entry) => !entry.endsWith('/'));
  }

  /** The path at which the last render stopped. */
  get missing(): KeyRequest | undefined {
    return this.#missing;
  }

  beginRender(): void {
    this.#readByLastRender = new Set();
    this.#missing = undefined;
  }

  /** Called before each read. Throws unless the tree has the answer. */
  require(request: KeyRequest): void {
    const entry = formatPath(request);
    // The tree never contains a key that is not normalized.
    if ((entry !== '/' && !isCleanKey(request.path)) || isCovered(entry, this.#readByLastRender)) return;
    if (this.#readByLastRender.size === INFERRED_PATHS_MAX) {
      throw new Error(
        `the template reads more than ${INFERRED_PATHS_MAX} separate keys and directories; list their parent ` +
          'directory first, or use a resource file with "keys"',
      );
    }
    const refusal = this.#refusals.get(entry);
    if (refusal !== undefined) throw refusal;
    if (!isCovered(entry, this.#requested)) {
      this.#missing ??= request;
      throw new Error(`${entry} is not loaded yet`);
    }
    this.#readByLastRender.add(entry);
  }

  recordSuccess(): void {
    this.#readByLastSuccess = this.#readByLastRender;
  }

  add(request: KeyRequest): void {
    this.#requested.add(formatPath(request));
  }

  /** Makes reads of the path fail until {@link settle} is called. */
  refuse(request: KeyRequest, error: Error): void {
    this.#refusals.set(formatPath(request), error);
  }

  /**
   * Drops the paths that are no longer read, and returns whether anything changed. A failed render may have stopped
   * early, so the paths of the last successful one are kept, along with their held instances.
   */
  settle(): boolean {
    const previous = this.#requested;
    this.#requested = new Set([...this.#readByLastSuccess, ...this.#readByLastRender]);
    this.#refusals.clear();
    return previous.size !== this.#requested.size || [...previous].some((entry) => !this.#requested.has(entry));
  }
}
