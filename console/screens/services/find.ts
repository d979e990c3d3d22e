/** Searches services by name, tag, node, zone, address, or ID. Every word must match, in any order. */
import type { Instance, Service } from '../../fleet/services.ts';

export interface Found {
  readonly service: Service;
  /** The matching instances. Empty if the service itself matched. */
  readonly instances: readonly Instance[];
}

interface Texts {
  readonly service: string;
  readonly instances: readonly string[];
}

/** Keyed by identity: any change to a service produces a new object. */
const known = new WeakMap<Service, Texts>();

export function find(services: readonly Service[], wanted: string): Found[] {
  const words = wanted.toLowerCase().split(/\s+/).filter(Boolean);
  const hasAll = (text: string) => words.every((word) => text.includes(word));
  return services.flatMap((service): Found[] => {
    const texts = textsOf(service);
    if (hasAll(texts.service)) return [{ service, instances: [] }];
    const instances = service.instances.filter((_, i) => hasAll(texts.instances[i]!));
    return instances.length === 0 ? [] : [{ service, instances }];
  });
}

function textsOf(service: Service): Texts {
  let texts = known.get(service);
  if (texts === undefined) {
    const { name, instances } = service;
    const common = name.toLowerCase();
    texts = { service: common, instances: instances.map((instance) => `${common}\n${textOf(instance)}`) };
    known.set(service, texts);
  }
  return texts;
}

function textOf({ id, node, zone, address, addresses, tags, attrs }: Instance): string {
  return [id, node, zone, address, ...tags, ...Object.values(addresses), ...Object.values(attrs)]
    .join('\n')
    .toLowerCase();
}
