/**
 * Tracks the last template version that produced accepted output for each target, so that updates continue while the
 * latest version is broken. Survives resource and settings changes, but not a process restart.
 */
import { isDeepStrictEqual } from 'node:util';
import type { TemplateResource } from '../resources/template-resource.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';

/**
 * Returns the settings that determine which keys a template sees. With different keys, an old version could render an
 * empty list.
 */
function pickKeySettings({ prefix, scopes, forEach }: TemplateResource): unknown {
  return { prefix, scopes, forEach };
}

export class AcceptedTemplates {
  /** Keyed by target path. */
  readonly #entries = new Map<string, { readonly resource: TemplateResource; readonly template: CompiledTemplate }>();

  keep(resource: TemplateResource, template: CompiledTemplate): void {
    this.#entries.set(resource.dest, { resource, template });
  }

  find(resource: TemplateResource): CompiledTemplate | undefined {
    const entry = this.#entries.get(resource.dest);
    return entry !== undefined && isDeepStrictEqual(pickKeySettings(entry.resource), pickKeySettings(resource))
      ? entry.template
      : undefined;
  }

  /** Drops every target that is not in `dests`. */
  retain(dests: ReadonlySet<string>): void {
    for (const dest of this.#entries.keys()) if (!dests.has(dest)) this.#entries.delete(dest);
  }
}
