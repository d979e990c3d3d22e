/**
 * An accepted order is wasted if the host is ordered again before the order has either failed its validation or put a
 * certificate in the store, even if the CA returns the same order. An issuer may waste one of its own orders by being
 * killed or deposed, and none of its predecessors'. Any other waste needs a cause that concerns that order.
 */
import { getRecordName, isPathOf } from '../../../../model/certificates/record-keys.ts';
import { check } from '../../cluster/violation.ts';
import type { Term } from '../system/context.ts';
import { DAY_MS, now, SECOND_MS } from '../system/time.ts';
import type { World } from '../system/world.ts';
import { toChallengeName } from '../system/zone.ts';

/** An order survives this many failed requests. */
const FAULTS_MAX = 5;
const SAVE_MS = 10 * SECOND_MS;
/** Includes the longest backoff after a failed save. */
const SOUND_MS = 45 * SECOND_MS;

interface Pending {
  readonly term: Term;
  readonly acceptedMs: number;
  faults: number;
  /** Whether the store may have kept the issuer from saving the order's URL. */
  isCutOff?: boolean;
  excuse?: string;
}

export function checkWaste(world: World): void {
  const { context } = world;
  const pending = new Map<string, Pending>();
  const charged = new Set<Term>();
  const repairedMs = new Map<string, number>();
  let rewoundMs = 0;

  const findExcuse = ({ acceptedMs, faults, excuse }: Pending): string | undefined => {
    if (acceptedMs < rewoundMs + SAVE_MS) return 'a restore, wipe or replay';
    if (faults > FAULTS_MAX) return 'repeated CA errors';
    const isOld = now() - acceptedMs > 0.9 * Math.min(context.profile.lifetimeMs, DAY_MS);
    return excuse ?? (isOld ? 'a delay of a day or a lifetime' : undefined);
  };
  const charge = (host: string, order: Pending): void => {
    const { term } = order;
    const excuse = findExcuse(order);
    context.count(`orders wasted by ${excuse ?? 'the end of an issuer'}`);
    if (excuse !== undefined) return;
    check(
      term.endMs <= now(),
      'waste',
      () => `an order for ${host} is wasted, although ${term.node} is still the issuer`,
    );
    check(
      !charged.has(term),
      'waste',
      () => `the end of the issuer on ${term.node} has wasted a second order: ${host}`,
    );
    charged.add(term);
  };

  context.events.on('orderAccepted', ({ term }, host) => {
    const previous = pending.get(host);
    if (previous !== undefined) charge(host, previous);
    const order: Pending = { term, acceptedMs: now(), faults: 0 };
    if (now() < (repairedMs.get(host) ?? Number.NEGATIVE_INFINITY) + SAVE_MS)
      order.excuse = 'a certificate that was restored at the same time';
    pending.set(host, order);
    context.count('orders');
    context.schedule(SAVE_MS, () => {
      order.isCutOff = now() < term.endMs && !world.findRenderer(term.node)!.isInSync(SOUND_MS);
    });
  });
  context.events.on('round', (term) => {
    for (const order of pending.values())
      if (order.isCutOff && order.term !== term && now() < order.term.endMs)
        order.excuse ??= 'a rival of a cut-off issuer';
  });
  context.events.on('requestFault', ({ resource, host = '' }) => {
    const order = pending.get(host);
    if (order === undefined) return;
    order.faults++;
    if (resource === 'new-order' && order.acceptedMs === now()) order.excuse = 'a lost response';
  });
  context.events.on('hookFailed', (verb, { name }) => {
    for (const [host, order] of pending)
      if (verb === 'present' && toChallengeName(host) === name) order.excuse = 'a failed hook';
  });
  context.events.on('validationFailed', (host) => pending.delete(host));
  context.events.on('committed', ({ path }) => isPathOf(path, 'acme') && pending.delete(getRecordName(path)));
  context.events.on('certificateRepaired', (host) => {
    pending.delete(host);
    repairedMs.set(host, now());
  });
  context.events.on('ordersLost', () => {
    for (const order of pending.values()) order.excuse = 'a CA that is reset or replaced';
  });
  context.events.on('rewound', () => {
    rewoundMs = now();
  });
}
