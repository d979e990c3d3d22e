/**
 * Renders one target with the latest version of its template or, while that version is broken, with the last accepted
 * version.
 */

import { toErrorMessage } from '../../lib/log/log.ts';
import type { FailureStage } from '../events.ts';
import { InferredScopes } from '../keys/inferred-scopes.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import type { RenderReads } from '../keys/reader.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { GuardError } from '../targets/guards.ts';
import type { FileContent } from '../targets/target-file.ts';
import { NameCache } from '../templates/name-lookups.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { ServiceLists } from './applied-services.ts';
import { DecryptingRender } from './decrypting-render.ts';
import { FailureState } from './failure-state.ts';
import { hashContent, type RenderResult } from './output.ts';
import type { RenderTime } from './render-time.ts';
import { describeServiceTypo, findServiceTypo, type RejectedEdit } from './service-typo.ts';
import type { UnitSettings } from './unit-types.ts';

/** Wraps a broken template's error to note that the last accepted version is still in use. */
export function createFallbackError(error: unknown): Error {
  return new Error(`${toErrorMessage(error)}; still using the last working version`, { cause: error });
}

export class TemplateRun {
  /** Undefined if the resource declares its keys. */
  readonly inferred: InferredScopes | undefined;
  readonly #resource: TemplateResource;
  readonly #settings: UnitSettings;
  readonly #item: string | undefined;
  readonly #names = new NameCache();
  /** Why the latest template version is not in use while an earlier version keeps the file up to date. */
  readonly #fallbackFailure: FailureState;
  #acceptedTemplate: CompiledTemplate | undefined;
  /**
   * The value of `datetime`. Pinned to the time of the last change, so that re-rendering for a disk comparison yields
   * the same output.
   */
  #now = new Date();
  /** The time in the file that an earlier run has left. It applies if it reproduces that file. */
  #savedTime: RenderTime | undefined;
  #latestTemplate: CompiledTemplate | undefined;
  /** Set if the last render failed with the newest version; `template` is undefined if its file is invalid. */
  #latestTemplateFailure:
    | { readonly template: CompiledTemplate | undefined; readonly error: unknown; readonly isRejected?: boolean }
    | undefined;
  #lastRender: DecryptingRender | undefined;
  #typo: RejectedEdit | undefined;

  /** With `for_each`, `item` is this file's key as the template sees it. */
  constructor(
    resource: TemplateResource,
    settings: UnitSettings,
    accepted: CompiledTemplate | undefined,
    item: string | undefined,
  ) {
    this.#resource = resource;
    this.#settings = settings;
    this.#acceptedTemplate = accepted;
    this.#item = item;
    this.inferred = resource.infersKeys ? new InferredScopes() : undefined;
    this.#fallbackFailure = new FailureState(resource.file, resource.dest, settings);
  }

  /** The last template version whose output was accepted. */
  get accepted(): CompiledTemplate | undefined {
    return this.#acceptedTemplate;
  }

  /** Set while the latest version is rejected because of a misspelled service. */
  get typo(): RejectedEdit | undefined {
    return this.#typo;
  }

