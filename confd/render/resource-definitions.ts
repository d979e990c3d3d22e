/** Reads the resource definitions from conf.d and the flags, and logs each problem with them once. */

import type { Logger } from '../../lib/log/log.ts';
import { type DirectoryWarning, type LoadedResources, loadResources } from '../resources/conf-directory.ts';
import { findRolloutBypassingEdit } from '../resources/paced-edits.ts';
import type { Resource } from '../resources/template-resource.ts';
import type { ActiveResources } from './active-resources.ts';
import type { RendererOptions } from './renderer-options.ts';

export class ResourceDefinitions {
  readonly #options: RendererOptions;
  readonly #log: Logger;
  #errors: readonly { file: string; message: string }[] = [];
  #warnings: readonly DirectoryWarning[] = [];

  constructor(options: RendererOptions) {
    this.#options = options;
    this.#log = options.log;
  }

  /** The invalid resource files, as of the last call to {@link accept}. */
  get errors(): readonly { file: string; message: string }[] {
    return this.#errors;
  }

  /** `isRunning` is false until the first definitions have been applied. */
  read(isRunning: boolean): Promise<LoadedResources> {
    const { confDir, templates, proxy, prefix = '', prefixMode = 'replace' } = this.#options;
    return loadResources({
      confDir,
      templates,
      proxy,
      prefix,
      prefixMode,
      isRunning,
      preview: this.#options.noop ?? false,
      environment: this.#options.environment,
    });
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
