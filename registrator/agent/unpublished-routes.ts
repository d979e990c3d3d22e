/** Reports routes that no renderer can see, because the agent does not or may not write the layout that holds them. */
import type { Logger } from '../../lib/log/log.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import type { Layout } from '../layouts/layout.ts';
import { hasRouteLayout, MISSING_ROUTE_LAYOUT, ROUTE_ROOT } from '../layouts/route-layout.ts';
import type { AgentService, ServiceSet } from '../service/service.ts';

const DENIED = `the agent's user needs readwrite permission on ${ROUTE_ROOT}`;

export class UnpublishedRoutes {
  readonly #configuredLayouts: readonly Layout[];
  readonly #log: Logger;
  /** Undefined before the first write, and therefore on a replica that has never led. */
  #services: ServiceSet | undefined;
  /** Why no route is published, or undefined if routes are published or there are none. */
  #reason: string | undefined;

  constructor(configuredLayouts: readonly Layout[], log: Logger) {
    this.#configuredLayouts = configuredLayouts;
    this.#log = log;
  }

  /** Call before each write, with the layouts that the agent is permitted to write. */
  update(services: ServiceSet, permitted: readonly Layout[]): void {
    this.#services = services;
    const cause = hasRouteLayout(this.#configuredLayouts) ? DENIED : MISSING_ROUTE_LAYOUT;
    const reason =
      hasRouteLayout(permitted) || listRoutedNames(services.liveServices()).length === 0 ? undefined : cause;
    if (reason !== undefined && reason !== this.#reason) this.#log.warn({ reason }, 'routes have no effect');
    this.#reason = reason;
  }

  /** `denials` holds the permission errors of individual services, which the writer has already logged. */
  listProblems(denials: ReadonlyMap<string, string>): ReportedProblem[] {
    if (this.#services === undefined || (this.#reason === undefined && denials.size === 0)) return [];
    const services = listRoutedNames(this.#services.services()).filter(
      (name) => this.#reason !== undefined || denials.has(name),
    );
    if (services.length === 0) return [];
    const reason = this.#reason ?? denials.get(services[0]!)!;
    return [{ subject: 'routes', reason: `they have no effect: ${reason}`, services }];
  }
}

function listRoutedNames(services: ReadonlyMap<string, AgentService>): string[] {
  const names = new Set<string>();
  for (const { name, routes } of services.values()) if (routes !== undefined) names.add(name);
  return [...names];
}
