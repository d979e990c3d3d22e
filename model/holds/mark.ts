/**
 * An agent keeps a marker in the store for each healthy instance. The marker outlives the instance's lease, and the
 * agent deletes it before any deliberate removal, so an instance that is missing while its marker exists has expired. A
 * mark is the reader's record of that marker.
 */
import type { HoldMarker, MarkerOrigin } from '../services/hold-marker.ts';

export interface Mark extends MarkerOrigin {
  /** The instance's leases when a marker last covered it. */
  readonly leases: readonly string[];
  /** From the `hold` attribute: hold the instance this long without probes. 0 means never hold it. */
  readonly fixedMs: number | undefined;
  /**
   * - `present`: the marker is in the store.
   * - `lost`: the marker was missing from a relist, possibly because of a restore or rebuild. It counts as present
   *   until its writer's record shows that it was deleted.
   * - `retracted`: the marker was deleted, so the instance is not held.
   */
  state: 'present' | 'lost' | 'retracted';
  /** The service's latest `forget` while the marker was present. A later `forget` retracts a lost marker. */
  readonly forgottenAt: string;
}

/** The store's view of an instance's marker. */
export interface MarkerFacts {
  readonly marker: HoldMarker | undefined;
  /** The previous marker, if it was deleted recently. */
  readonly deletedMarker: HoldMarker | undefined;
  /** Whether the service's markers have been read. */
  readonly isKnown: boolean;
  readonly forgottenAt: string;
}

type LeasedRecord = Readonly<Record<'prefix' | 'lease', string>>;

/** A marker covers only the leases that it names. Until another marker covers them, `mark` is updated in place. */
export function updateMark(
  mark: Mark | undefined,
  records: readonly LeasedRecord[],
  facts: MarkerFacts,
): Mark | undefined {
  const { marker, deletedMarker: deleted, isKnown, forgottenAt } = facts;
  const latest = marker ?? deleted;
  if (latest !== undefined && records.every(({ prefix, lease }) => latest.leases[prefix] === lease)) {
    const { fixedMs, writer, writtenMs } = latest;
    const state = marker === undefined ? 'retracted' : 'present';
    return { leases: records.map(({ lease }) => lease), fixedMs, writer, writtenMs, state, forgottenAt };
  }
  if (mark === undefined || records.some(({ lease }) => !mark.leases.includes(lease))) return undefined;
  if (marker === undefined) {
    const isDeleted = mark.state === 'lost' ? forgottenAt > mark.forgottenAt : isKnown;
    if (isDeleted) mark.state = 'retracted';
  } else if (!records.some(({ prefix }) => prefix in marker.leases)) mark.state = 'retracted';
  // A different lease means that the owner has re-registered the instance and the new record has yet to arrive.
  else if (mark.state === 'lost') mark.state = 'present';
  return mark;
}
