/** Derives events from what renderers report about files, routes, requests and certificates, and from node records. */
import { type CertificateReport, describeProblem } from '../certificate-report.ts';
import { getRecordName, isPathOf, parseRecordKey } from '../certificates/record-keys.ts';
import { parseEnvelope } from '../certificates/records.ts';
import { NODES_PREFIX, parseNodeKey, parseNodeRecord } from '../fleet/node-record.ts';
import { adaptLabel, isRouteProblem, ROUTE_STATE_LABELS, type RouteState } from '../fleet/route-status.ts';
import { InvalidRecord } from '../invalid-record.ts';
import { PUBLISHED_PREFIX, parsePublishedTemplate, parsePublisherNode } from '../renderer-report.ts';
import { parseVerdict, VERDICT_OUTCOMES } from '../traffic/analysis-records.ts';
import { describeVerdict } from '../traffic/analysis-text.ts';
import { describeFinding } from '../traffic/finding-text.ts';
import { parseTrafficRecord, type RouteVerdict } from '../traffic/records.ts';
import {
  areClose,
  createEvent,
  type EventFields,
  type EventKind,
  joinWrites,
  type TimelineChange,
  type TimelineEvent,
  toKeyText,
} from './event.ts';
import { omitOptions } from '../routes/route.ts';

/** What a report says about one subject. An event is a change of `state`. */
interface Condition extends Pick<EventFields, 'service' | 'detail'> {
  readonly subject: string;
  readonly nodes: readonly string[];
  readonly id: string;
  /** Empty if all is well. Undefined while it is undecided, which leaves the previous state in force. */
  readonly state: string | undefined;
  readonly problem: EventKind;
  readonly recovery?: EventKind;
  /** The event if the subject disappears from a report. */
  readonly removal?: EventKind;
}

/** The route has no instance in use, whether or not any is still registered. */
const isEmptyState = (state: string): boolean => state === 'unavailable' || state === 'retained';

const isSameState = (a: string, b: string): boolean => a === b || (isEmptyState(a) && isEmptyState(b));

/** `changes` are in order of revision. */
export function listReportEvents(changes: readonly TimelineChange[]): TimelineEvent[] {
  const conditions = new Map<string, ReadonlyMap<string, Condition>>();
  const lostProcesses = new Set<string>();
  const events = changes.flatMap((change) => [
    ...compareReports(change, conditions),
    ...readFinding(change),
    ...readVerdict(change),
    ...readCertificate(change),
    ...readNode(change, lostProcesses),
  ]);
  return mergeAcrossNodes(events);
}

function compareReports(change: TimelineChange, known: Map<string, ReadonlyMap<string, Condition>>): TimelineEvent[] {
  const key = toKeyText(change.key);
  const index = (value: string | undefined) => new Map(listConditions(key, value ?? '').map((each) => [each.id, each]));
  const before = known.get(key) ?? index(change.before);
  const after = index(change.after);
  const events: TimelineEvent[] = [];
  const add = (kind: EventKind | undefined, { problem, service, subject, nodes, detail }: Condition): void => {
    const fields = { ...(service !== undefined && { service }), subject, nodes };
    if (kind !== undefined) events.push(createEvent(kind, change, kind === problem ? { ...fields, detail } : fields));
  };
  for (const [id, condition] of after) {
    const previous = before.get(id)?.state ?? '';
    if (condition.state === undefined) after.set(id, { ...condition, state: previous });
    else if (!isSameState(condition.state, previous))
      add(condition.state === '' ? condition.recovery : condition.problem, condition);
  }
  // A report also ends when its renderer stops, which says nothing about its subjects.
  const isRendererGone = change.type === 'delete' && change.author.isExpiry;
  for (const [id, condition] of isRendererGone ? [] : before)
    if (!after.has(id) && (change.type === 'put' || condition.state === 'retained')) add(condition.removal, condition);
  known.set(key, after);
  return events;
}

function listConditions(key: string, value: string): Condition[] {
  if (key.startsWith(PUBLISHED_PREFIX)) return listFileConditions(parsePublisherNode(key), value);
  const record = parseTrafficRecord(key, value);
  if (record?.kind !== 'routes') return [];
  const { service, node, routes, certificates } = record;
  return [
    ...routes.map((verdict) => toRouteCondition(service, node, verdict)),
    ...listCertificateConditions(node, certificates),
  ];
}

function toRouteCondition(service: string, node: string, { route, state, reason }: RouteVerdict): Condition {
  const known = state as RouteState;
  const isProblem = known === 'unserved' || isRouteProblem(known);
  return {
    // `partial` accompanies another state. A route with other options is the same route.
    id: `${state === 'partial' ? state : 'route'} ${omitOptions(route)}`,
    state: isProblem || isEmptyState(state) ? state : known === 'active' ? '' : undefined,
    // The last instance's own event says whether it left through a failure.
    problem: isEmptyState(state) ? 'route-emptied' : 'route-problem',
    recovery: 'route-recovered',
    ...(state !== 'partial' && { removal: 'route-removed' }),
    service,
    subject: route,
    nodes: [node],
    detail: isProblem ? [adaptLabel(ROUTE_STATE_LABELS[known], route), reason].filter(Boolean).join(': ') : '',
  };
}

