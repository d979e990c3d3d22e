/**
 * The states of an instance in a reader. Start here.
 *
 * When an agent loses its connection to the store, the leases of its instances expire even though the instances may be
 * healthy. A reader therefore *holds* expired instances (keeps listing them) if they make up most of a service, tag or
 * zone. It distinguishes expiry from deregistration by the instance's marker (mark.ts), and probes held addresses over
 * TCP.
 *
 *                                                           <--unneeded--
 *   registered --missing--> undecided --minority--> removed --shortage--> recentReserve --aged--> agedReserve
 *                               |                      |                       |
 *                               +----------------------+-----------------------+----majority----> held
 *
 * Every missing state also has two exits: the instance registers again, or it is *released*, meaning that its list
 * permanently forgets it. It is released when:
 *
 * - its retention time runs out, or it turns out to be deregistered, drained or otherwise ruled out (retention.ts);
 * - another instance takes its address (address-index.ts);
 * - a probe's connection is refused (`CatalogState.recordProbe`);
 * - it is `held` and all its groups are full again, or it is a reserve and no group needs it (list-rules.ts). A
 *   `recentReserve` that is no longer needed because other holds have ended goes back to `removed` instead.
 *
 * Invariants:
 *
 * 1. A registered instance is always in its list, regardless of health. Held instances are added and displace nothing.
 * 2. The majority rule applies to an instance only if it was healthy, has a marker, and has a TCP port or is exempt
 *    from probes. Keys and markers arrive on separate watches, so the marker may arrive after the expiry, and its
 *    deletion after the hold has begun.
 * 3. While an instance is missing, its state moves only along the arrows, and `sinceMs` never changes. Every deadline
 *    is relative to `sinceMs`, so nothing extends a hold.
 * 4. A `removed` instance returns only after a successful probe, unless it just expired or is exempt from probes.
 * 5. Being held is not the same as being listed. `InstanceList.selectHeld` decides that for each filter.
 *
 * Example, with `*` for held: of `a b c d`, `a` and `b` expire, which leaves `c d`. When `c` expires 30 s later, all
 * three are held: the list is `d c*`, and `d c* a* b*` after the probes. A new `x` gives `d x c* a*`; `b` is still
 * held, and returns if `x` leaves. All three are released once four instances are serving.
 */

/** Expiries this close together are treated as if they had arrived in one batch. */
const SIMULTANEOUS_MS = 500;

interface MissingState {
  /** When the reader found the last of the instance's keys missing. */
  readonly sinceMs: number;
}

interface ProbedState extends MissingState {
  /**
   * The instance stays out of every list until a probe succeeds, because the last probe timed out or invariant 4
   * applies.
   */
  readonly isHidden: boolean;
  /** Whether this process has a probe result. A reader's first response waits briefly for that result. */
  readonly isProbed: boolean;
}

export type HoldState =
  /** At least one of its keys is in the store. */
  | { readonly kind: 'registered' }
  /**
   * Not yet evaluated by the majority rule, which happens immediately if it can be held. Otherwise, only the guard
   * lists it.
   */
  | ({ readonly kind: 'undecided' } & MissingState)
  /** Expired as part of a minority and not listed. Remembered for a minute, because more instances may expire. */
  | ({ readonly kind: 'removed' } & MissingState)
  /** Expired along with a majority of the service. Listed wherever there is a vacancy. */
  | ({ readonly kind: 'held' } & ProbedState)
  /**
   * Expired as part of a minority, but one of its groups needs it. Listed only where reserves outnumber the other
   * instances.
   */
  | ({ readonly kind: 'recentReserve' } & ProbedState)
  /** A reserve that expired over a minute ago. It is listed in the same way, but no longer counts toward a majority. */
  | ({ readonly kind: 'agedReserve' } & ProbedState);

/** A decision made by the rules in list-rules.ts. */
interface Verdict {
  /**
   * `majority` and `minority` describe the service's recent expiries. `shortage` means that most of one of the
   * instance's groups is missing.
   */
  readonly kind: 'majority' | 'minority' | 'shortage';
  readonly nowMs: number;
  readonly needsProbe: boolean;
}

export type HoldEvent =
  | Verdict
  | { readonly kind: 'registered' }
  | { readonly kind: 'missing'; readonly nowMs: number }
  /** The time limit for the current state has elapsed. */
  | { readonly kind: 'aged' }
  /** Other instances have returned or been released, and none of its groups has a shortage any longer. */
  | { readonly kind: 'unneeded' }
  | { readonly kind: 'probed'; readonly isOpen: boolean };

export const REGISTERED: HoldState = { kind: 'registered' };

/** An event with no transition from the current state is ignored. */
export function transition(state: HoldState, event: HoldEvent): HoldState {
  switch (event.kind) {
    case 'registered':
      return REGISTERED;
    case 'missing':
      return state.kind === 'registered' ? { kind: 'undecided', sinceMs: event.nowMs } : state;
    case 'minority':
      return state.kind === 'undecided' ? { ...state, kind: 'removed' } : state;
    case 'majority':
      if (state.kind === 'undecided') return { ...state, kind: 'held', isHidden: false, isProbed: false };
      if (state.kind === 'removed') return relist('held', state, event);
      return state.kind === 'recentReserve' ? { ...state, kind: 'held' } : state;
    case 'shortage':
      return state.kind === 'removed' ? relist('recentReserve', state, event) : state;
    case 'unneeded':
      return state.kind === 'recentReserve' ? { kind: 'removed', sinceMs: state.sinceMs } : state;
    case 'aged':
      return state.kind === 'recentReserve' ? { ...state, kind: 'agedReserve' } : state;
    case 'probed':
      return 'isProbed' in state ? { ...state, isHidden: !event.isOpen, isProbed: true } : state;
  }
}

/** Enforces invariant 4. */
function relist(kind: 'held' | 'recentReserve', { sinceMs }: MissingState, { nowMs, needsProbe }: Verdict): HoldState {
  return { kind, sinceMs, isHidden: needsProbe && nowMs - sinceMs >= SIMULTANEOUS_MS, isProbed: false };
}
