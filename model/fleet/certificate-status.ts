/** The operator's view of certificates: what the load balancers of each group report. Shown by the CLI and the console. */

import {
  CERTIFICATE_STATES,
  type CertificateEntry,
  type CertificateSource,
  type CertificateState,
  isCertificateProblem,
} from '../certificate-report.ts';
import { isPathOf, parseRecordKey } from '../certificates/record-keys.ts';
import { type CertificateSummary, parseEnvelope } from '../certificates/records.ts';
import { compareCodeUnits, groupBy } from '../grouping.ts';
import { isOneOf } from '../json.ts';
import { toWildcard } from '../routes/route.ts';
import { isTcpRoute } from '../routes/tcp-port.ts';
import type { ServiceRoutes } from '../traffic/records.ts';
import { addServiceReports, type LoadBalancer, listLoadBalancers, mayBelongTo } from './load-balancers.ts';
import type { NodeStatus } from './node-status.ts';
import type { ReportedFile } from './route-renderers.ts';

const STATE_LABELS: Readonly<Record<CertificateState, string>> = {
  expired: 'expired',
  missing: 'missing',
  unserved: 'not served',
  expiring: 'expires soon',
  pending: 'pending',
  unconfirmed: 'not confirmed',
  valid: 'valid',
  unused: 'unused',
};

/** The public part of a stored certificate. It is not authenticated, so it never makes a certificate look healthy. */
export interface StoredSummary extends CertificateSummary {
  readonly group: string;
  readonly source: 'imported' | 'acme';
}

export interface CertificateSources {
  readonly files: readonly ReportedFile[];
  readonly nodes: readonly NodeStatus[];
  readonly hasAllFiles: boolean;
  /** The records of the user's services, which stand in for the reports if those cannot all be read. */
  readonly verdicts?: readonly ServiceRoutes[] | undefined;
  /** Adds the certificates that no load balancer reports. */
  readonly stored?: readonly StoredSummary[] | undefined;
  readonly nowMs: number;
}

export interface CertificateDetail {
  readonly state: CertificateState;
  /** May contain text from users and CAs. */
  readonly text: string | undefined;
  /** The load balancers concerned. Empty if it applies to the whole group. */
  readonly nodes: readonly string[];
}

/** One name in one group. */
export interface CertificateStatus {
  readonly group: string;
  /** A host or wildcard. Comes from the store, so it may contain any character. */
  readonly name: string;
  /** That of the load balancer in the worst state, if they differ. */
  readonly source: CertificateSource | undefined;
  /** The earliest, if the load balancers have different certificates. */
  readonly expiresMs: number | undefined;
  /** The number of load balancers that are confirmed to serve it. */
  readonly served: number;
  /** The number of load balancers in the group. */
  readonly total: number;
  /** The worst state on any of them. */
  readonly state: CertificateState;
  /** Worst first. Omits the load balancers on which the certificate is valid or unused without a remark. */
  readonly details: readonly CertificateDetail[];
  /** When the issuer tries again. */
  readonly retryAtMs: number | undefined;
}

type Finding = Omit<CertificateEntry, 'name'> & { readonly node?: string; readonly isIssuer?: boolean };
type IndexedBalancer = LoadBalancer & { readonly entries: ReadonlyMap<string, readonly CertificateEntry[]> };

export const labelCertificateState = ({ state, source }: Pick<CertificateEntry, 'state' | 'source'>): string =>
  state === 'missing' && source === 'acme' ? 'not issued' : STATE_LABELS[state];

/** Returns undefined for any other key, and for a deleted certificate. */
export function parseStoredSummary(key: string, value: string): StoredSummary | undefined {
  const parsed = parseRecordKey(key);
  if (parsed === undefined || !isPathOf(parsed.path, 'imported', 'acme')) return undefined;
  const summary = parseEnvelope(value)?.summary;
  return summary && { ...summary, group: parsed.group, source: isPathOf(parsed.path, 'acme') ? 'acme' : 'imported' };
}

