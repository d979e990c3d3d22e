import { fullName, type Service, type ServiceSet } from '../../../registrator/service/service.ts';

/** Returns ordinary maps, so that every reader recomputes its result from scratch. */
export function toServiceSet(list: () => Iterable<Service>): ServiceSet {
  const services = () => new Map(Array.from(list(), (service) => [fullName(service), service]));
  return { services, liveServices: services };
}
