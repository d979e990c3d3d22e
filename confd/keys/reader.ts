/**
 * The keys that one synchronous render can read: those in the resource's scopes, relative to its prefix. Records every
 * read, which later determines whether a change affects the resource.
 */

import { bytesToText } from '../../lib/text/byte-text.ts';
import { compileGlob, type Glob } from '../../lib/text/glob.ts';
import { basePath, compareText, sortText } from '../../lib/text/go-path.ts';
import { containsCiphertext } from '../../model/config/encrypted-value.ts';
import type { InferredScopes } from './inferred-scopes.ts';
import { hasStoredKey, type KeyNode, type KeyTree } from './key-tree.ts';
import { inScope } from './scope.ts';

export interface TemplatePair {
  key: string;
  /** Arbitrary bytes, encoded by byte-text.ts. An encrypted value is decrypted when it is accessed, which can throw. */
  readonly value: string;
}

/** A recorded glob. It is matched against keys under `directory`, with `prefix` removed. */
export interface GlobRead {
  readonly prefix: string;
  /** All matching keys are under this path. */
  readonly directory: string;
  readonly glob: Glob;
}

/** Everything that one render read, as full keys. */
export interface RenderReads {
  /** Keys whose presence or value was read. */
  readonly keys: ReadonlySet<string>;
  /** Directories whose children were listed. */
  readonly names: ReadonlySet<string>;
  readonly globs: ReadonlyMap<string, GlobRead>;
}

/** Thrown when a template function finds no value. The message names the key but never includes a value. */
export class ReadError extends Error {
  override name = 'ReadError';
}

/** `node` must have a value. */
const readStoredText = ({ value }: KeyNode): string => (typeof value === 'string' ? value : bytesToText(value!));

/** Decrypts the value of a full key before a template receives it. */
type ValueTransform = (key: string, value: string) => string;

export class TrackingReader {
  readonly #tree: KeyTree;
  readonly #prefix: string;
  readonly #scopes: readonly string[];
  readonly #transform: ValueTransform | undefined;
  readonly #keys = new Set<string>();
  readonly #listedDirectories = new Set<string>();
  readonly #globs = new Map<string, GlobRead>();
  readonly #outOfScopePaths = new Map<string, string>();
  #visitedCount = 0;
  #includesHeld = true;
  #inferred: InferredScopes | undefined;

  /** `prefix` and `scopes` are normalized paths ('' or `/a/b`). Scopes include the prefix. */
  constructor(tree: KeyTree, prefix: string, scopes: readonly string[], transform?: ValueTransform) {
    this.#tree = tree;
    this.#prefix = prefix;
    this.#scopes = scopes;
    this.#transform = transform;
  }

  /** Pass false to hide the keys of held instances from this reader. */
  withHeld(includesHeld: boolean): this {
    this.#includesHeld = includesHeld;
    return this;
  }

  /** Makes reads throw unless `inferred` has loaded their path. */
  withInferred(inferred: InferredScopes | undefined): this {
    this.#inferred = inferred;
    return this;
  }

  /** Number of keys and directories visited by globs, as a measure of their cost. */
  get visitedCount(): number {
    return this.#visitedCount;
  }

