/** Matches findings with the declared routes. */
import { groupBy } from '../grouping.ts';
import { isRouteProblem, type RouteOutcome, type RouteStatus } from './route-status.ts';
import { listFailing, type ServiceFinding } from './traffic.ts';
import { omitOptions } from '../routes/route.ts';

export interface JudgedRoute extends RouteStatus {
  /** What real requests show. */
  readonly findings: readonly ServiceFinding[];
}

/** Whether any load balancer accepts the declaration. */
export const isAccepted = ({ outcomes }: RouteStatus): boolean => !outcomes.every(({ state }) => isRouteProblem(state));

export function addFindings(statuses: readonly RouteStatus[], findings: readonly ServiceFinding[]): JudgedRoute[] {
  const byRoute = groupBy(findings, ({ service, route }) => `${service} ${route}`);
  return statuses.map((status) => {
    // A finding names its route without the options.
    const own = byRoute.get(`${status.service} ${omitOptions(status.route)}`) ?? [];
    return { ...status, findings: isAccepted(status) ? own : [] };
  });
}

/** A route that fails as a whole is not called active. */
export function listShownOutcomes({ outcomes, findings }: JudgedRoute): readonly RouteOutcome[] {
  return listFailing(findings).routes.length === 0 ? outcomes : outcomes.filter(({ state }) => state !== 'active');
}
