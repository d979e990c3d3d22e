/**
 * Reads the resource definitions from conf.d and the flags, and logs each problem with them once. The state directory
 * has the last valid text of each file, so a bad edit is also ignored after a restart.
 */

import { join, relative, resolve } from 'node:path';
import type { Logger } from '../../lib/log/log.ts';
import { isString } from '../../model/json.ts';
import {
  type DirectoryWarning,
  type LoadedResources,
  loadResources,
  resolveResourceDir,
} from '../resources/conf-directory.ts';
import { findRolloutBypassingEdit } from '../resources/paced-edits.ts';
import type { Resource } from '../resources/template-resource.ts';
import type { ActiveResources } from './active-resources.ts';
import type { RendererOptions } from './renderer-options.ts';
import type { SavedRecords } from './saved-records.ts';

export class ResourceDefinitions {
  readonly #options: RendererOptions;
  readonly #log: Logger;
  readonly #records: SavedRecords;
  /** By path. Undefined until the saved texts have been read. */
  #lastValid: ReadonlyMap<string, string> | undefined;
  #errors: readonly { file: string; message: string }[] = [];
  #warnings: readonly DirectoryWarning[] = [];

  constructor(options: RendererOptions, records: SavedRecords) {
    this.#records = records;
    this.#options = options;
    this.#log = options.log;
  }

  /** The invalid resource files, as of the last call to {@link accept}. */
  get errors(): readonly { file: string; message: string }[] {
    return this.#errors;
  }

  /** `isRunning` is false until the first definitions have been applied. */
  async read(isRunning: boolean): Promise<LoadedResources> {
    const { confDir, templates, proxy, prefix = '', prefixMode = 'replace' } = this.#options;
    this.#lastValid ??= await this.#readSaved();
    const loaded = await loadResources({
      confDir,
      templates,
      proxy,
      prefix,
      prefixMode,
      isRunning,
      preview: this.#options.noop ?? false,
      environment: this.#options.environment,
      // A running resource keeps its definition by itself.
      lastValid: isRunning ? undefined : this.#lastValid,
    });
    const kept = [...this.#lastValid].filter(([path]) => loaded.errors.some(({ file }) => file === path));
    this.#lastValid = new Map([...kept, ...loaded.texts]);
    this.#save(this.#lastValid);
    return loaded;
  }

  get #directory(): string | undefined {
    const { confDir, proxy } = this.#options;
    return confDir === undefined || proxy !== undefined ? undefined : resolveResourceDir(confDir);
  }

  async #readSaved(): Promise<Map<string, string>> {
    const directory = this.#directory;
    if (directory === undefined) return new Map();
    const saved = Object.entries(await this.#records.read('resources', resolve(directory)));
    return new Map(saved.flatMap(([name, text]) => (isString(text) ? [[join(directory, name), text]] : [])));
  }

  /** One record holds all files, so it also forgets those that were deleted while the renderer was stopped. */
  #save(texts: ReadonlyMap<string, string>): void {
    const directory = this.#directory;
    if (directory === undefined) return;
    const entries = Array.from(texts, ([file, text]) => [relative(directory, file), text]);
    this.#records.write('resources', resolve(directory), texts.size === 0 ? undefined : Object.fromEntries(entries));
  }

  /** Records the problems and returns the usable resources. An edit that would bypass a rollout counts as an error. */
  accept(loaded: LoadedResources, active: Pick<ActiveResources, 'findRolloutResource'>): Resource[] {
    const { warnings } = loaded;
    const deferred = loaded.resources.flatMap(
      (resource) => findRolloutBypassingEdit(active.findRolloutResource(resource.id), resource) ?? [],
    );
    const errors = [...loaded.errors, ...deferred];
    const resources = loaded.resources.filter((resource) => !deferred.some(({ file }) => file === resource.file));
    for (const { file, message } of warnings) {
      const alreadyWarned = this.#warnings.some((earlier) => earlier.file === file && earlier.message === message);
      if (!alreadyWarned) this.#log.warn({ file }, message);
    }
    this.#warnings = warnings;
    const known = new Set(this.#errors.map(({ message }) => message));
    for (const { file, message } of errors) {
      if (!known.has(message)) this.#log.error({ file, error: message }, 'invalid resource file');
    }
    this.#errors = errors;
    return resources;
  }
}
