import { type AgentService, fullName, type ServiceSet } from '../../../registrator/service/service.ts';

/** Returns ordinary maps, so that every reader recomputes its result from scratch. */
export function toServiceSet(list: () => Iterable<AgentService>): ServiceSet {
  const services = () => new Map(Array.from(list(), (service) => [fullName(service), service]));
  return { services, liveServices: services };
}
