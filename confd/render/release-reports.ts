/** Reports which releases each template runs, for `--publish`, and rejects a canary that a template cannot use. */
import { DEFAULT_ROOTS } from '../../model/fleet/records.ts';
import { OUTAGE_REASON, type Rejection, type ReleaseReport } from '../../model/release-report.ts';
import { buildOutcome, isSameApplication, REDACTED_REASON } from '../../model/releases/assignment.ts';
import { describeDeletion } from '../../model/releases/deletion.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { CanaryOverlay, RendererAssignment } from '../keys/canary-overlay.ts';
import type { DeletedPrefixes } from '../keys/deleted-prefixes.ts';

/** `pending`: a change is in progress. `failed`: the files do not match the current keys. */
export type RenderProgress = 'pending' | 'failed' | 'done';

/** Maximum number of configurations in one template's report. */
const REPORTED_CONFIGS_MAX = 100;

export class ReleaseReports {
  readonly #overlay: CanaryOverlay;
  readonly #deletedPrefixes: DeletedPrefixes | undefined;
  /** By resource name. */
  readonly #reports = new Map<string, ReleaseReport>();

  constructor(overlay: CanaryOverlay, deletedPrefixes?: DeletedPrefixes) {
    this.#deletedPrefixes = deletedPrefixes;
    this.#overlay = overlay;
  }

  /** Rejects the canaries that a failed template reads. */
  rejectFailedCanaries(template: PublishedTemplate, progress: RenderProgress): void {
    if (progress !== 'failed' || template.error === undefined) return;
    for (const { prefix } of this.#findAssignments(template)) {
      this.#overlay.rejectCanary(prefix, `${template.resource}: ${redactError(template, prefix)}`);
    }
  }

  /**
   * Adds the release fields, which keep their previous values while a change is in progress. `running` overrides the
   * running releases.
   */
  describe(template: PublishedTemplate, progress: RenderProgress, running?: ReleaseReport['runs']): PublishedTemplate {
    const { resource } = template;
    const last = this.#reports.get(resource) ?? { runs: {}, refuses: {} };
    const previous = { ...last, runs: running ?? last.runs };
    const report = progress === 'pending' ? previous : this.#buildReport(template, progress, previous);
    this.#reports.set(resource, report);
    return {
      ...template,
      ...(Object.keys(report.runs).length > 0 && { runs: report.runs }),
      ...(Object.keys(report.refuses).length > 0 && { refuses: report.refuses }),
    };
  }

  #buildReport(template: PublishedTemplate, progress: RenderProgress, previous: ReleaseReport): ReleaseReport {
    const runs: Record<string, number> = {};
    const refuses: Record<string, Rejection> = {};
    for (const assignment of this.#findAssignments(template)) {
      const { prefix, canaryError } = assignment;
      const error = progress === 'failed' ? redactError(template, prefix) : undefined;
      const deletion = this.#deletedPrefixes?.deletions.find((each) => each.prefix === prefix);
      const { runs: active } = buildOutcome(assignment, { canaryError, error });
      const { rejection } = buildOutcome(assignment, {
        canaryError,
        error: deletion ? describeDeletion(deletion) : error,
      });
      const release = progress === 'done' ? active : previous.runs[prefix];
      if (release !== undefined) runs[prefix] = release;
      if (rejection === undefined) continue;
      // The error text can differ between attempts, but only the end of a rollback shows whether the service is down.
      const [earlier, latest] = [previous.refuses[prefix], keepOutageReason(rejection, template)];
      const isSame = earlier?.release === latest.release && isOutage(earlier) === isOutage(latest);
      refuses[prefix] = isSame ? earlier : latest;
    }
    return { runs, refuses };
  }

  /** Returns the configurations that the template has read or, before its first render, could read. */
  #findAssignments({ reads, prefixes }: PublishedTemplate): RendererAssignment[] {
    const paths = reads ?? prefixes.map((prefix) => (prefix.endsWith('/') ? prefix : `${prefix}/`));
    return this.#overlay.assignments
      .filter(({ prefix }) => paths.some((path) => path.startsWith(prefix) || isAncestor(path, prefix)))
      .slice(0, REPORTED_CONFIGS_MAX);
  }
}

const isOutage = ({ why }: Rejection): boolean => why.includes(OUTAGE_REASON);

/** A shortened or redacted reason must still show that the release is not to blame. */
function keepOutageReason(rejection: Rejection, { error }: PublishedTemplate): Rejection {
  if (!error?.includes(OUTAGE_REASON) || isOutage(rejection)) return rejection;
  return { ...rejection, why: `${rejection.why}; ${OUTAGE_REASON}` };
}

const isAncestor = (path: string, prefix: string): boolean => path.endsWith('/') && prefix.startsWith(path);

/**
 * Hides the error if the template reads unrelated prefixes, because every subscriber to `prefix` can read the result.
 */
function redactError({ error, prefixes }: PublishedTemplate, prefix: string): string | undefined {
  const isForeign = (path: string): boolean =>
    ![prefix, ...DEFAULT_ROOTS].some((own) => `${path}/`.startsWith(own)) && !isSameApplication(`${path}/`, prefix);
  return error !== undefined && prefixes.some(isForeign) ? REDACTED_REASON : error;
}
