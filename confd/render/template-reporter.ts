/** Reports the outcome of each template: publishes its status, and rejects a canary that it cannot use. */

import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { CanaryOverlay } from '../keys/canary-overlay.ts';
import type { DeletedPrefixes } from '../keys/deleted-prefixes.ts';
import type { ChildExit } from '../reload/supervised-child.ts';
import { resolveResourceDir } from '../resources/conf-directory.ts';
import type { ActiveResources, GroupedResource } from './active-resources.ts';
import { CanaryEffects } from './canary-effects.ts';
import { withFileErrors } from './publication.ts';
import { ReleaseReports, type RenderProgress } from './release-reports.ts';
import type { RendererOptions, StatusPublisher } from './renderer-options.ts';
import type { ResourceDefinitions } from './resource-definitions.ts';
import type { ResourceSet } from './resource-set.ts';

export class TemplateReporter {
  readonly #resources: Pick<ActiveResources, 'entries' | 'index'>;
  readonly #definitions: Pick<ResourceDefinitions, 'errors'>;
  readonly #directory: string;
  readonly #publisher: StatusPublisher | undefined;
  readonly #isBrief: boolean;
  readonly #effects = new CanaryEffects();
  #releases: CanaryOverlay | undefined;
  #reports: ReleaseReports | undefined;

  constructor(
    resources: Pick<ActiveResources, 'entries' | 'index'>,
    definitions: Pick<ResourceDefinitions, 'errors'>,
    options: Pick<RendererOptions, 'confDir' | 'publisher'>,
  ) {
    this.#resources = resources;
    this.#definitions = definitions;
    this.#directory = resolveResourceDir(options.confDir ?? '');
    this.#publisher = options.publisher;
    this.#isBrief = options.publisher?.isBrief ?? false;
  }

  /** Without this call, the status has no release fields and no canary is rejected. */
  trackReleases(releases: CanaryOverlay, deletedPrefixes: DeletedPrefixes | undefined): void {
    this.#releases = releases;
    this.#reports = new ReleaseReports(releases, deletedPrefixes);
    releases.onCanaryStart((prefix, release) => {
      for (const { set } of this.#resources.entries) this.#effects.noteStart(set, prefix, release);
    });
  }

  publish(): void {
    this.#publisher?.update(() => this.#describe());
  }

  /** Called when a change completes or fails. */
  handleSettled(): void {
    const isCanary = this.#releases?.assignments.some(({ canary }) => canary !== undefined);
    for (const entry of isCanary ? this.#resources.entries : []) {
      // The reason must not depend on whether the child exited before or after its reload finished.
      const crash = entry.set.failed ? undefined : entry.set.crash;
      for (const [template, progress] of this.#listTemplates([entry]))
        this.#reports?.rejectFailedCanaries({ ...template, error: crash?.message ?? template.error }, progress);
    }
    this.publish();
  }

  handleCrash(members: ReadonlySet<object>, exit: ChildExit): void {
    const sets = this.#resources.entries.filter(({ set }) => members.has(set));
    for (const [template, progress] of this.#listTemplates(sets.filter(({ set }) => !set.isExitByDesign(exit)))) {
      // While a change is pending, the child still has the previous files.
      if (progress === 'done')
        this.#reports?.rejectFailedCanaries({ ...template, error: `exec_cmd exited: ${exit.outcome}` }, 'failed');
    }
    for (const { set } of sets) set.recordCrash(exit);
    this.publish();
  }

  /** Describes every template for `--publish`. */
  #describe(): PublishedTemplate[] {
    const isCanary = (prefix: string): boolean =>
      this.#releases?.assignments.some((each) => each.prefix === prefix && each.canary !== undefined) ?? false;
    const templates = this.#resources.entries.flatMap((entry) =>
      this.#listTemplates([entry]).map(([template, progress]) => {
        const report = this.#reports?.describe(template, progress, findRunningReleases(entry.set)) ?? template;
        const unchanged = this.#effects
          .listUnchanged(entry.set, report.runs ?? {}, progress === 'done')
          .filter(isCanary);
        return unchanged.length === 0 ? report : { ...report, unchanged };
      }),
    );
    return withFileErrors(templates, this.#directory, this.#definitions.errors, this.#isBrief);
  }

  #listTemplates(entries: readonly GroupedResource[]): [PublishedTemplate, RenderProgress][] {
    return entries.flatMap(({ set, group }) => {
      const isSettled = group.isSettled(set);
      const templates = set.describe(this.#directory, group.findRetryMs(set), this.#resources.index, this.#isBrief);
      return templates.map((template): [PublishedTemplate, RenderProgress] => {
        if (isSettled && (set.failed || set.rejection !== undefined)) return [template, 'failed'];
        const isWaiting = template.state === 'waiting' || set.pacing?.isDeferring || set.pacing?.isVerifying;
        return [template, isSettled && !isWaiting ? 'done' : 'pending'];
      });
    });
  }
}

/** Returns the releases that the service is running, if they differ from the last render's. */
function findRunningReleases({ crash, pacing }: ResourceSet): Readonly<Record<string, number>> | undefined {
  if (crash !== undefined) return {};
  return pacing?.deferredReleases;
}
