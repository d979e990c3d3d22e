/** Selects the instances that a service's DNS name resolves to. */
import { isUsable } from '../../../model/services/catalog.ts';
import { computeConsulStatus } from '../../../model/services/consul-view.ts';
import type { Instance } from '../../../model/services/instance.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import { dnsLabel } from '../../layouts/layouts.ts';
import type { ServiceName } from './names.ts';

/**
 * A name or tag also matches its normalized spelling (`order-db` for `order_db`), unless an instance is registered with
 * exactly that spelling. Unhealthy instances count as exact matches, so that an outage never redirects clients to
 * another service.
 */
export function selectInstances(catalog: ServiceLookup, { name, tag, protocol }: ServiceName): Instance[] {
  const similar = catalog.listByName(name);
  const hasExactName = (instance: Instance): boolean => instance.name.toLowerCase() === name;
  const hasName = similar.some(hasExactName) ? hasExactName : () => true;
  const hasExactTag = ({ tags }: Instance): boolean => tags.some((each) => each.toLowerCase() === tag);
  const hasSimilarTag = ({ tags }: Instance): boolean => tags.some((each) => dnsLabel(each) === tag);
  const isTagTaken = tag && similar.some((instance) => hasName(instance) && hasExactTag(instance));
  return catalog.listByName(name, (instance) => {
    if (!isHealthy(instance) || !hasName(instance)) return false;
    if (protocol !== undefined) return instance.protocol === protocol;
    return !tag || hasExactTag(instance) || (!isTagTaken && hasSimilarTag(instance));
  });
}

/** Returns whether names can exist under this name: `_tcp`, `_TAG`, and `b.NAME` for the tag `a.b`. */
export function isParentName(catalog: ServiceLookup, { name, tag }: ServiceName): boolean {
  if (!tag) return name.startsWith('_');
  return catalog
    .listByName(name, isHealthy)
    .some(({ tags }) => tags.some((each) => each.toLowerCase().endsWith(`.${tag}`)));
}

/** Returns the label that resolves to this service rather than to a similarly named service. */
export function chooseServiceLabel(catalog: ServiceLookup, name: string): string {
  const label = dnsLabel(name);
  const isTaken = catalog.listByName(label).some((instance) => instance.name.toLowerCase() === label);
  return isTaken && /^[\w-]{1,63}$/.test(name) ? name.toLowerCase() : label;
}

/** An instance is never `up` if its agent cannot resolve its host name, but the client may still be able to. */
function isHealthy(instance: Instance): boolean {
  return instance.consul?.isUnresolved ? computeConsulStatus(instance) !== 'critical' : isUsable(instance);
}
