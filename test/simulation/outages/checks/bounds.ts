/** The time limits that the checks enforce, in milliseconds. */
import { CHECK_INTERVAL_MS, TTL_MS } from '../system/host.ts';

/** A connected agent writes a removal: two failed checks, and one write. */
export const AGENT_MS = 2 * CHECK_INTERVAL_MS + 1_000;
/** A connected reader shows a change of the store. */
export const READER_MS = 1_000;
/** An agent or reader catches up after an interruption: a call that times out (5 s), and the longest backoff (5 s). */
export const RECONNECT_MS = 12_000;
/** A lease expires without renewals. A restarted store adds one election timeout. */
export const EXPIRY_MS = TTL_MS + 3_000;
/** A reader notices that a held instance is dead: the probe interval with its jitter, and a probe that times out. */
export const PROBE_MS = 10_000;
/** Most instances of a service may be missing this long, which is enough for the first probes. */
export const MOMENT_MS = 3_000;
/** Expiries this close together count as one. The design says one minute. */
export const WINDOW_MS = 58_000;
/** The leases of agents that are cut off together expire within this time. */
export const TOGETHER_MS = TTL_MS / 3 + 1_000;
/** A usable instance is listed. Flap damping takes up to 30 s of this. */
export const READMISSION_MS = 35_000;
/** A reader that cannot use the store reports that it is stale. */
export const STALE_MS = 13_000;
/** A restarted reader has a list, from the store or from its disk. */
export const START_MS = 10_000;
/** A reader trusts a key that a restore has brought back. */
export const UNPROVEN_MS = 150_000;
/** A reader does not hold an instance whose address another has registered. */
export const SUPERSEDED_MS = 120_000;
/** An agent retries a write that the store has rejected. */
export const VERIFY_MS = 35_000;
/** An output drops an instance without a marker. */
export const GUARD_MS = 60_000;
/** A renderer keeps a leased key that a restore or rebuild has lost at least this long, if its lease has not ended. */
export const RETENTION_MS = 5_000;
