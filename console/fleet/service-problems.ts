/** The problems of a service's instances, as one sentence. */
import { type InstanceStatus, parseTime } from '../../model/fleet/instance-status.ts';
import type { ServiceStatus } from '../../model/fleet/service-status.ts';
import { groupBy } from '../../model/grouping.ts';
import type { AnyProblem } from '../../model/problems/problem.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { buildPhrase } from './phrase.ts';
import {
  buildHeadline,
  type FleetProblem,
  formatNodeNames,
  type Headline,
  type ProblemOf,
  selectProblems,
  standFor,
  toHeadline,
  toSentence,
} from './problem-text.ts';
import { services } from './services.ts';
import { describeError, describeFailedCheck } from './summaries.ts';

type Summary = Headline & Pick<FleetProblem, 'why'>;
type ServiceSource = ProblemOf<'unhealthy' | 'expired' | 'lost' | 'invalid' | 'weightless' | 'empty' | 'hold'>;

export const getServiceName = (problem: ServiceSource): string =>
  problem.kind === 'hold' ? problem.hold.service : problem.service.name;

/** The most serious of the problems provides the words. */
export function describeServiceProblems(name: string, sources: readonly AnyProblem[]): FleetProblem {
  const summary =
    describeNoTraffic(name, sources) ??
    describeHolds(name, selectProblems(sources, 'hold')) ??
    describeUnhealthy(selectProblems(sources, 'unhealthy')) ??
    describeExpiry(selectProblems(sources, 'expired', 'lost')) ??
    describeInvalid(name, selectProblems(sources, 'invalid'));
  const routes = selectProblems(sources, 'outage').map(({ route }) => escapeInvisible(route.route));
  const outage = t('Requests for {routes} get 503.', { routes: formatNodeNames(routes) });
  const why = routes.length === 0 ? summary.why : [summary.why && toSentence(summary.why), outage].join(' ').trim();
  return { ...standFor(sources), ...summary, why, kind: 'service', subject: name, link: ['services', fromText(name)] };
}

function describeNoTraffic(name: string, sources: readonly AnyProblem[]): Summary | undefined {
  const [problem] = selectProblems(sources, 'empty', 'weightless');
  if (problem === undefined) return undefined;
  if (problem.kind === 'weightless')
    return { ...toHeadline(buildPhrase(t('*{name} receives no traffic*'), { name })), why: t('All weights are 0.') };
  const why = t('Templates on {nodes} use it.', { nodes: formatNodeNames(problem.service.usedBy) });
  return { ...toHeadline(buildPhrase(t('*{name} has no instances*'), { name })), why };
}

function describeHolds(name: string, holds: readonly ProblemOf<'hold'>[]): Summary | undefined {
  const [first] = holds;
  if (first === undefined) return undefined;
  const n = new Set(holds.flatMap(({ hold }) => hold.instances)).size;
  const all = services.value.find((service) => service.name === name)?.total ?? n;
  const nodes = formatNodeNames(holds.map(({ node }) => node.name));
  return {
    ...buildHeadline(
      t('*{name} is held*'),
      t('*{name} has been held* since {time}'),
      { name },
      parseTime(first.hold.since),
    ),
    why: t('{n} of {all} instances expired, but still receive traffic from {nodes}.', { n, all, nodes }),
  };
}

function describeUnhealthy(problems: readonly ProblemOf<'unhealthy'>[]): Summary | undefined {
  const service = problems[0]?.service;
  if (service === undefined) return undefined;
  const instances = problems.map(({ instance }) => instance);
  const times = instances.flatMap(({ since }) => since ?? []);
  const since = times.length === 0 ? undefined : times.reduce((a, b) => Math.min(a, b));
  const values = { name: service.name, n: instances.length, all: service.total };
  return { ...buildHeadline(...selectMessages(service, instances), values, since), why: describeFailures(instances) };
}

function selectMessages(service: ServiceStatus, failing: readonly InstanceStatus[]): [plain: string, withTime: string] {
  if (service.healthy === 0) return [t('*{name} is down*'), t('*{name} has been down* since {time}')];
  return failing.length === 1
    ? [
        t('*1 of {all} {name} instances is unhealthy*'),
        t('*1 of {all} {name} instances has been unhealthy* since {time}'),
      ]
    : [
        t('*{n} of {all} {name} instances are unhealthy*'),
        t('*{n} of {all} {name} instances have been unhealthy* since {time}'),
      ];
}

/** Returns the most common check output. */
function describeFailures(instances: readonly InstanceStatus[]): string {
  const texts = instances.flatMap(({ checks: [first], detail }) => (first ? describeFailedCheck(first) : detail || []));
  return [...groupBy(texts, (text) => text)].sort(([, a], [, b]) => b.length - a.length)[0]?.[0] ?? '';
}

function describeExpiry(problems: readonly ProblemOf<'expired' | 'lost'>[]): Summary | undefined {
  const service = problems[0]?.service;
  if (service === undefined) return undefined;
  const { name, healthy, total } = service;
  const n = problems.reduce((sum, problem) => sum + (problem.kind === 'lost' ? problem.count : 1), 0);
  const text = healthy === 0 ? t('*{name} has no healthy instances*') : t('*{name} has lost {n} of {all} instances*');
  const names = problems.flatMap((problem) => (problem.kind === 'lost' ? problem.node : problem.instance.node) ?? []);
  const why = names.length === 0 ? '' : t('Registrations from {nodes} expired.', { nodes: formatNodeNames(names) });
  return { ...toHeadline(buildPhrase(text, { name, n, all: total })), why };
}

function describeInvalid(name: string, problems: readonly ProblemOf<'invalid'>[]): Summary {
  const error = problems[0]?.instance.errors[0];
  return {
    ...toHeadline(buildPhrase(t('*{name} has an invalid record*'), { name })),
    why: error === undefined ? '' : describeError(error),
  };
}
