/** The services that fail real requests, as problems. */
import type { ServiceStatus } from '../../model/fleet/service-status.ts';
import { computed } from '@preact/signals';
import { listFailing } from '../../model/fleet/traffic.ts';
import { groupBy } from '../../model/grouping.ts';
import { describeFinding } from '../../model/traffic/finding-text.ts';
import type { Finding } from '../../model/traffic/records.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { pluralize, t } from '../text/text.ts';
import { buildHeadline, type FleetProblem, type ProblemOf, standFor } from './problem-text.ts';
import { services } from './services.ts';
import { explainUnknownFindings } from './traffic.ts';

/** One for each service. */
export const describeTrafficProblems = (all: readonly ProblemOf<'traffic'>[]): FleetProblem[] =>
  [...groupBy(all, ({ finding }) => finding.service)].map(([name, own]) => describeFindings(name, own));

export const trafficWarning = computed(() =>
  explainUnknownFindings(services.value.filter(hasRoutes).map(({ name }) => name)),
);

const hasRoutes = ({ instances }: ServiceStatus): boolean =>
  instances.some(({ instance }) => instance?.routes !== undefined);

export const formatFinding = (finding: Finding): string =>
  escapeInvisible(t('On {node}, {finding}.', { node: finding.node, finding: describeFinding(finding) }));

/** `findings` are those of one service, and not empty. */
export function summarizeFindings(findings: readonly Finding[]): string {
  const { routes, instances } = listFailing(findings);
  return routes.length > 0
    ? pluralize(routes.length, '{n} route failing', '{n} routes failing')
    : pluralize(instances.length, '{n} instance failing requests', '{n} instances failing requests');
}

/** `sources` are sorted with the most serious first, and not empty. */
function describeFindings(name: string, sources: readonly ProblemOf<'traffic'>[]): FleetProblem {
  const findings = sources.map(({ finding }) => finding);
  const { routes, instances } = listFailing(findings);
  const worst = findings[0]!;
  const [plain, withTime] = selectHeadlines(routes.length, instances.length);
  const values = {
    name: escapeInvisible(name),
    route: escapeInvisible(worst.route),
    id: escapeInvisible(worst.instance ?? ''),
    n: routes.length || instances.length,
  };
  return {
    kind: 'service',
    ...standFor(sources),
    subject: name,
    ...buildHeadline(plain, withTime, values, worst.sinceMs),
    why: `${formatFinding(worst)} ${suggestRemedy(worst)}`,
    summary: summarizeFindings(findings),
    link: ['services', fromText(name)],
  };
}

function selectHeadlines(routes: number, instances: number): [plain: string, withTime: string] {
  if (routes === 1)
    return [t('*Requests for {route} are failing*'), t('*Requests for {route} have been failing* since {time}')];
  if (routes > 1)
    return [t('*{n} routes of {name} are failing*'), t('*{n} routes of {name} have been failing* since {time}')];
  if (instances === 1)
    return [t('*{name}/{id} is failing requests*'), t('*{name}/{id} has been failing requests* since {time}')];
  return [
    t('*{n} {name} instances are failing requests*'),
    t('*{n} {name} instances have been failing requests* since {time}'),
  ];
}

function suggestRemedy({ instance, cause, node }: Finding): string {
  if (cause === 'connection')
    return t('Check that the registered address and port are reachable from {node}.', { node: escapeInvisible(node) });
  if (instance === undefined) return t('Check the service’s dependencies, and roll back a recent change.');
  return t('Read the instance’s log. To stop its traffic, drain it.');
}
