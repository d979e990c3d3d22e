/**
 * Operator-side release logic: which applications and renderers subscribe to a configuration, and the status of its
 * canary.
 */
import { type ByteText, decodeUtf8 } from '../byte-text.ts';
import { append } from '../grouping.ts';
import { isStringList, parseObjectOrEmpty } from '../json.ts';
import { parseReleaseReport, type Rejection, type ReleaseReport } from '../release-report.ts';
import { decodeName, parsePublisherNode } from '../renderer-report.ts';
import type { StoreEntry } from '../store.ts';
import { assignRelease } from './assignment.ts';
import { type CanaryCandidate, isCanary } from './canary.ts';
import { mergeReads, type ReadPaths, selectReads } from './reads.ts';
import { hasUnverifiedReload, parseSubscriberReport, SUBSCRIBERS_PREFIX } from './report.ts';
import type { CanaryState, ReleaseState } from './state.ts';

/** The process behind one report. */
interface Reporter {
  readonly key: ByteText;
  /** Falls back to the report's lease ID if the report does not name its process. */
  readonly process: string;
  readonly leaseId: bigint;
  readonly node?: string | undefined;
  readonly service?: string | undefined;
  readonly restartsAtOnce?: boolean;
  /** The IDs of the registered instances that the report covers. */
  readonly instances?: readonly string[];
}

/** A report from an application, a renderer, or one of a renderer's templates. */
export interface InstanceReport extends CanaryCandidate, ReleaseReport {
  readonly entry: Pick<StoreEntry, 'key' | 'modRevision'>;
  readonly reporter: Reporter;
  readonly isUnconfirmed?: boolean;
  readonly reads?: ReadPaths;
  /** The prefixes whose canaries it runs without a change in its output. */
  readonly unchanged?: readonly string[];
}

export interface Subscriber extends CanaryCandidate {
  /** The release that it runs; 0 for none. */
  readonly runs: number;
  /** The release that it should run. */
  readonly due: number;
  readonly rejection: Rejection | undefined;
  /** The report that contains the rejection, or otherwise the latest report. */
  readonly entry: InstanceReport['entry'];
  readonly reporters: readonly Reporter[];
  /** Whether any of its programs only gets a reload that nothing confirms. */
  readonly isUnconfirmed?: boolean;
  readonly reads?: ReadPaths;
  /** Whether it runs a canary that does not change its output. */
  readonly isUnchanged?: boolean;
}

/** Parses an entry under {@link SUBSCRIBERS_PREFIX}, or a template's report. Returns undefined for an invalid record. */
export function parseReport({ key, value, modRevision, leaseId = 0n }: StoreEntry): InstanceReport | undefined {
  const path = decodeUtf8(key) ?? key;
  const text = decodeUtf8(value) ?? '';
  const report = key.startsWith(SUBSCRIBERS_PREFIX) ? parseScopedReport(path, text) : parseTemplateReport(path, text);
  if (report === undefined) return undefined;
  const { process = leaseId.toString(16), node, service, restartsAtOnce, instances, ...rest } = report;
  const reporter = {
    key,
    process,
    leaseId,
    node,
    service,
    ...(restartsAtOnce && { restartsAtOnce }),
    ...(instances && { instances }),
  };
  return { ...rest, entry: { key, modRevision }, reporter };
}

type ReportContent = CanaryCandidate &
  ReleaseReport &
  Pick<InstanceReport, 'isUnconfirmed' | 'reads' | 'unchanged'> &
  Partial<Pick<Reporter, 'process' | 'node' | 'service' | 'restartsAtOnce' | 'instances'>>;

function parseScopedReport(path: string, text: string): ReportContent | undefined {
  const report = parseSubscriberReport(text);
  if (report === undefined) return undefined;
  const { runs, rejection, labels, process, node, service, instances, unconfirmed, reads, unchanged } = report;
  const end = path.lastIndexOf('/') + 1;
  const prefix = path.slice(SUBSCRIBERS_PREFIX.length, end);
  const name = decodeName(path.slice(end).replace(/@.*/s, ''));
  const refuses = rejection === undefined ? {} : { [prefix]: rejection };
  return {
    name,
    labels,
    runs: { [prefix]: runs },
    refuses,
    process,
    node,
    service,
    restartsAtOnce: report.restartsAtOnce === true,
    ...(instances && { instances }),
    ...(unconfirmed === true && { isUnconfirmed: true }),
    ...(reads && { reads }),
    ...(unchanged === true && { unchanged: [prefix] }),
  };
}

