/**
 * Timeouts for the slow tests. They only end a test that has failed, so they allow for a host that is several times
 * slower than usual. A test that asserts on time states its own limit.
 */
import { byTier } from './tier.ts';

/** For one condition. */
export const WAIT_TIMEOUT_MS = byTier({ ci: 180_000, soak: 600_000 });

/** For a whole test or hook. */
export const TEST_TIMEOUT_MS = byTier({ ci: 600_000, soak: 3_600_000 });

/** For `rosterctl`, whose defaults are shorter than a test process can block its embedded store. */
export const CTL_TIMEOUT_FLAGS = ['dial', 'command'].map((name) => `--${name}-timeout=${WAIT_TIMEOUT_MS}ms`);
