/**
 * Caches compiled templates and their included files by path and language. A file is re-read when its mtime, size or
 * inode changes, and recompiled when its content changes.
 */
import { join, resolve } from 'node:path';
import { readWholeFile, statFile } from '../../lib/files/file-operations.ts';
import { waitUntilSettled } from '../../lib/files/settled.ts';
import { bytesToText } from '../../lib/text/byte-text.ts';
import { type EngineSetting, getDelimiters } from './engine-choice.ts';
import { findIncludedFiles } from './go/include.ts';
import { findPartialNames, TemplateError } from './handlebars.ts';
import { appearsToListInstances, listsInstances } from './service-calls.ts';
import { type CompiledTemplate, compileTemplate } from './template-engine.ts';
import { TemplateSources } from './template-sources.ts';

/** Maximum number of partials and included files per template, including nested files. */
export const PARTIALS_MAX = 100;
const BYTE_ORDER_MARK = Buffer.from('\ufeff');
const MISSING_FILE_STAMP = 'missing';

const toEntryId = (path: string, engine: EngineSetting | undefined): string => `${JSON.stringify(engine)}:${path}`;

interface CachedTemplate {
  path: string;
  /** Set for a built-in template. */
  text: string | undefined;
  /** The mtime, size and inode of every file that was read or probed. */
  stamps: ReadonlyMap<string, string>;
  contents: TemplateSources;
  template: CompiledTemplate;
}

/** Some editors add a byte order mark, which nginx and other programs would reject in the output. */
async function readTemplateFile(path: string): Promise<Buffer> {
  const content = await readWholeFile(path);
  return content.subarray(0, BYTE_ORDER_MARK.length).equals(BYTE_ORDER_MARK)
    ? content.subarray(BYTE_ORDER_MARK.length)
    : content;
}

async function readStamp(path: string): Promise<string> {
  const found = await statFile(path).catch(() => undefined);
  return found === undefined ? MISSING_FILE_STAMP : `${found.mtimeMs}:${found.size}:${found.ino}`;
}

function compileSources(sources: TemplateSources, isBuiltIn: boolean): CompiledTemplate {
  const { path, engine, main, partials, includedFiles } = sources;
  const texts = Object.fromEntries([...partials].map(([name, content]) => [name, bytesToText(content)] as const));
  const template = compileTemplate(path, main, engine, texts, includedFiles);
  return isBuiltIn ? template : { ...template, sources };
}

export class TemplateCache {
  readonly #directory: string;
  readonly #entries = new Map<string, CachedTemplate>();
  /** Files read or probed by the last failed load, keyed by template path. */
  readonly #failedLoadStamps = new Map<string, ReadonlyMap<string, string>>();
  /** The latest version of each template by path, or its sources if it did not compile. */
  readonly #latestVersions = new Map<string, CompiledTemplate | TemplateSources>();

  /** `directory` contains the partials. */
  constructor(directory: string) {
    this.#directory = resolve(directory);
  }

