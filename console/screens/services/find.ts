/** Searches services by name, tag, node, zone, address, or ID. Every word must match, in any order. */
import type { Instance, Service } from '../../fleet/services.ts';

export interface ServiceMatch {
  readonly service: Service;
  /** The matching instances. Empty if the service itself matched. */
  readonly instances: readonly Instance[];
}

interface SearchText {
  readonly service: string;
  readonly instances: readonly string[];
}

/** Keyed by identity: any change to a service produces a new object. */
const searchTextCache = new WeakMap<Service, SearchText>();

export function searchServices(services: readonly Service[], query: string): ServiceMatch[] {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  const hasAll = (text: string) => words.every((word) => text.includes(word));
  return services.flatMap((service): ServiceMatch[] => {
    const texts = getSearchText(service);
    if (hasAll(texts.service)) return [{ service, instances: [] }];
    const instances = service.instances.filter((_, i) => hasAll(texts.instances[i]!));
    return instances.length === 0 ? [] : [{ service, instances }];
  });
}

function getSearchText(service: Service): SearchText {
  let texts = searchTextCache.get(service);
  if (texts === undefined) {
    const { name, instances } = service;
    const common = name.toLowerCase();
    texts = {
      service: common,
      instances: instances.map((instance) => `${common}\n${buildInstanceSearchText(instance)}`),
    };
    searchTextCache.set(service, texts);
  }
  return texts;
}

function buildInstanceSearchText({ id, node, zone, address, addresses, tags, attrs }: Instance): string {
  return [id, node, zone, address, ...tags, ...Object.values(addresses), ...Object.values(attrs)]
    .join('\n')
    .toLowerCase();
}
