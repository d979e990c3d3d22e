/** Tells from a service's own traffic records whether the load balancers have let go of drained instances. */
import type { ServiceRoutes } from './records.ts';

export interface DrainHoldup {
  readonly reason: string;
  /** Whether every load balancer has stopped sending new requests. */
  readonly isRemoved: boolean;
}

export const NO_BALANCER_REASON = 'no load balancer reports its routes';

/** No record is no proof that there is no load balancer. */
export function findHoldup(balancers: readonly ServiceRoutes[], ids: readonly string[]): DrainHoldup | undefined {
  if (balancers.length === 0) return { reason: NO_BALANCER_REASON, isRemoved: false };
  const links = balancers.flatMap(({ node, applied }) =>
    ids.map((id) => ({ node, id, connections: applied?.drained?.find((each) => each.id === id)?.connections })),
  );
  const unconfirmed = links.find(({ connections }) => connections === undefined);
  if (unconfirmed !== undefined)
    return { reason: `${unconfirmed.node} has not confirmed that it removed ${unconfirmed.id}`, isRemoved: false };
  const open = links.find(({ connections }) => connections !== 0);
  return open && { reason: `${open.node} still has open connections to ${open.id}`, isRemoved: true };
}
