/** The services that fail real requests, as problems. */
import { computed } from '@preact/signals';
import { listFailing } from '../../model/fleet/traffic.ts';
import { describeFinding } from '../../model/traffic/finding-text.ts';
import type { Finding } from '../../model/traffic/records.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { pluralize, t } from '../text/text.ts';
import { buildPhrase, formatPastTime, toPlainText } from './phrase.ts';
import { type FleetProblem, withPeriod } from './problems.ts';
import { countByState, type FleetService, services } from './services.ts';
import { explainUnknownFindings, findingsByService } from './traffic.ts';

/** At most one for each service. A service that is down already has a problem that explains its failing requests. */
export const trafficProblems = computed((): FleetProblem[] => {
  const down = new Set(services.value.filter(isDown).map(({ name }) => name));
  return [...findingsByService.value].flatMap(([name, own]) => (down.has(name) ? [] : findTrafficProblem(name, own)));
});

export const trafficWarning = computed(() =>
  explainUnknownFindings(services.value.filter(hasRoutes).map(({ name }) => name)),
);

const isDown = (service: FleetService): boolean =>
  countByState(service, 'up') === 0 && countByState(service, 'failing') > 0;

const hasRoutes = ({ instances }: FleetService): boolean =>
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

/** `findings` are sorted oldest first, and not empty. */
function findTrafficProblem(name: string, findings: readonly Finding[]): FleetProblem {
  const { routes, instances } = listFailing(findings);
  const worst = findings.find(({ instance }) => instance === undefined) ?? findings[0]!;
  const [plain, withTime] = selectHeadlines(routes.length, instances.length);
  const values = {
    name: escapeInvisible(name),
    route: escapeInvisible(worst.route),
    id: escapeInvisible(worst.instance ?? ''),
    n: routes.length || instances.length,
    time: formatPastTime(worst.sinceMs),
  };
  return {
    kind: 'service',
    level: routes.length > 0 ? 'bad' : 'warn',
    subject: name,
    since: worst.sinceMs,
    title: toPlainText(buildPhrase(plain, values)),
    sentence: withPeriod(buildPhrase(withTime, values)),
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
