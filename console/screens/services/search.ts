/** Searches services by name, tag, node, zone, address, ID or route. Every word must match, in any order. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { parseRouteOrPlaceholder, type Route } from '../../../model/routes/route.ts';
import { matchesRoute, parseSearchTerms, type SearchTerm } from './search-terms.ts';

export interface ServiceMatch {
  readonly service: ServiceStatus;
  /** The matching instances. Empty if the service itself matched. */
  readonly instances: readonly InstanceStatus[];
  /** The routes, as declared, without which those instances would not match. */
  readonly routes: readonly string[];
}

interface SearchText {
  readonly service: string;
  readonly instances: readonly string[];
  /** The routes of all instances, by their declared text. */
  readonly routes: ReadonlyMap<string, Route | undefined>;
}

/** Keyed by identity: any change to a service produces a new object. */
const searchTextCache = new WeakMap<ServiceStatus, SearchText>();

const listDeclaredRoutes = ({ instance }: InstanceStatus): readonly string[] => instance?.routes ?? [];

export function searchServices(services: readonly ServiceStatus[], query: string): ServiceMatch[] {
  const terms = parseSearchTerms(query);
  return services.flatMap((service): ServiceMatch[] => {
    const texts = getSearchText(service);
    if (terms.every(({ word }) => texts.service.includes(word))) return [{ service, instances: [], routes: [] }];
    const findRoutes = (instance: InstanceStatus, term: SearchTerm): string[] =>
      listDeclaredRoutes(instance).filter((text) => matchesRoute(term, text.toLowerCase(), texts.routes.get(text)));
    const matches = service.instances.flatMap((instance, i) => {
      const remaining = terms.filter(({ word }) => !texts.instances[i]!.includes(word));
      const routes = remaining.map((term) => findRoutes(instance, term));
      return routes.every(({ length }) => length > 0) ? { instance, routes: routes.flat() } : [];
    });
    if (matches.length === 0) return [];
    const routes = [...new Set(matches.flatMap((match) => match.routes))];
    return [{ service, instances: matches.map(({ instance }) => instance), routes }];
  });
}

function getSearchText(service: ServiceStatus): SearchText {
  let texts = searchTextCache.get(service);
  if (texts === undefined) {
    const { name, instances } = service;
    const common = name.toLowerCase();
    const declared = [...new Set(instances.flatMap(listDeclaredRoutes))];
    texts = {
      service: common,
      instances: instances.map((instance) => `${common}\n${buildInstanceSearchText(instance)}`),
      routes: new Map(declared.map((text) => [text, parseRouteOrPlaceholder(text)])),
    };
    searchTextCache.set(service, texts);
  }
  return texts;
}

function buildInstanceSearchText({ id, node, zone, address, addresses, tags, attrs }: InstanceStatus): string {
  return [id, node, zone, address, ...tags, ...Object.values(addresses), ...Object.values(attrs)]
    .join('\n')
    .toLowerCase();
}
