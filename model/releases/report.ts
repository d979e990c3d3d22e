/**
 * Reports that instances publish about releases. Each instance writes one {@link SubscriberReport} per configuration,
 * so that permissions can be scoped to a team. A renderer's templates also list their releases in their own reports.
 */
import { isOptionalString, isRecordOf, isString, isStringList, parseObjectOrEmpty } from '../json.ts';
import { isRejection, type Rejection } from '../release-report.ts';
import { SUBSCRIBERS_PREFIX } from './prefixes.ts';
import { mergeReads, type ReadPaths } from './reads.ts';

export { SUBSCRIBERS_PREFIX };

export interface SubscriberReport {
  readonly runs: number;
  readonly rejection?: Rejection | undefined;
  readonly labels: Readonly<Record<string, string>>;
  /** Changes when the instance restarts. */
  readonly process: string;
  readonly node: string;
  /** The service whose health checks cover the instance. */
  readonly service?: string | undefined;
  /** Set if the instance has disabled rolling restarts. */
  readonly restartsAtOnce?: boolean | undefined;
  /** Set if the instance only sends a reload, and cannot tell whether its program has accepted it. */
  readonly unconfirmed?: boolean | undefined;
  /** The IDs of the registered instances that the report covers, if the reporter knows them. */
  readonly instances?: readonly string[] | undefined;
  readonly reads?: ReadPaths;
  /** Set if `runs` is a canary that does not change the instance's output. */
  readonly unchanged?: boolean | undefined;
}

/** What one template, or one `client.config` call, contributes to its instance's report. */
export type ReportPart = Pick<SubscriberReport, 'runs' | 'rejection' | 'unconfirmed' | 'reads' | 'unchanged'>;

/** An instance runs a release once all its parts do. The newest rejection wins, so that a canary's is never hidden. */
export function mergeReportParts(a: ReportPart, b: ReportPart): ReportPart {
  return {
    runs: Math.min(a.runs, b.runs),
    rejection: ((b.rejection?.release ?? -1) > (a.rejection?.release ?? -1) ? b : a).rejection,
    unconfirmed: a.unconfirmed || b.unconfirmed,
    reads: mergeReads(a.reads, b.reads),
    unchanged: a.unchanged && b.unchanged,
  };
}

/** Whether a template's service may have rejected its file without the renderer noticing. */
export function hasUnverifiedReload(
  template: Partial<Record<'reload' | 'reloadConfirmed' | 'verifiesReloads', unknown>>,
): boolean {
  return template.reload !== undefined && template.reloadConfirmed !== true && template.verifiesReloads !== true;
}

export function formatSubscriberKey(prefix: string, name: string, identity?: string): string {
  return `${SUBSCRIBERS_PREFIX}${prefix}${encodeURIComponent(name)}${identity === undefined ? '' : `@${identity}`}`;
}

/** Returns undefined for an invalid record. */
export function parseSubscriberReport(text: string): SubscriberReport | undefined {
  const fields = parseObjectOrEmpty(text);
  const { runs, rejection, labels, process, node, service, instances = [], reads = [] } = fields;
  const isValid =
    typeof runs === 'number' &&
    (rejection === undefined || isRejection(rejection)) &&
    isRecordOf(labels, isString) &&
    [process, node].every(isString) &&
    isOptionalString(service) &&
    [instances, reads].every(isStringList);
  return isValid ? (fields as unknown as SubscriberReport) : undefined;
}
