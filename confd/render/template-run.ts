/**
 * Renders the content of one target: with the newest version of its template or, while that is broken, with the version
 * whose output was last accepted.
 */

import { messageOf } from '../../lib/host/log.ts';
import type { FailureStage } from '../events.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { Reads } from '../keys/reader.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import type { FileContent } from '../targets/target-file.ts';
import { NameCache } from '../templates/name-lookups.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { ServiceLists } from './applied-services.ts';
import { FailureState } from './failure-state.ts';
import { OpeningRender } from './opening-render.ts';
import type { UnitSettings } from './unit-types.ts';

/** Returns the error of a broken template whose last accepted version goes on. */
export function earlierStays(error: unknown): Error {
  return new Error(`${messageOf(error)}; still using the last working version`);
}

export interface Rendered extends FileContent {
  readonly template: CompiledTemplate;
  readonly services: ServiceLists | undefined;
}

export class TemplateRun {
  readonly #resource: TemplateResource;
  readonly #settings: UnitSettings;
  readonly #item: string | undefined;
  readonly #names = new NameCache();
  /** Why the newest version of the template is not used, although the file is kept up to date with an earlier one. */
  readonly #setback: FailureState;
  #accepted: CompiledTemplate | undefined;
  /**
   * The result of `datetime`: the time of the last change, so that a comparison with the disk gives the same output.
   */
  #now = new Date();
  #newest: CompiledTemplate | undefined;
  /** Set if the last render failed with the newest version; `template` is undefined if its file is invalid. */
  #broken: { readonly template: CompiledTemplate | undefined; readonly error: unknown } | undefined;
  #last: OpeningRender | undefined;

  /** `item`: with `for_each`, the key of this file as the template sees it. */
  constructor(
    resource: TemplateResource,
    settings: UnitSettings,
    accepted: CompiledTemplate | undefined,
    item: string | undefined,
  ) {
    this.#resource = resource;
    this.#settings = settings;
    this.#accepted = accepted;
    this.#item = item;
    this.#setback = new FailureState(resource.file, resource.dest, settings);
  }

  /** The version of the template whose output was last accepted. */
  get accepted(): CompiledTemplate | undefined {
    return this.#accepted;
  }

  accept(template: CompiledTemplate): void {
    this.#accepted = template;
    if (template === this.#newest) this.#setback.clear();
  }

  /** Reports why the output of the newest version is not used. */
  setBack(stage: FailureStage, error: unknown): void {
    this.#setback.fail(stage, earlierStays(error));
  }

  /** The failure of the newest version, if an earlier one is in use. */
  get setback(): FailureState['failure'] {
    return this.#setback.failure;
  }

  /** Whether the newest version failed in the last render. */
  get isBroken(): boolean {
    return this.#broken !== undefined;
  }

  /** Why the last render failed. */
  get error(): unknown {
    return this.#broken?.error;
  }

  /** Whether there is an accepted version, other than the one that has just failed. */
  get canRenderAccepted(): boolean {
    return this.#accepted !== undefined && this.#accepted !== this.#broken?.template;
  }

  /** Whether the last render used DNS names or services that are not loaded yet. It had no result and must be repeated. */
  get lacksNames(): boolean {
    return this.#names.unresolved || this.lacksServices;
  }

  get lacksServices(): boolean {
    return this.#last?.services.isIncomplete ?? false;
  }

  /** The services that the last render has asked for. */
  get usedServices(): ReadonlySet<string> {
    return this.#last?.services.used ?? new Set();
  }

  /** Services have watches of their own, so they can be ahead of the keys. */
  get servicesRevision(): number {
    return this.#settings.catalog?.revisionOf(this.usedServices) ?? 0;
  }

  /** The present instances of the services that the last render has read, if they are published. */
  captureServices(): ServiceLists | undefined {
    if (this.#last === undefined) return undefined;
    if (this.hasSecretReads) return new Map();
    const { used, respelled } = this.#last.services;
    return this.#settings.appliedServices?.capture(
      this.#resource,
      this.#last.reads,
      // An empty service in the report counts as missing.
      new Set([...used].filter((name) => !respelled.has(name))),
      this.#last.services,
    );
  }

  /** Everything that the last render has read, even if it failed. */
  get reads(): Reads | undefined {
    return this.#last?.reads;
  }

  /** What the last render has read in vain, because the resource does not request these keys. */
  get outside(): string | undefined {
    return this.#last?.outside;
  }

  /** Whether {@link reads} must not be shown. */
  get hasSecretReads(): boolean {
    return this.#last?.hasSecretReads ?? false;
  }

  /** A key with a sealed value that the last render has read. */
  get sealedKey(): string | undefined {
    return this.#last?.sealedKey;
  }

  /**
   * Resolves new names. With `all`, also resolves those of the last render again, because their addresses may have
   * changed.
   */
  resolveNames(which: 'all' | 'unresolved'): Promise<void> {
    return this.#names.resolve(which);
  }

  /** Called when a key has changed. */
  noteChange(): void {
    this.#now = new Date();
  }

  /**
   * Renders with the newest version of the template, or with the error that makes its file unusable. Returns undefined if
   * that is not possible: see {@link isBroken} and {@link lacksNames}.
   */
  render(template: CompiledTemplate | Error, tree: KeyTree): Rendered | undefined {
    this.#broken = undefined;
    this.#last = this.#newRender(tree);
    if (template instanceof Error) {
      this.#broken = { template: undefined, error: template };
      return undefined;
    }
    if (template !== this.#newest) {
      this.#newest = template;
      this.#now = new Date();
    }
    try {
      const rendered = this.#run(template, this.#last);
      // Only the next check or reload can tell whether the output is accepted now.
      if (rendered !== undefined && this.setback?.stage === 'render') this.#setback.clear();
      return rendered;
    } catch (error) {
      if (!this.lacksNames) this.#broken = { template, error };
      return undefined;
    }
  }

  /** Renders with the accepted version if it is not the newest one. Returns undefined if that fails. */
  tryAccepted(tree: KeyTree): Rendered | undefined {
    if (this.#accepted === undefined || this.#accepted === this.#newest) return undefined;
    try {
      return this.#run(this.#accepted, this.#last ?? this.#newRender(tree));
    } catch {
      return undefined;
    }
  }

  /**
   * Renders with the accepted version, and reports what was wrong with the newest one. An invalid file is not reported
   * here, because it concerns other targets, too. Throws if the accepted version fails as well.
   */
  renderAccepted(tree: KeyTree): Rendered | undefined {
    // The reads of both versions count: a new key may mend the newest one.
    this.#last ??= this.#newRender(tree);
    const rendered = this.#run(this.#accepted!, this.#last);
    if (this.#broken?.template === undefined) this.#setback.clear();
    else this.setBack('render', this.#broken.error);
    return rendered;
  }

  /** Called when the file is to be removed. */
  end(): void {
    this.#setback.clear();
  }

  #newRender(tree: KeyTree): OpeningRender {
    return new OpeningRender(this.#resource, tree, this.#settings.catalog, this.#settings.keyFile?.keys, this.#item);
  }

  #run(template: CompiledTemplate, render: OpeningRender): Rendered | undefined {
    this.#settings.hooks.onRun?.(this.#resource.dest);
    try {
      const content = render.run(template, this.#names, this.#now);
      return this.lacksNames ? undefined : { ...content, template, services: this.captureServices() };
    } catch (error) {
      const { outside } = this;
      throw outside === undefined ? error : new Error(`${messageOf(error)}; ${outside}`, { cause: error });
    }
  }
}
