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
function view({ prefix, scopes, forEach }: TemplateResource): unknown {
  return { prefix, scopes, forEach };
}

export class AcceptedTemplates {
  /** Keyed by target path. */
  readonly #kept = new Map<string, { readonly resource: TemplateResource; readonly template: CompiledTemplate }>();

  keep(resource: TemplateResource, template: CompiledTemplate): void {
    this.#kept.set(resource.dest, { resource, template });
  }

  find(resource: TemplateResource): CompiledTemplate | undefined {
    const kept = this.#kept.get(resource.dest);
    return kept !== undefined && isDeepStrictEqual(view(kept.resource), view(resource)) ? kept.template : undefined;
  }

  /** Drops every target that is not in `dests`. */
  retain(dests: ReadonlySet<string>): void {
    for (const dest of this.#kept.keys()) if (!dests.has(dest)) this.#kept.delete(dest);
  }
}
