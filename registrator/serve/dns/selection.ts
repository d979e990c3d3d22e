/** Selects the instances that a service's DNS name stands for. */
import { isUsable } from '../../../model/services/catalog.ts';
import { consulStatusOf } from '../../../model/services/consul-view.ts';
import type { Instance } from '../../../model/services/instance.ts';
import type { ServiceLookup } from '../../catalog/service-lookup.ts';
import { dnsLabel } from '../../layouts/layouts.ts';
import type { ServiceName } from './names.ts';

/**
 * A name or tag also matches its normalized spelling (`order-db` for `order_db`), unless something is registered with
 * exactly that spelling. Unhealthy instances count for this, so that a failure never redirects to another service.
 */
export function selectInstances(catalog: ServiceLookup, { name, tag, protocol }: ServiceName): Instance[] {
  const similar = catalog.named(name);
  const hasExactName = (instance: Instance): boolean => instance.name.toLowerCase() === name;
  const hasName = similar.some(hasExactName) ? hasExactName : () => true;
  const hasExactTag = ({ tags }: Instance): boolean => tags.some((each) => each.toLowerCase() === tag);
  const hasSimilarTag = ({ tags }: Instance): boolean => tags.some((each) => dnsLabel(each) === tag);
  const isTagTaken = tag && similar.some((instance) => hasName(instance) && hasExactTag(instance));
  return catalog.named(name, (instance) => {
    if (!isHealthy(instance) || !hasName(instance)) return false;
    if (protocol !== undefined) return instance.protocol === protocol;
    return !tag || hasExactTag(instance) || (!isTagTaken && hasSimilarTag(instance));
  });
}

/** Returns whether names below this one can exist: `_tcp` and `_TAG`, and `b.NAME` for the tag `a.b`. */
export function isParentName(catalog: ServiceLookup, { name, tag }: ServiceName): boolean {
  if (!tag) return name.startsWith('_');
  return catalog.named(name, isHealthy).some(({ tags }) => tags.some((each) => each.toLowerCase().endsWith(`.${tag}`)));
}

/** Returns the label that resolves to this service, and not to one with a similar name. */
export function serviceLabel(catalog: ServiceLookup, name: string): string {
  const label = dnsLabel(name);
  const isTaken = catalog.named(label).some((instance) => instance.name.toLowerCase() === label);
  return isTaken && /^[\w-]{1,63}$/.test(name) ? name.toLowerCase() : label;
}

/** An instance whose host name its agent cannot resolve is never `up`, but the client may be able to resolve it. */
function isHealthy(instance: Instance): boolean {
  return instance.consul?.isUnresolved ? consulStatusOf(instance) !== 'critical' : isUsable(instance);
}