  /** Continues from an earlier run. Must precede the first render. */
  restore(accepted: CompiledTemplate | undefined, typo: RejectedEdit | undefined): void {
    this.#acceptedTemplate ??= accepted;
    if (!this.#settings.allowEmptyServices) this.#typo = typo;
  }

  restoreTime(saved: RenderTime | undefined): void {
    this.#savedTime = saved;
  }

  accept(template: CompiledTemplate): void {
    this.#savedTime = undefined;
    this.#acceptedTemplate = template;
    if (template === this.#latestTemplate) this.#fallbackFailure.clear();
  }

  /** Records why the latest version's output is not in use. */
  recordFallback(stage: FailureStage, error: unknown): void {
    this.#fallbackFailure.fail(stage, createFallbackError(error));
  }

  /** The latest version's failure, if an earlier version is in use. */
  get fallbackFailure(): FailureState['failure'] {
    return this.#fallbackFailure.failure;
  }

  /** Whether the newest version failed in the last render. */
  get isBroken(): boolean {
    return this.#latestTemplateFailure !== undefined;
  }

  /** Why the last render failed. */
  get error(): unknown {
    return this.#latestTemplateFailure?.error;
  }

  /** Whether the last render used DNS names, services or keys that are not loaded yet. It must be repeated. */
  get lacksNames(): boolean {
    return this.lacksAddresses || this.lacksServices || this.inferred?.missing !== undefined;
  }

  get lacksAddresses(): boolean {
    return this.#names.unresolved;
  }

  get lacksServices(): boolean {
    return this.#lastRender?.services.isIncomplete ?? false;
  }

  /** The services that the last render requested. */
  get usedServices(): ReadonlySet<string> {
    return this.#lastRender?.services.usedServices ?? new Set();
  }

  get usesRoutes(): boolean {
    return this.#lastRender?.services.usesRoutes ?? false;
  }

  /** Services have their own watches, so their revision can be ahead of the keys. */
  get servicesRevision(): number {
    return this.#settings.catalog?.revisionOf(this.usedServices) ?? 0;
  }

  /** Captures the current instances of the services that the last render read, if publishing is enabled. */
  captureServices(): ServiceLists | undefined {
    if (this.#lastRender === undefined) return undefined;
    if (this.hasSecretReads) return new Map();
    const { usedServices, caseVariantNames } = this.#lastRender.services;
    return this.#settings.appliedServices?.capture(
      { ...this.#resource, scopes: this.inferred?.directories ?? this.#resource.scopes },
      this.#lastRender.reads,
      // An empty service in the report counts as missing.
      new Set([...usedServices].filter((name) => !caseVariantNames.has(name))),
      this.#lastRender.services,
    );
  }

  /** Everything that the last render read, even if it failed. */
  get reads(): RenderReads | undefined {
    return this.#lastRender?.reads;
  }

  /** Warning about reads in the last render that returned nothing because the resource does not request those keys. */
  get outside(): string | undefined {
    return this.#lastRender?.outside;
  }

  /** Whether {@link reads} must not be shown. */
  get hasSecretReads(): boolean {
    return this.#lastRender?.hasSecretReads ?? false;
  }

  /**
   * Resolves new DNS names. With `all`, also re-resolves the names from the last render, because their addresses may
   * have changed.
   */
  resolveNames(which: 'all' | 'unresolved'): Promise<void> {
    return this.#names.resolve(which);
  }

  /** Called when a key has changed. */
  noteChange(): void {
    this.#now = new Date();
  }

  /**
   * Renders with the latest template version, or records the error that makes its file unusable. Returns undefined if
   * there is no result; see {@link isBroken} and {@link lacksNames}.
   */
  render(template: CompiledTemplate | Error, tree: KeyTree): RenderResult | undefined {
    this.#latestTemplateFailure = undefined;
    this.#lastRender = this.#createRender(tree);
    if (template instanceof Error) {
      this.#latestTemplateFailure = { template: undefined, error: template };
      this.#fallbackFailure.clear();
      return undefined;
    }
    if (template !== this.#latestTemplate) {
      this.#latestTemplate = template;
      if (this.#typo !== undefined && this.#typo.edit !== template.sources?.digest) this.#typo = undefined;
      this.#now = new Date();
    }
    try {
      const rendered = this.#run(template, this.#lastRender);
      if (rendered !== undefined) this.#rejectServiceTypo(template, tree);
      // A check or reload failure is cleared only by the next check or reload.
      if (rendered !== undefined && this.fallbackFailure?.stage === 'render') this.#fallbackFailure.clear();
      return rendered;
    } catch (error) {
      // A GuardError follows a successful run, and possibly a run of the accepted version.
      const isRejected = this.#lastRender.isRejected && !(error instanceof GuardError);
      if (!this.lacksNames) this.#latestTemplateFailure = { template, error, isRejected };
      return undefined;
    }
  }

  /**
   * Renders with the accepted version if it differs from the latest, and returns undefined on failure. The reads of both
   * versions are tracked, because a new key may fix the latest version.
   */
  renderAccepted(tree: KeyTree): RenderResult | undefined {
    // `fail` and `required` reject the values, so an earlier version must not write them either.
    if (this.#latestTemplateFailure?.isRejected) return undefined;
    const latest =
      this.#latestTemplateFailure === undefined ? this.#latestTemplate : this.#latestTemplateFailure.template;
    if (this.#acceptedTemplate === undefined || this.#acceptedTemplate === latest) return undefined;
    try {
      return this.#run(this.#acceptedTemplate, this.#lastRender ?? this.#createRender(tree));
    } catch {
      return undefined;
    }
  }

  /** Repeats the last render only to find out what it still lacks. */
  rehearse(tree: KeyTree): void {
    this.#lastRender = this.#createRender(tree);
    for (const template of new Set([this.#latestTemplate, this.#acceptedTemplate])) {
      try {
        if (template !== undefined) this.#lastRender.run(template, this.#names, this.#now);
      } catch {
        // The final render reports the error.
      }
    }
  }

  /** Called when the file is to be removed. */
  end(): void {
    this.#latestTemplateFailure = undefined;
    this.#fallbackFailure.clear();
  }

  #rejectServiceTypo({ sources }: CompiledTemplate, tree: KeyTree): void {
    const { services } = this.#lastRender!;
    const edited = services.queries;
    if (this.#typo === undefined || edited.get(this.#typo.added) !== false) {
      const isSuspect = !this.#settings.allowEmptyServices && [...edited.values()].includes(false);
      const typo = isSuspect && this.renderAccepted(tree) ? findServiceTypo(services.queries, edited) : undefined;
      this.#typo = typo && { ...typo, edit: sources?.digest, hidesNames: this.hasSecretReads };
    }
    if (this.#typo !== undefined) throw new GuardError(describeServiceTypo(this.#typo));
  }

  #createRender(tree: KeyTree): DecryptingRender {
    const { catalog, keyFile, allowEncrypted: allowsEncrypted } = this.#settings;
    this.inferred?.beginRender();
    return new DecryptingRender(
      this.#resource,
      tree,
      catalog,
      { keys: keyFile?.keys, allowsEncrypted },
      this.#item,
      this.inferred,
    );
  }

  #reproduceSaved(template: CompiledTemplate, render: DecryptingRender): FileContent | undefined {
    if (this.#savedTime === undefined) return undefined;
    const { now, version } = this.#savedTime;
    const result = render.run(template, this.#names, now);
    if (hashContent(result.content) !== version) return undefined;
    this.#now = now;
    return result;
  }

  #run(template: CompiledTemplate, render: DecryptingRender): RenderResult | undefined {
    this.#settings.hooks.onRun?.(this.#resource.dest);
    try {
      const content = this.#reproduceSaved(template, render) ?? render.run(template, this.#names, this.#now);
      if (this.lacksNames) return undefined;
      this.inferred?.recordSuccess();
      return { ...content, template, services: this.captureServices(), now: this.#now };
    } catch (error) {
      const { outside } = this;
      throw outside === undefined ? error : new Error(`${toErrorMessage(error)}; ${outside}`, { cause: error });
    }
  }
}
