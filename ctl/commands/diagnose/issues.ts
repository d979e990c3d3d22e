/** Puts problems into the words and the JSON fields that `failing` prints. */
import { byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { shell } from '../../../core/util/shell-words.ts';
import { adaptLabel, ROUTE_STATE_LABELS } from '../../../model/fleet/route-status.ts';
import type { ServiceFinding } from '../../../model/fleet/traffic.ts';
import type {
  AnyProblem,
  RenderProblem,
  NodeProblem,
  RolloutProblem,
  RoutingProblem,
  ServiceProblem,
} from '../../../model/problems/problem.ts';
import { hasOutage } from '../../../model/rollouts/progress.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { openReader } from '../releases/releases.ts';
import { describeMember } from '../rollouts/format.ts';
import { type Explanation, explainCrash, explainHalt, explainOutage, explainShortage } from '../rollouts/problems.ts';
import { describeCertificate } from '../services/certificate-format.ts';
import { formatNameList, quote } from '../services/format.ts';
import { formatSince, suggestRemedy } from '../services/read-traffic.ts';
import { describeUnreachable, measureUnreachableSeconds } from '../services/unreachable.ts';

/** A failure on a specific host. */
export interface Issue {
  readonly kind:
    | 'service'
    | 'outage'
    | 'file'
    | 'node'
    | 'hold'
    | 'reader'
    | 'problem'
    | 'rollout'
    | 'configuration'
    | 'route'
    | 'traffic'
    | 'certificate'
    | 'include'
    | 'state';
  readonly name: string;
  readonly id?: string;
  /** The service that declares a route. */
  readonly service?: string;
  /** For a rollout, the name of the instance. For a configuration, its instances. For a route, the renderers concerned, or '' for all. */
  readonly host: string;
  /** The configuration prefix of a rollout. */
  readonly prefix?: string;
  readonly address?: string | undefined;
  readonly since?: string | undefined;
  readonly reasons: readonly string[];
}

/** The entry of an unreachable node stands for the instances that it has lost. */
export async function describeProblems(context: Context, problems: readonly AnyProblem[]): Promise<Issue[]> {
  const unreachable = problems.flatMap((each) => (each.kind === 'unreachable' ? each.node : []));
  const seconds = await measureUnreachableSeconds(context, unreachable);
  const listedNodes = new Set(unreachable.map(({ name }) => name));
  const findings = problems.flatMap((each) => (each.kind === 'traffic' ? each.finding : []));
  const describe = async (problem: AnyProblem): Promise<Issue[]> => {
    if (problem.kind === 'deletion')
      return [
        { kind: 'configuration', name: problem.prefix, host: problem.instances.join(', '), reasons: [problem.reason] },
      ];
    if (problem.kind === 'lost' || (problem.kind === 'expired' && listedNodes.has(problem.instance.node ?? '')))
      return [];
    if ('group' in problem) return describeRollout(context, problem);
    if ('file' in problem) return [describeFile(problem)];
    if ('node' in problem) return [describeNode(problem, seconds.get(problem.node.name))];
    if ('instance' in problem || problem.kind === 'empty') return describeService(problem);
    return [describeRouting(problem, findings)];
  };
  return (await Promise.all(problems.map(describe))).flat();
}

function describeService(problem: Exclude<ServiceProblem, { kind: 'lost' }>): Issue[] {
  const { name, usedBy } = problem.service;
  if (problem.kind === 'empty')
    return usedBy.map((host) => ({
      kind: 'outage',
      name,
      host,
      reasons: ['no instances, but a template uses the service'],
    }));
  const { id, node: host = '', address, since, checks, errors, detail, hasCrashed } = problem.instance;
  const forget = shell`if it is gone for good, run: rosterctl service forget ${[name]}`;
  if (problem.kind === 'expired') return [{ kind: 'outage', name, host, reasons: [`expired; ${forget}`], id }];
  if (problem.kind === 'weightless')
    return [{ kind: 'outage', name, host, reasons: ['no traffic: all weights of the service are 0'], id }];
  const common = { kind: 'service', name, id, host, address } as const;
  if (problem.kind === 'invalid')
    return [{ ...common, reasons: errors.map(({ key, reason }) => `invalid record ${key}: ${reason}`) }];
  const outputs = checks.map(({ check, output }) => `${check}: ${output}`);
  return [
    {
      ...common,
      since: since === undefined ? checks[0]?.since || undefined : new Date(since).toISOString(),
      reasons: outputs.length === 0 ? [detail || 'unhealthy'] : [...outputs, ...(hasCrashed ? [forget] : [])],
    },
  ];
}

const FILE_FAULTS = {
  differs: 'the file on disk differs from the rendered output',
  missing: 'the file is missing',
  unreadable: "the renderer's report cannot be read",
};

function describeFile(problem: RenderProblem): Issue {
  const { key, node: host, record } = problem.file;
  const name = record?.dest ?? record?.resource ?? key;
  if (problem.kind === 'proxy') return { kind: problem.topic, name, host, reasons: problem.reasons };
  if (problem.fault !== 'failed') return { kind: 'file', name, host, reasons: [FILE_FAULTS[problem.fault]] };
  return { kind: 'file', name, host, since: record?.failedAt, reasons: [record?.error ?? ''] };
}

function describeNode(problem: NodeProblem, unreachableSeconds: number | undefined): Issue {
  const { name: host } = problem.node;
  switch (problem.kind) {
    case 'unreachable':
      return {
        kind: 'node',
        name: host,
        host,
        reasons: [
          describeUnreachable(problem.node, unreachableSeconds),
          shell`if its processes are gone for good, run: rosterctl node forget ${[host]}`,
        ],
      };
    case 'hold': {
      const { service: name, since, instances } = problem.hold;
      return { kind: 'hold', name, host, since, reasons: [`holding expired instances: ${formatNameList(instances)}`] };
    }
    case 'agent':
      return { kind: 'problem', name: problem.report.subject, host, reasons: [problem.report.reason] };
    case 'stale': {
      const { reader: name, since, cause } = problem.staleness;
      return { kind: 'reader', name, host, since, reasons: [`stale (${cause})`] };
    }
  }
}

function describeRouting(problem: RoutingProblem, findings: readonly ServiceFinding[]): Issue {
  if (problem.kind === 'traffic') return describeTraffic(problem.finding, findings);
  if (problem.kind === 'certificate') {
    const { host: name, service, certificate } = problem;
    return { kind: 'certificate', name, service, host: '', reasons: [describeCertificate(certificate, Date.now())] };
  }
  const { route: name, service, outcomes } = problem.route;
  const outcome = problem.kind === 'route' ? problem.outcome : outcomes.find(({ state }) => state === 'unavailable');
  const reasons =
    problem.kind === 'route'
      ? problem.outcome.reasons.map(
          (reason) => `${adaptLabel(ROUTE_STATE_LABELS[problem.outcome.state], name)}: ${reason}`,
        )
      : [`${adaptLabel(ROUTE_STATE_LABELS.unavailable, name)}: ${problem.cause}`];
  return { kind: 'route', name, service, host: outcome?.renderers.join(', ') ?? '', reasons };
}

/** If the route fails as a whole, its remedy also applies to its instances. */
function describeTraffic(finding: ServiceFinding, all: readonly ServiceFinding[]): Issue {
  const { route: name, service, instance: id, node: host, endpoints, evidence } = finding;
  const whole = all.findLast((each) => each.instance === undefined && each.service === service && each.route === name);
  return {
    kind: 'traffic',
    name,
    service,
    ...(id !== undefined && { id, address: endpoints[0] }),
    host,
    since: formatSince(finding),
    reasons: [`${evidence ? 'at that time, ' : ''}${describeFinding(finding)}`, suggestRemedy(whole ?? finding)],
  };
}

async function describeRollout(context: Context, problem: RolloutProblem): Promise<Issue[]> {
  const { group } = problem;
  const { group: name, prefix } = group;
  const toIssues = (label: string, text: Explanation | undefined): Issue[] =>
    text
      ? [{ kind: 'rollout', name, prefix, host: text.instance, reasons: [label + text.summary, ...text.details] }]
      : [];
  if (problem.kind === 'halted') return toIssues('halted: ', explainHalt(group, problem.halt));
  if (problem.kind === 'blocked') return toIssues('blocked: ', explainShortage(group));
  if (problem.kind === 'crashing') return toIssues('', explainCrash(problem.crash));
  const released = hasOutage(group) && (await openReader(context).resolvePrefix(utf8ToByteString(prefix)));
  const details = released ? explainOutage(group, byteStringToUtf8(released)) : [];
  return toIssues('', { instance: problem.member.instance, summary: describeMember(problem.member), details });
}

function describeSubject({ kind, name, id, host, address, prefix, service }: Issue): string {
  if (kind === 'route') return `route ${quote(name)} of ${service}${host && ` on ${host}`}`;
  if (kind === 'traffic')
    return `requests for ${quote(name)} to ${service}${id === undefined ? '' : `/${id}`} on ${host}`;
  if (kind === 'certificate')
    return service === undefined ? `certificates for ${name} on ${host}` : `certificate for ${name} of ${service}`;
  if (kind === 'state') return `saved state of the load balancer on ${host}`;
  if (kind === 'include') return `include files for ${name} on ${host}`;
  if (kind === 'configuration') return `configuration ${name} on ${host}`;
  if (kind === 'node') return `node ${name}`;
  if (kind === 'rollout') return `rollout of ${name}${name === prefix ? '' : ` (${prefix})`} on ${host}`;
  return `${id === undefined ? name : `${name}/${id}`}${address === undefined ? '' : ` at ${address}`} on ${host}`;
}

export function formatIssue(issue: Issue): string[] {
  const { since, reasons } = issue;
  const head = `${describeSubject(issue)}${since === undefined ? '' : ` since ${since}`}`;
  return [head, ...reasons.flatMap((reason) => reason.split('\n').map((line) => `  ${line}`))].map(sanitizeForTerminal);
}