  /**
   * Rejects if the file cannot be read or is not a valid template. If `engine` is undefined, it is detected from the
   * file's name or content. If `text` is set, it takes the place of the file.
   */
  async load(path: string, engine?: EngineSetting, text?: string): Promise<CompiledTemplate> {
    const id = toEntryId(path, engine);
    if (this.#entries.get(id)?.text !== text) this.#entries.delete(id);
    const cached = this.#entries.get(id);
    if (cached !== undefined && text !== undefined) return cached.template;
    if (cached !== undefined && (await this.#isCurrent(cached))) return cached.template;
    // A running renderer may see a file that is still being written.
    if (cached !== undefined) await waitUntilSettled(path);
    const stamps = new Map([[path, await readStamp(path)]]);
    this.#failedLoadStamps.set(path, stamps);
    const contents = new TemplateSources(
      path,
      text === undefined ? engine : 'go',
      text === undefined ? await readTemplateFile(path) : Buffer.from(text),
    );
    await this.#readDependencies(path, contents, stamps, engine);
    const emptied = cached && contents.findEmptiedFile(cached.contents);
    if (emptied !== undefined) {
      const file = emptied === '' ? path : join(this.#directory, emptied);
      throw new TemplateError(`${file}: the file is now empty; if this is intentional, add a blank line to it`);
    }
    this.#latestVersions.set(path, contents);
    // A concurrent load may have compiled the same version, and a second object would count as another edit.
    const latest = this.#entries.get(id);
    const template = latest?.contents.equals(contents) ? latest.template : compileSources(contents, text !== undefined);
    this.#entries.set(id, { path, text, stamps, contents, template });
    this.#latestVersions.set(path, template);
    this.#failedLoadStamps.delete(path);
    return template;
  }

  /**
   * Compiles a version from an earlier run, with which the first {@link load} then compares the file. Returns undefined
   * if that version is no longer valid.
   */
  restore(contents: TemplateSources): CompiledTemplate | undefined {
    const { path, engine } = contents;
    const id = toEntryId(path, engine);
    const cached = this.#entries.get(id);
    if (cached?.contents.equals(contents)) return cached.template;
    try {
      const template = compileSources(contents, false);
      if (cached === undefined)
        this.#entries.set(id, { path, text: undefined, stamps: new Map([[path, '']]), contents, template });
      return template;
    } catch {
      return undefined;
    }
  }

  /** Returns the result of the last successful {@link load}. */
  find(path: string, engine?: EngineSetting): CompiledTemplate | undefined {
    return this.#entries.get(toEntryId(path, engine))?.template;
  }

  /** Returns the sources of a loaded template and all of its dependencies. */
  listSources(path: string): string[] {
    return [...this.#entries.values()].find((entry) => entry.path === path)?.contents.listTexts() ?? [];
  }

  /** Whether the latest version lists instances. */
  mayCallService(path: string, engine?: EngineSetting): boolean {
    const latest = this.#latestVersions.get(path);
    return latest instanceof TemplateSources
      ? latest.listTexts().some((text) => appearsToListInstances(text, getDelimiters(engine)))
      : listsInstances(latest);
  }

  /** Evicts every template that is not in `paths`. */
  retain(paths: ReadonlySet<string>): void {
    for (const [id, { path }] of this.#entries) if (!paths.has(path)) this.#entries.delete(id);
    for (const path of this.#failedLoadStamps.keys()) if (!paths.has(path)) this.#failedLoadStamps.delete(path);
    for (const path of this.#latestVersions.keys()) if (!paths.has(path)) this.#latestVersions.delete(path);
  }

  /** Invalidates a changed file, even if its mtime is unchanged. Returns the paths of all affected templates. */
  invalidate(path: string): Set<string> {
    const affected = new Set([path]);
    for (const cached of this.#entries.values()) {
      if (!cached.stamps.has(path)) continue;
      cached.stamps = new Map([[path, '']]);
      affected.add(cached.path);
    }
    for (const [template, stamps] of this.#failedLoadStamps) if (stamps.has(path)) affected.add(template);
    return affected;
  }

  async #isCurrent({ stamps }: CachedTemplate): Promise<boolean> {
    for (const [path, stamp] of stamps) if ((await readStamp(path)) !== stamp) return false;
    return true;
  }

  /** Recursively reads a template's partials and included files. */
  async #readDependencies(
    path: string,
    { main, partials, includedFiles }: TemplateSources,
    stamps: Map<string, string>,
    engine: EngineSetting | undefined,
  ): Promise<void> {
    const queue = [main];
    const addFile = (files: Map<string, Buffer>, name: string, content: Buffer): void => {
      if (partials.size + includedFiles.size === PARTIALS_MAX) {
        throw new TemplateError(`${path}: too many partials; the limit is ${PARTIALS_MAX}`);
      }
      files.set(name, content);
      queue.push(content);
    };
    for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
      const text = bytesToText(next);
      for (const name of (engine ?? 'handlebars') === 'handlebars' && /\{\{~?#?>/.test(text)
        ? findPartialNames(text)
        : []) {
        if (!partials.has(name)) addFile(partials, name, await this.#readPartial(path, name, stamps));
      }
      for (const name of engine === 'handlebars' ? [] : findIncludedFiles(text, getDelimiters(engine))) {
        const content = includedFiles.has(name) ? undefined : await this.#readFile(name, [''], stamps);
        if (content !== undefined) addFile(includedFiles, name, content);
      }
    }
  }

  async #readPartial(path: string, name: string, stamps: Map<string, string>): Promise<Buffer> {
    const file = join(this.#directory, name);
    if (!file.startsWith(join(this.#directory, '/'))) {
      throw new TemplateError(`${path}: partial ${name} is outside ${this.#directory}`);
    }
    const content = await this.#readFile(name, ['', '.hbs'], stamps);
    if (content !== undefined) return content;
    throw new TemplateError(`${path}: partial ${name} not found: neither ${file} nor ${file}.hbs exists`);
  }

  /** Returns the content of the first matching file in the template directory, or undefined. */
  async #readFile(
    name: string,
    extensions: readonly string[],
    stamps: Map<string, string>,
  ): Promise<Buffer | undefined> {
    const file = join(this.#directory, name);
    if (!file.startsWith(join(this.#directory, '/'))) return undefined;
    for (const extension of extensions) {
      const stamp = await readStamp(file + extension);
      stamps.set(file + extension, stamp);
      if (stamp !== MISSING_FILE_STAMP) return readTemplateFile(file + extension);
    }
    return undefined;
  }
}