function listCertificateConditions(node: string, report: CertificateReport | undefined): Condition[] {
  return (report?.entries ?? []).map((entry) => {
    const detail = describeProblem(entry);
    return {
      id: `certificate ${entry.name}`,
      state: detail !== undefined ? entry.state : entry.state === 'valid' ? '' : undefined,
      problem: 'certificate-problem',
      recovery: 'certificate-recovered',
      subject: entry.name,
      nodes: [node],
      detail,
    };
  });
}

function listFileConditions(node: string, value: string): Condition[] {
  const report = parsePublishedTemplate(value);
  if (report === undefined) return [];
  const { state, error, dest, resource, routing } = report;
  const fields = { subject: dest ?? resource, nodes: [node] };
  const certificates = listCertificateConditions(node, routing?.certificates);
  const described = new Set(certificates.map(({ detail }) => detail));
  const { certificateProblems = [], includeProblems = [], stateProblems = [] } = routing ?? {};
  const problems = [...certificateProblems, ...includeProblems, ...stateProblems].filter(
    (each) => !described.has(each),
  );
  // The rest of an error can differ with each retry, for example in the name of a temporary file.
  const failedStep = state === 'failed' ? `failed ${error?.split(':', 1)[0]}` : '';
  return [
    {
      id: 'file',
      state: state === 'waiting' ? undefined : failedStep,
      problem: 'file-failed',
      recovery: 'file-recovered',
      ...fields,
      detail: error,
    },
    ...certificates,
    ...problems.map(
      (detail): Condition => ({ id: detail, state: detail, problem: 'renderer-problem', ...fields, detail }),
    ),
  ];
}

function readFinding(change: TimelineChange): TimelineEvent[] {
  const isEnd = change.type === 'delete';
  const record = parseTrafficRecord(toKeyText(change.key), (isEnd ? change.before : change.after) ?? '');
  if (record?.kind !== 'finding' || (isEnd ? change.author.isExpiry : !change.created)) return [];
  const { service, finding } = record;
  const { node, route, instance, endpoints } = finding;
  const instances = instance === undefined ? [] : [{ name: service, id: instance, address: endpoints[0] }];
  const fields = { service, subject: route, nodes: [node], instances };
  const detail = isEnd ? undefined : describeFinding(finding);
  return [createEvent(isEnd ? 'finding-ended' : 'finding-started', change, { ...fields, detail })];
}

function readVerdict(change: TimelineChange): TimelineEvent[] {
  const verdict = parseVerdict(toKeyText(change.key), change.after ?? '');
  if (verdict === undefined) return [];
  const { service, reason } = verdict;
  return [createEvent(`analysis-${VERDICT_OUTCOMES[reason]}`, change, { service, detail: describeVerdict(verdict) })];
}

export function isCertificateKey(key: string): boolean {
  const path = parseRecordKey(key)?.path;
  return path !== undefined && isPathOf(path, 'acme', 'imported');
}

function readCertificate(change: TimelineChange): TimelineEvent[] {
  const key = toKeyText(change.key);
  const path = parseRecordKey(key)?.path;
  // Load balancers write back a record that is missing, so only a record without a summary is a deletion.
  if (path === undefined || !isCertificateKey(key) || change.type === 'delete') return [];
  const [before, after] = [change.before, change.after].map((value) => parseEnvelope(value ?? '')?.summary);
  if (JSON.stringify(before) === JSON.stringify(after)) return [];
  const subject = (after ?? before)?.names.join(', ') || getRecordName(path);
  if (after === undefined) return [createEvent('certificate-deleted', change, { subject })];
  const detail = `valid until ${new Date(after.validToMs).toISOString().replace(/\.\d+/, '')}`;
  return [
    createEvent(path.startsWith('acme/') ? 'certificate-issued' : 'certificate-imported', change, { subject, detail }),
  ];
}

function readNode(change: TimelineChange, lost: Set<string>): TimelineEvent[] {
  const key = change.key.startsWith(NODES_PREFIX) ? parseNodeKey(change.key) : undefined;
  if (key === undefined) return [];
  const nodes = [key.node];
  if (key.isLiveness) {
    if (change.created) return lost.delete(change.key) ? [createEvent('node-reachable', change, { nodes })] : [];
    if (!change.author.isExpiry) return [];
    lost.add(change.key);
    return [createEvent('node-unreachable', change, { nodes })];
  }
  const record = parseNodeRecord(change.after ?? change.before ?? '');
  if (record instanceof InvalidRecord || record.role !== 'renderer' || change.author.isExpiry) return [];
  if (change.type === 'delete') return [createEvent('renderer-stopped', change, { nodes })];
  return change.created ? [createEvent('renderer-started', change, { nodes })] : [];
}

/** Every load balancer reports the same route or certificate, and each process of a node has its own records. */
function mergeAcrossNodes(events: readonly TimelineEvent[]): TimelineEvent[] {
  const merged: TimelineEvent[] = [];
  const latest = new Map<string, number>();
  for (const event of events) {
    const { kind, service, subject, instances = [], nodes = [], detail } = event;
    const topic = JSON.stringify([kind.split('-', 1), service, subject ?? nodes, instances.map(({ id }) => id)]);
    const at = latest.get(topic) ?? -1;
    const last = merged[at];
    // Each load balancer has its own counts in a finding.
    const isSame = last?.kind === kind && (last.detail === detail || kind === 'finding-started');
    if (isSame && areClose(last.change, event.change))
      merged[at] = { ...last, ...joinWrites(last, [event]), nodes: [...new Set([...(last.nodes ?? []), ...nodes])] };
    else latest.set(topic, merged.push(event) - 1);
  }
  return merged;
}