const compareStates = (a: Pick<Finding, 'state'>, b: Pick<Finding, 'state'>): number =>
  CERTIFICATE_STATES.indexOf(a.state) - CERTIFICATE_STATES.indexOf(b.state);

/** Sorted by group and name. */
export function buildCertificateStatuses(sources: CertificateSources): CertificateStatus[] {
  const { files, nodes, hasAllFiles, verdicts = [] } = sources;
  const balancers = listLoadBalancers(files, nodes);
  const statuses = mergeReports(balancers, sources);
  if (hasAllFiles) return statuses.sort(compareStatuses);
  const hosts = new Set(verdicts.flatMap(({ certificates }) => certificates?.entries.map(({ name }) => name) ?? []));
  const complete = { ...sources, hasAllFiles: true, stored: undefined };
  const own = mergeReports(addServiceReports(balancers, verdicts, nodes), complete).filter(({ name }) =>
    hosts.has(name),
  );
  const replaced = new Set(own.map(({ group, name }) => `${group}/${name}`));
  return [...own, ...statuses.filter(({ group, name }) => !replaced.has(`${group}/${name}`))].sort(compareStatuses);
}

const compareStatuses = (a: CertificateStatus, b: CertificateStatus): number =>
  compareCodeUnits(a.group, b.group) || compareCodeUnits(a.name, b.name);

function mergeReports(all: readonly LoadBalancer[], sources: CertificateSources): CertificateStatus[] {
  const balancers = all.map((balancer) => ({
    ...balancer,
    entries: groupBy(balancer.report?.entries ?? [], ({ name }) => name),
  }));
  const stored = groupBy(sources.stored ?? [], ({ group }) => group);
  const groups = new Set([...balancers.flatMap(({ group }) => group ?? []), ...stored.keys()]);
  return [...groups].flatMap((group) => {
    const members = balancers.filter((balancer) => mayBelongTo(balancer, group));
    const reported = new Set(members.flatMap(({ entries }) => [...entries.keys()]));
    const unreported = (stored.get(group) ?? [])
      .filter(({ names }) => !names.some((name) => reported.has(name)))
      .sort((a, b) => a.validToMs - b.validToMs);
    const summaries = new Map(unreported.flatMap((summary) => summary.names.map((name) => [name, summary])));
    return [...reported, ...summaries.keys()].map((name) => ({
      group,
      name,
      ...mergeFindings(collectFindings(name, members, summaries.get(name), sources), members.length),
    }));
  });
}

function collectFindings(
  name: string,
  members: readonly IndexedBalancer[],
  summary: StoredSummary | undefined,
  { hasAllFiles, nowMs }: CertificateSources,
): Finding[] {
  const listed = members.map(({ entries }) => {
    const covering = summary === undefined ? entries.get(toWildcard(name)) : undefined;
    return (entries.get(name) ?? covering?.filter(({ state }) => state !== 'unused'))?.toSorted(compareStates)[0];
  });
  const isStored = [summary, ...listed].some((each) => each?.source === 'acme' || each?.source === 'imported');
  const isUnused = summary === undefined && listed.every((entry) => (entry?.state ?? 'unused') === 'unused');
  const findings = members.map((member, index): Finding => {
    const entry = listed[index];
    const finding = entry ? assessEntry(entry, member, nowMs) : explainAbsence(member, isStored, isUnused);
    return { ...finding, node: member.name, isIssuer: member.report?.isIssuer === true && member.doubt === undefined };
  });
  if (!hasAllFiles) findings.push({ state: 'unconfirmed', detail: "the renderers' reports cannot all be read" });
  else if (members.length === 0)
    findings.push({ state: 'unconfirmed', detail: 'no load balancer of the group runs with --publish' });
  if (summary === undefined) return findings;
  const { source, validToMs } = summary;
  return [...findings, { state: validToMs < nowMs ? 'expired' : 'unused', source, expiresMs: validToMs }];
}

