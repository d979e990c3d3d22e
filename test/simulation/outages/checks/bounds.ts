/** Time bounds enforced by the checks, in milliseconds. */
import { CHECK_INTERVAL_MS, TTL_MS } from '../system/host.ts';

/** Time for a connected agent to write a removal: two failed checks plus one write. */
export const AGENT_REMOVAL_MS = 2 * CHECK_INTERVAL_MS + 1_000;
/** Time for a connected reader to reflect a change in the store. */
export const READER_UPDATE_MS = 1_000;
/**
 * Time for an agent or reader to catch up after an interruption: one call timeout (5 s) plus the maximum backoff (5 s).
 */
export const RECONNECT_MS = 12_000;
/** Time for an unrenewed lease to expire. A store restart adds one election timeout. */
export const EXPIRY_MS = TTL_MS + 3_000;
/** Time for a reader to detect that a held instance is dead: the probe interval with jitter, plus one probe timeout. */
export const PROBE_DETECTION_MS = 10_000;
/** How long a majority of a service's instances may be missing. This is long enough for the first probes. */
export const MAJORITY_LOSS_MS = 3_000;
/** Expiries within this window count as one event. The design specifies one minute. */
export const EXPIRY_WINDOW_MS = 58_000;
/** Window within which the leases of simultaneously partitioned agents expire. */
export const EXPIRY_SPREAD_MS = TTL_MS / 3 + 1_000;
/** Time for a usable instance to be listed. Flap damping accounts for up to 30 s of this. */
export const READMISSION_MS = 35_000;
/** Time for a reader that cannot use the store to report itself as stale. */
export const STALE_DETECTION_MS = 13_000;
/** Time for a restarted reader to load a list from the store or from disk. */
export const READER_STARTUP_MS = 10_000;
/** Time until a reader trusts a key that a restore brought back. */
export const RESTORED_KEY_TRUST_MS = 150_000;
/** How long a reader will not hold an instance after another instance registers its address. */
export const SUPERSEDED_MS = 120_000;
/** Time for an agent to retry a write that the store rejected. */
export const WRITE_RETRY_MS = 35_000;
/** Time for an output to drop an unmarked instance. */
export const GUARD_MS = 60_000;
/** Minimum time that a renderer retains a leased key lost in a restore or rebuild, unless its lease has expired. */
export const RETENTION_MS = 5_000;
