/** The problems of declared routes, in words. */
import { adaptLabel, ROUTE_STATE_LABELS } from '../../model/fleet/route-status.ts';
import { groupBy } from '../../model/grouping.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { buildPhrase } from './phrase.ts';
import { type FleetProblem, type ProblemOf, standFor, toHeadline, toSentence } from './problem-text.ts';

type RouteSource = ProblemOf<'route' | 'outage'>;

/** One for each service, because one mistake often affects all of its routes. */
export function describeRouteProblems(all: readonly RouteSource[]): FleetProblem[] {
  return [...groupBy(all, ({ route }) => route.service)].flatMap(([service, own]): FleetProblem | [] => {
    const worst = own.find(({ severity }) => severity === 'critical') ?? own[0];
    if (worst === undefined) return [];
    const n = new Set(own.map(({ route }) => route.route)).size;
    const values = { name: escapeInvisible(service), route: escapeInvisible(worst.route.route), n };
    const text = n === 1 ? t('*The route {route} of {name} has a problem*') : t('*{n} routes of {name} have problems*');
    const [state, causes] =
      worst.kind === 'outage'
        ? (['unavailable', [worst.cause]] as const)
        : [worst.outcome.state, worst.outcome.reasons];
    const cause = escapeInvisible(`${adaptLabel(ROUTE_STATE_LABELS[state], worst.route.route)}: ${causes.join('; ')}`);
    return {
      ...standFor(own),
      ...toHeadline(buildPhrase(text, values)),
      kind: 'service',
      subject: service,
      why: toSentence(cause),
      link: ['services', fromText(service)],
    };
  });
}
