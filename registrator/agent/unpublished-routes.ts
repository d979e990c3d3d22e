/** Reports routes that no renderer can see, because the agent does not or may not write the layout that holds them. */
import type { Logger } from '../../lib/host/log.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import type { Layout } from '../layouts/layout.ts';
import { hasRouteLayout, MISSING_ROUTE_LAYOUT, ROUTE_ROOT } from '../layouts/route-layout.ts';
import type { Service } from '../service/service.ts';

const DENIED = `the agent's user needs readwrite permission on ${ROUTE_ROOT}`;

export class UnpublishedRoutes {
  readonly #configuredLayouts: readonly Layout[];
  readonly #log: Logger;
  #routedNames: readonly string[] = [];
  /** Why no route is published, or undefined if routes are published or there are none. */
  #reason: string | undefined;

  constructor(configuredLayouts: readonly Layout[], log: Logger) {
    this.#configuredLayouts = configuredLayouts;
    this.#log = log;
  }

  /** Call before each write, with the layouts that the agent is permitted to write. */
  update(services: Iterable<Service>, permitted: readonly Layout[]): void {
    const names = new Set<string>();
    for (const { name, routes } of services) if (routes !== undefined) names.add(name);
    this.#routedNames = [...names];
    const cause = hasRouteLayout(this.#configuredLayouts) ? DENIED : MISSING_ROUTE_LAYOUT;
    const reason = names.size === 0 || hasRouteLayout(permitted) ? undefined : cause;
    if (reason !== undefined && reason !== this.#reason) this.#log.warn({ reason }, 'routes have no effect');
    this.#reason = reason;
  }

  /** `denials` holds the permission errors of individual services, which the writer has already logged. */
  listProblems(denials: ReadonlyMap<string, string>): ReportedProblem[] {
    const services = this.#routedNames.filter((name) => this.#reason !== undefined || denials.has(name));
    if (services.length === 0) return [];
    const reason = this.#reason ?? denials.get(services[0]!)!;
    return [{ subject: 'routes', reason: `they have no effect: ${reason}`, services }];
  }
}