  get reads(): RenderReads {
    return { keys: this.#keys, names: this.#listedDirectories, globs: this.#globs };
  }

  /**
   * Paths and globs, as written in the template, that cannot match because no scope covers them. Each maps to the path
   * that a scope would have to cover.
   */
  get outside(): ReadonlyMap<string, string> {
    return this.#outOfScopePaths;
  }

  /** Records a dependency on something that is not in the tree. */
  dependOn(key: string): void {
    this.#keys.add(key);
  }

  exists(key: string): boolean {
    return this.#findValueNode(key) !== undefined;
  }

  /** Returns the value of a key, or undefined if there is none. */
  value(key: string): string | undefined {
    const node = this.#findValueNode(key);
    return node === undefined ? undefined : this.#readText(node);
  }

  /** Returns the key-value pairs whose key (without the prefix) matches a Go glob, sorted by key. */
  glob(pattern: string): TemplatePair[] {
    const glob = compileGlob(pattern);
    if (!pattern.startsWith('/')) {
      this.#outOfScopePaths.set(pattern, `/${pattern}`);
      return [];
    }
    const directory = this.#prefix + glob.directory;
    if (!this.#isTraversable(directory)) this.#outOfScopePaths.set(pattern, glob.directory || '/');
    this.#globs.set(`${this.#prefix}\0${pattern}`, { prefix: this.#prefix, directory, glob });
    const isLiteral = glob.segments?.every((segment) => typeof segment === 'string') ?? false;
    this.#require(isLiteral ? [directory, ...glob.segments!].join('/') : directory, !isLiteral);
    const start = this.#tree.node(directory);
    if (start === undefined) return [];
    const pairs: TemplatePair[] = [];
    const add = (node: KeyNode) => {
      if (this.#isReadable(node.path) && this.#hasValue(node)) pairs.push(this.#toPair(node));
    };
    if (glob.segments === undefined) {
      for (const path of this.#tree.keysUnder(directory)) {
        this.#visitedCount++;
        if (glob.match(this.#stripPrefix(path))) add(this.#tree.node(path)!);
      }
    } else this.#walk(start, glob.segments, 0, add);
    // Segment order matches key order only within one level, because "-" and "." sort before "/".
    if (glob.segments?.length !== 1) pairs.sort((a, b) => compareText(a.key, b.key));
    return pairs;
  }

  /**
   * Returns the sorted names of a path's children. With `self`, also includes the path's last segment if the path is
   * itself a key, as confd does.
   */
  list(path: string, self = true): string[] {
    const fullPath = this.#toFullPath(path);
    const names = this.#listChildren(fullPath).map((node) => node.name);
    this.#keys.add(fullPath);
    if (self && fullPath !== this.#prefix && this.#isReadable(fullPath) && this.#hasValue(this.#tree.node(fullPath))) {
      const own = basePath(fullPath);
      if (!names.includes(own)) names.push(own);
      sortText(names);
    }
    return names;
  }

  /** Returns the sorted names of a path's subdirectories. */
  listDirectories(path: string): string[] {
    return this.#listChildren(this.#toFullPath(path))
      .filter(
        ({ children }) => children !== undefined && (this.#includesHeld || [...children.values()].some(hasStoredKey)),
      )
      .map((node) => node.name);
  }

  #require(path: string, isDirectory: boolean): void {
    if (this.#inferred !== undefined && this.#isReadable(path)) this.#inferred.require({ path, isDirectory });
  }

  #toFullPath(path: string): string {
    const trimmed = path.endsWith('/') ? path.slice(0, -1) : path;
    return this.#prefix + trimmed;
  }

  #stripPrefix(path: string): string {
    return path.slice(this.#prefix.length);
  }

  #isReadable(path: string): boolean {
    return this.#scopes.some((scope) => inScope(scope, path));
  }

  /** Returns whether a path is inside a scope or is an ancestor of one. */
  #isTraversable(path: string): boolean {
    return this.#scopes.some((scope) => inScope(scope, path) || inScope(path, scope));
  }

  #findValueNode(key: string): KeyNode | undefined {
    const fullKey = this.#prefix + key;
    this.#keys.add(fullKey);
    if (key === '') return undefined;
    if (!this.#isReadable(fullKey)) {
      this.#outOfScopePaths.set(key, key);
      return undefined;
    }
    this.#require(fullKey, false);
    const node = this.#tree.node(fullKey);
    return this.#hasValue(node) ? node : undefined;
  }

  #hasValue(node: KeyNode | undefined): boolean {
    return node?.value !== undefined && (this.#includesHeld || !node.isHeld);
  }

  #toPair(node: KeyNode): TemplatePair {
    const [key, text] = [this.#stripPrefix(node.path), readStoredText(node)];
    if (!containsCiphertext(text)) return { key, value: text };
    const read = (): string => this.#readText(node);
    return {
      key,
      get value() {
        return read();
      },
    };
  }

  #readText(node: KeyNode): string {
    const text = readStoredText(node);
    return this.#transform?.(node.path, text) ?? text;
  }

  #listChildren(fullPath: string): readonly KeyNode[] {
    this.#listedDirectories.add(fullPath);
    if (!this.#isTraversable(fullPath)) {
      const path = this.#stripPrefix(fullPath) || '/';
      this.#outOfScopePaths.set(path, path);
    }
    this.#require(fullPath, true);
    const node = this.#tree.node(fullPath);
    if (node === undefined) return [];
    const all = this.#tree.children(node);
    const children = this.#includesHeld ? all : all.filter(hasStoredKey);
    if (this.#isReadable(fullPath)) return children;
    return children.filter((child) => this.#isReadable(child.path) || this.#hasDescendantKeys(child));
  }

  /** Returns whether an ancestor directory of a scope leads to existing keys. Directories that do not are hidden. */
  #hasDescendantKeys(node: KeyNode): boolean {
    return (
      this.#isTraversable(node.path) &&
      this.#scopes.some((scope) => {
        if (!inScope(node.path, scope)) return false;
        this.#listedDirectories.add(scope);
        this.#keys.add(scope);
        return this.#tree.node(scope) !== undefined;
      })
    );
  }

  #walk(node: KeyNode, segments: NonNullable<Glob['segments']>, depth: number, add: (node: KeyNode) => void): void {
    const segment = segments[depth]!;
    const last = depth === segments.length - 1;
    const visit = (child: KeyNode) => {
      this.#visitedCount++;
      if (!last) this.#walk(child, segments, depth + 1, add);
      else if (child.value !== undefined) add(child);
    };
    if (typeof segment === 'string') {
      const child = node.children?.get(segment);
      if (child !== undefined) visit(child);
      return;
    }
    const children = this.#tree.children(node);
    this.#visitedCount += children.length;
    for (const child of children) if (segment(child.name)) visit(child);
  }
}
