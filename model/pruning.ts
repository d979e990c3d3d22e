/**
 * A process can leave records behind that last for days. Its successor removes them only if it has the same name, so
 * starting processes also prune the leftovers of others once there are too many.
 */

/** How many stopped writers, and how many unreachable processes, keep their records until these expire. */
export const LEFTOVERS_MAX = 500;
/** Of the unreachable processes that keep their records, this many are the newest, and the rest are the oldest. */
export const RECENT_PROCESSES_MAX = 100;
/** How many expired instances on one IP address keep their markers even if they are dead. */
export const EXPIRED_PER_HOST_MAX = 50;
/** Minimum interval between rounds on one prefix. A running writer restores its sentinel well within this time. */
export const PRUNE_INTERVAL_SECONDS = 120;

/** Exists for one interval after a round on `prefix` has begun. No parser mistakes it for a record. */
export const formatPruneClaimKey = (prefix: string): string => `${prefix}#/prune/claim`;