/** A problem in an outdated report still counts, but its good news does not. */
function assessEntry(entry: CertificateEntry, { doubt }: LoadBalancer, nowMs: number): Finding {
  const { source, expiresMs } = entry;
  const isKnown = isOneOf(entry.state, CERTIFICATE_STATES);
  const hasExpired = entry.state !== 'unused' && expiresMs !== undefined && expiresMs < nowMs;
  const state = hasExpired ? 'expired' : isKnown ? entry.state : 'unconfirmed';
  if (doubt !== undefined)
    return { source, expiresMs, state: isCertificateProblem(state) ? state : 'unconfirmed', detail: doubt };
  return { ...entry, state, detail: entry.detail ?? (isKnown ? undefined : `unknown state ${entry.state}`) };
}

function explainAbsence({ report, doubt }: LoadBalancer, isStored: boolean, isUnused: boolean): Finding {
  if (report === undefined || doubt !== undefined) return { state: 'unconfirmed', detail: doubt };
  if (report.omitted > 0) return { state: 'unconfirmed', detail: 'the report is truncated' };
  if (isUnused) return { state: 'unused' };
  if (isStored && report.access === 'denied') return { state: 'unserved', detail: 'permission denied' };
  if (isStored && report.access === 'no-key-file') return { state: 'unserved', detail: 'no key file' };
  return { state: 'unconfirmed', detail: 'the renderer does not report this name' };
}

/** Only the issuer knows that an order has failed and why, but the others are waiting for the same certificate. */
function shareOrderFailure(findings: readonly Finding[]): Finding[] {
  const cause = findings.find(({ isIssuer, source, detail }) => isIssuer && source === 'acme' && detail !== undefined);
  return findings.map((each) => {
    if (cause === undefined || cause.state === 'unserved' || each.detail !== undefined) return each;
    const isWaiting = cause.state === 'missing' && each.state === 'pending' && each.expiresMs === undefined;
    return isWaiting || each.state === cause.state ? { ...each, state: cause.state, detail: cause.detail } : each;
  });
}

function mergeFindings(findings: readonly Finding[], total: number): Omit<CertificateStatus, 'group' | 'name'> {
  const sorted = shareOrderFailure(findings).sort(compareStates);
  const findEarliest = (field: 'expiresMs' | 'retryAtMs'): number | undefined =>
    findings.flatMap((finding) => finding[field] ?? []).sort((a, b) => a - b)[0];
  const remarkable = sorted.filter(({ state, detail }) => detail !== undefined || !['valid', 'unused'].includes(state));
  const alike = groupBy(remarkable, ({ state, detail }) => JSON.stringify([state, detail]));
  const details = [...alike.values()].flatMap((own): CertificateDetail | [] => {
    const [first] = own;
    const nodes = own.flatMap(({ node }) => node ?? []);
    return first ? { state: first.state, text: first.detail, nodes: nodes.length === total ? [] : nodes } : [];
  });
  return {
    source: sorted.find(({ source }) => source !== undefined)?.source,
    expiresMs: findEarliest('expiresMs'),
    served: findings.filter(({ isServed }) => isServed === true).length,
    total,
    state: sorted[0]?.state ?? 'unconfirmed',
    details,
    retryAtMs: findEarliest('retryAtMs'),
  };
}

/** Returns '' for a route without a host. */
export const extractHost = (route: string): string => (isTcpRoute(route) ? '' : route.replace(/[/:].*/s, ''));

/**
 * Returns a function that finds the status for a host or route: that of the host itself, or else of its wildcard. If
 * several groups have one, it returns the worst.
 */
export function createCertificateFinder(
  statuses: readonly CertificateStatus[],
): (route: string) => CertificateStatus | undefined {
  const used = statuses.filter(({ state }) => state !== 'unused');
  const byName = groupBy(used, ({ name }) => name);
  return (route) => {
    const host = extractHost(route);
    const exact = byName.get(host) ?? [];
    const covering = byName.get(toWildcard(host))?.filter(({ group }) => !exact.some((each) => each.group === group));
    return [...exact, ...(covering ?? [])].sort(compareStates)[0];
  };
}
