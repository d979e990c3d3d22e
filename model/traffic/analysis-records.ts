/**
 * The records of a canary analysis. Its owner writes one leased record, and each load balancer answers with its counts under
 * the same lease, so everything disappears with the owner.
 */
import { isIntegerUpTo, isObject, isOneOf, isString, isStringList, parseObjectOrEmpty } from '../json.ts';
import type { Evidence, Tally } from './judge.ts';
import { ANALYSES_PREFIX } from './prefix.ts';
import { FAILURE_KINDS, type FailureKind, isTally } from './records.ts';

/** Also how long a load balancer applies an analysis without reaching the store. */
export const ANALYSIS_TTL_SECONDS = 10;

const STEPS = ['waiting', 'trickle', 'sample'] as const;
export type AnalysisStep = (typeof STEPS)[number];

/** Says which instances are the canaries. They must also have registered after the analysis began. */
export interface AnalysisScope {
  /** Whether an existing instance becomes a canary by restarting. */
  readonly restarts: boolean;
  /** Default: any instance. */
  readonly ids?: readonly string[] | undefined;
}

export interface AnalysisProgress {
  readonly step: AnalysisStep;
  /** The probability that a request goes to the canaries. */
  readonly share: number;
  /** `own` are the canaries' requests, and `others` those of the baseline. */
  readonly evidence: Evidence;
}

export interface AnalysisRecord extends AnalysisScope, AnalysisProgress {
  readonly service: string;
  /** The revision that created the record. It identifies the analysis. */
  readonly since: number;
}

/** What one load balancer has counted since it learned of the analysis. */
export interface AnalysisReport {
  readonly node: string;
  /** Changes when the counts start again from zero. */
  readonly epoch: string;
  readonly evidence: Evidence;
  /** The most frequent kind of the canaries' failures. */
  readonly cause: FailureKind;
  /** The requests that are in progress. */
  readonly ownOpen: number;
  readonly othersOpen: number;
  /** The service's requests in the last ten seconds and in the last three. A client that leaves is no failure here. */
  readonly recent: Tally;
  readonly latest: Tally;
  /** Per second. */
  readonly rate: number;
  /** The numbers of instances that receive requests. */
  readonly baseline: number;
  readonly canaries: number;
  /** The share that the canaries' weights would give them. */
  readonly fullShare: number;
}

export const VERDICT_OUTCOMES = {
  passed: 'accepted',
  failing: 'rejected',
  hanging: 'rejected',
  stopped: 'rejected',
  idle: 'not-judged',
  'too-few-requests': 'not-judged',
  inconclusive: 'not-judged',
  uncounted: 'not-judged',
  'baseline-stopped': 'not-judged',
  'baseline-failing': 'not-judged',
  interrupted: 'not-judged',
  denied: 'not-judged',
  busy: 'not-judged',
} as const;

export interface AnalysisVerdict {
  readonly reason: keyof typeof VERDICT_OUTCOMES;
  /** For `hanging`, the failures are the requests that were still waiting. */
  readonly evidence: Evidence;
  readonly cause: FailureKind;
}

export const isRejection = ({ reason }: AnalysisVerdict): boolean => VERDICT_OUTCOMES[reason] === 'rejected';

export const formatAnalysisKey = (service: string): string => `${ANALYSES_PREFIX}${service}/current`;
/** Exists only for a moment, so that the history has it. */
export const formatVerdictKey = (service: string): string => `${ANALYSES_PREFIX}${service}/verdict`;
/** Within the owner's permissions, because a store lets nobody use a lease that has keys which they may not write. */
export const formatReportsPrefix = (service: string): string => `${ANALYSES_PREFIX}${service}/reports/`;

/** These keys change every second during an analysis. */
export const isAnalysisUpdate = (key: string): boolean =>
  key.startsWith(ANALYSES_PREFIX) && parseService(key, formatVerdictKey) === undefined;

export function isCanary(
  { since, restarts, ids }: AnalysisRecord,
  { id, created, modified = created }: { id: string; created: number; modified?: number },
): boolean {
  return (restarts ? modified : created) > since && (ids?.includes(id) ?? true);
}

function parseService(key: string, format: (service: string) => string): string | undefined {
  const [service = ''] = key.slice(ANALYSES_PREFIX.length).split('/');
  return service !== '' && key === format(service) ? service : undefined;
}

const isCount = (value: unknown): boolean => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);
const isAmount = (value: unknown): value is number => typeof value === 'number' && value >= 0;
const isEvidence = (value: unknown): value is Evidence => isObject(value) && [value.own, value.others].every(isTally);

/** Returns undefined for another key or an invalid value. */
export function parseAnalysis(key: string, text: string, since: number): AnalysisRecord | undefined {
  const service = parseService(key, formatAnalysisKey);
  if (service === undefined) return undefined;
  const { restarts, ids, step, share, evidence } = parseObjectOrEmpty(text);
  if (typeof restarts !== 'boolean' || !(ids === undefined || isStringList(ids))) return undefined;
  if (!isOneOf(step, STEPS) || !isAmount(share) || !isEvidence(evidence)) return undefined;
  return { service, since, restarts, ids, step, share, evidence };
}

export function parseVerdict(key: string, text: string): (AnalysisVerdict & { service: string }) | undefined {
  const service = parseService(key, formatVerdictKey);
  if (service === undefined) return undefined;
  const { reason, evidence, cause } = parseObjectOrEmpty(text);
  const reasons = Object.keys(VERDICT_OUTCOMES) as AnalysisVerdict['reason'][];
  return isOneOf(reason, reasons) && isEvidence(evidence) && isOneOf(cause, FAILURE_KINDS)
    ? { service, reason, evidence, cause }
    : undefined;
}

export function parseAnalysisReport(text: string): AnalysisReport | undefined {
  const fields = parseObjectOrEmpty(text);
  return isReport(fields) ? fields : undefined;
}

function isReport(value: unknown): value is AnalysisReport {
  if (!isObject(value)) return false;
  const { node, epoch, evidence, cause, ownOpen, othersOpen, recent, latest, rate, baseline, canaries, fullShare } =
    value;
  return (
    [node, epoch].every(isString) &&
    isEvidence(evidence) &&
    isOneOf(cause, FAILURE_KINDS) &&
    [recent, latest].every(isTally) &&
    [ownOpen, othersOpen, baseline, canaries].every(isCount) &&
    [rate, fullShare].every(isAmount)
  );
}