function parseTemplateReport(path: string, text: string): ReportContent | undefined {
  const fields = parseObjectOrEmpty(text);
  // A renderer omits empty fields.
  const { runs = {}, refuses = {}, reads, unchanged } = fields;
  const report = parseReleaseReport(runs, refuses);
  if (report === undefined) return undefined;
  const isUnconfirmed = hasUnverifiedReload(fields);
  return {
    ...report,
    name: parsePublisherNode(path),
    labels: {},
    ...(isUnconfirmed && { isUnconfirmed }),
    ...(isStringList(reads) && { reads }),
    ...(isStringList(unchanged) && { unchanged }),
  };
}

/** Groups reports by each configuration prefix that they mention. */
export function groupReports(reports: Iterable<InstanceReport>): Map<string, InstanceReport[]> {
  const groups = new Map<string, InstanceReport[]>();
  for (const report of reports) {
    for (const prefix of Object.keys({ ...report.runs, ...report.refuses })) append(groups, prefix, report);
  }
  return groups;
}

/**
 * Returns subscribers sorted by name. All of a renderer's templates, plus any application with the same name, count as
 * one subscriber.
 */
export function listSubscribers(state: ReleaseState, reports: Iterable<InstanceReport>): Subscriber[] {
  const prefix = decodeUtf8(state.prefix);
  if (prefix === undefined) return [];
  const byName = new Map<string, SubscriberPart>();
  for (const { name, labels, runs, refuses, entry, reporter, isUnconfirmed, reads, unchanged } of reports) {
    if (runs[prefix] === undefined && refuses[prefix] === undefined) continue;
    const part = {
      name,
      labels,
      runs: runs[prefix] ?? 0,
      rejection: refuses[prefix],
      entry,
      reporters: [reporter],
      ...(isUnconfirmed && { isUnconfirmed }),
      reads: selectReads(reads, prefix),
      ...(unchanged?.includes(prefix) && { isUnchanged: true }),
    };
    const other = byName.get(name);
    byName.set(name, other === undefined ? part : mergeParts(part, other));
  }
  return Array.from(byName.values(), (part) => {
    const { stable, canary } = assignRelease(state, part);
    return { ...part, due: canary ?? stable };
  }).sort((a, b) => (a.name < b.name ? -1 : 1));
}

type SubscriberPart = Omit<Subscriber, 'due'>;

/**
 * A subscriber runs a release once all its parts do. The newest rejection wins, so that a canary rejection is never
 * hidden.
 */
function mergeParts(a: SubscriberPart, b: SubscriberPart): SubscriberPart {
  const order =
    (a.rejection?.release ?? -1) - (b.rejection?.release ?? -1) || a.entry.modRevision - b.entry.modRevision;
  const labels = { ...a.labels, ...b.labels };
  const reporters = [...a.reporters, ...b.reporters];
  const isUnconfirmed = a.isUnconfirmed || b.isUnconfirmed;
  return {
    ...(order >= 0 ? a : b),
    ...(isUnconfirmed && { isUnconfirmed }),
    labels,
    reporters,
    runs: Math.min(a.runs, b.runs),
    reads: mergeReads(a.reads, b.reads),
    ...((a.isUnchanged || b.isUnchanged) && { isUnchanged: a.isUnchanged === b.isUnchanged }),
  };
}

/** Whether several processes report under the subscriber's name. Only a configuration's own reports identify a process. */
export function hasSharedName({ reporters }: Subscriber): boolean {
  const scoped = reporters.filter(({ key }) => key.startsWith(SUBSCRIBERS_PREFIX));
  return new Set(scoped.map(({ process }) => process)).size > 1;
}

/** A subscriber can run the right release and still reject drift in the keys. */
export const isInSync = ({ runs, due, rejection }: Subscriber): boolean => runs === due && rejection === undefined;

export type CanaryFailure =
  | { readonly kind: 'rejected'; readonly name: string; readonly why: string }
  /** The canary changes the output of none of its instances, so it proves nothing. */
  | { readonly kind: 'unchanged' }
  /** The remaining two failures may resolve over time. */
  | { readonly kind: 'no-instances' }
  | { readonly kind: 'pending'; readonly names: readonly string[] };

/** Returns why the canary is not ready for promotion, or undefined if all its instances run it. */
export function findCanaryFailure(
  { prefix, canary }: CanaryState,
  subscribers: readonly Subscriber[],
): CanaryFailure | undefined {
  const canaries = subscribers.filter((subscriber) => isCanary(canary, prefix, subscriber));
  if (canaries.length === 0) return { kind: 'no-instances' };
  for (const { name, rejection } of canaries) {
    if (rejection?.release === canary.release) return { kind: 'rejected', name, why: rejection.why };
  }
  const names = canaries.filter(({ runs }) => runs !== canary.release).map(({ name }) => name);
  if (names.length > 0) return { kind: 'pending', names };
  return canaries.every(({ isUnchanged }) => isUnchanged) ? { kind: 'unchanged' } : undefined;
}
