/** The problems of a service's instances, and the services that were taken out of use on purpose. */
import type { Fleet } from '../fleet/fleet.ts';
import type { InstanceStatus } from '../fleet/instance-status.ts';
import type { NodeStatus } from '../fleet/node-status.ts';
import { DEFAULT_ROOTS } from '../fleet/records.ts';
import type { ReportedFile } from '../fleet/route-renderers.ts';
import { hasOnlyZeroWeights, type ServiceStatus } from '../fleet/service-status.ts';
import { compareNames } from '../grouping.ts';
import type { ServiceProblem } from './problem.ts';
import type { ProblemRecords } from './sources.ts';

/** Whatever happens to an instance that was taken out of use is planned maintenance. */
const isOutOfUse = ({ state, isInUse, drainedNodes }: InstanceStatus): boolean =>
  !isInUse && (state === 'draining' || state === 'maintenance' || drainedNodes !== undefined);

export function listServiceProblems(
  service: ServiceStatus,
  nodes: readonly NodeStatus[],
  { roots, wasRead }: Pick<ProblemRecords, 'roots' | 'wasRead'>,
): ServiceProblem[] {
  const common = { service, severity: service.healthy === 0 ? 'critical' : 'warning' } as const;
  const instances = service.instances.filter((instance) => !isOutOfUse(instance));
  const select = (
    kind: Extract<ServiceProblem, { instance: unknown }>['kind'],
    test: (instance: InstanceStatus) => boolean,
  ): ServiceProblem[] => instances.filter(test).map((instance) => ({ ...common, kind, instance }));
  const reported = [
    ...select('unhealthy', ({ state, checks }) => state === 'failing' || checks.length > 0),
    ...select('invalid', ({ errors }) => errors.length > 0).map((each) => ({ ...each, severity: 'warning' as const })),
  ];
  // The other problems follow from missing keys, which may be in a layout that was not read.
  if (!roots.every((root) => wasRead(`${root}${service.name}/`))) return reported;
  // Renderers use the default layouts.
  if (service.total === 0)
    return roots.some((root) => DEFAULT_ROOTS.includes(root)) ? [{ ...common, kind: 'empty' }] : [];
  const lost = service.lost.filter(({ node }) => !nodes.some(({ name, isDrained }) => isDrained && name === node));
  const weightless = hasOnlyZeroWeights(instances) ? select('weightless', ({ isInUse }) => isInUse) : [];
  return [
    ...reported,
    ...select('expired', ({ state }) => state === 'expired'),
    ...lost.map((each): ServiceProblem => ({ ...common, ...each, kind: 'lost' })),
    ...weightless.map((each) => ({ ...each, severity: 'critical' as const })),
  ];
}

export interface IdleService {
  readonly name: string;
  /** `drained` includes maintenance. `stopped` means that it has no instances, and that its routes answer 503 for a while. */
  readonly cause: 'drained' | 'stopped';
}

/** These services are not problems, but their clients get errors, so they must not be called healthy. */
export function listIdleServices({ services }: Pick<Fleet, 'services'>, files: readonly ReportedFile[]): IdleService[] {
  const stopped = new Set(files.flatMap(({ record }) => record?.routing?.retained.map(({ service }) => service) ?? []));
  for (const { name } of services) stopped.delete(name);
  const drained = services.filter(({ instances }) => instances.length > 0 && instances.every(isOutOfUse));
  return [
    ...drained.map(({ name }): IdleService => ({ name, cause: 'drained' })),
    ...[...stopped].sort(compareNames).map((name): IdleService => ({ name, cause: 'stopped' })),
  ];
}
