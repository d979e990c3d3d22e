/**
 * Tracks the last template version that produced accepted output for each target, so that updates continue while the
 * latest version is broken. The state directory has a copy, so an edit is judged in the same way after a restart.
 */
import { join } from 'node:path';
import type { Logger } from '../../lib/log/log.ts';
import { isObject, isRecordOf, isString } from '../../model/json.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import type { EngineSetting } from '../templates/engine-choice.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { TemplateSources } from '../templates/template-sources.ts';
import { SavedRecords } from './saved-records.ts';
import type { RejectedEdit } from './service-typo.ts';

const keySettingsCache = new WeakMap<TemplateResource, string>();

/**
 * Returns the settings that determine which keys a template sees. With different keys, an old version could render an
 * empty list.
 */
function formatKeySettings(resource: TemplateResource): string {
  return keySettingsCache.getOrInsertComputed(resource, ({ prefix, scopes, forEach }) =>
    JSON.stringify({ prefix, scopes, forEach }),
  );
}

/** Keyed by target path. Survives a reload of the settings, even without a usable state directory. */
export type AcceptedVersions = Map<string, { readonly keySettings: string; readonly template: CompiledTemplate }>;

/** See renderer-options.ts. */
interface Options {
  readonly confDir: string | undefined;
  readonly stateDir?: string;
  readonly log: Logger;
  readonly noop?: boolean;
  readonly onOutput?: unknown;
  readonly accepted?: AcceptedVersions;
}

/** Reverses `TemplateSources.toJSON`. Returns undefined for anything else. */
function parseSources({
  path,
  engine,
  main,
  partials,
  includedFiles,
}: Record<string, unknown>): TemplateSources | undefined {
  if (!isString(path) || !isString(main) || ![partials, includedFiles].every((files) => isRecordOf(files, isString)))
    return undefined;
  const sources = new TemplateSources(path, engine as EngineSetting | undefined, Buffer.from(main, 'latin1'));
  const addFiles = (files: Map<string, Buffer>, saved: unknown): void => {
    for (const [name, text] of Object.entries(saved as Record<string, string>))
      files.set(name, Buffer.from(text, 'latin1'));
  };
  addFiles(sources.partials, partials);
  addFiles(sources.includedFiles, includedFiles);
  return sources;
}

export class AcceptedTemplates {
  readonly records: SavedRecords;
  readonly #entries: AcceptedVersions;

  constructor({ confDir, stateDir = confDir && join(confDir, '.state'), log, noop, onOutput, accepted }: Options) {
    // `--stdout` shows the template as it is, and has no file to protect.
    this.records = new SavedRecords({ stateDir: onOutput ? undefined : stateDir, isReadOnly: noop ?? false, log });
    this.#entries = accepted ?? new Map();
  }

  keep(resource: TemplateResource, template: CompiledTemplate): void {
    if (this.find(resource) === template) return;
    const keySettings = formatKeySettings(resource);
    this.#entries.set(resource.dest, { keySettings, template });
    // A built-in template has no sources. Its copy would keep an earlier version of Roster in use.
    this.records.write('template', resource.dest, template.sources && { keySettings, sources: template.sources });
  }

  find(resource: TemplateResource): CompiledTemplate | undefined {
    const entry = this.#entries.get(resource.dest);
    return entry?.keySettings === formatKeySettings(resource) ? entry.template : undefined;
  }

  /** Reads the version that an earlier run has accepted. */
  async readSaved(resource: TemplateResource): Promise<TemplateSources | undefined> {
    const { keySettings, sources } = await this.records.read('template', resource.dest);
    return keySettings === formatKeySettings(resource) && isObject(sources) ? parseSources(sources) : undefined;
  }

  async readRejectedEdit({ dest }: TemplateResource): Promise<RejectedEdit | undefined> {
    const { edit, dropped, added } = await this.records.read('typo', dest);
    return isString(edit) && isString(dropped) && isString(added)
      ? { edit, dropped, added, hidesNames: false }
      : undefined;
  }

  /** Drops every target that is not in `dests`. With `keepsSaved`, the copies stay, for a resource that may return. */
  retain(dests: ReadonlySet<string>, keepsSaved: boolean): void {
    for (const dest of this.#entries.keys()) {
      if (dests.has(dest)) continue;
      this.#entries.delete(dest);
      if (!keepsSaved) this.records.remove(dest);
    }
    void this.records.flush();
  }
}
