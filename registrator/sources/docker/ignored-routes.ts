/** Logs and reports the route settings of containers and Swarm services that apply to no port. */
import type { Logger } from '../../../lib/log/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import type { ContainerReport } from './services.ts';

export class IgnoredRoutes {
  readonly #log: Logger;
  /** Keyed by container or Swarm service ID. */
  readonly #problems = new Map<string, readonly ReportedProblem[]>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** Logs only the problems that the previous report for `id` did not have. */
  report(id: string, subject: string, { ports, routeProblems = [], intendedNames = [] }: ContainerReport): void {
    const known = this.get(id);
    for (const { reason } of routeProblems) {
      if (!known.some((problem) => problem.reason === reason)) this.#log.warn({ subject, reason }, 'route not applied');
    }
    const registered = ports.flatMap((port) => port.services.map(({ name }) => name));
    const services = registered.length > 0 ? registered : intendedNames;
    const problems = routeProblems.map((problem) => ({ subject, ...problem, services }));
    if (problems.length === 0) this.forget(id);
    else this.#problems.set(id, problems);
  }

  get(id: string): readonly ReportedProblem[] {
    return this.#problems.get(id) ?? [];
  }

  forget(id: string): void {
    this.#problems.delete(id);
  }
}
