/**
 * Tiers control how long randomized and repeated tests run: `npm test` uses quick, `.ci/run` uses ci, and `npm run
 * soak` uses soak.
 */
const TIERS = ['quick', 'ci', 'soak'] as const;
export type Tier = (typeof TIERS)[number];

/** Returns the tier set in ROSTER_TEST_TIER, or `fallback`. */
export function readTier(fallback: Tier): Tier {
  const name = process.env.ROSTER_TEST_TIER || fallback;
  const tier = TIERS.find((candidate) => candidate === name);
  if (tier === undefined) throw new Error(`ROSTER_TEST_TIER must be one of ${TIERS.join(', ')}, not "${name}"`);
  return tier;
}

export const TIER = readTier('ci');

/** Test options for a variant of a scenario that CI already covers, or for a test of scale. */
export const SOAK_ONLY = { skip: TIER !== 'soak' };

/** A value for each tier. `quick` defaults to the `ci` value. */
export interface PerTier<T> {
  readonly quick?: T;
  readonly ci: T;
  readonly soak: T;
}

export function byTier<T>(values: PerTier<T>): T {
  return values[TIER] ?? values.ci;
}

/**
 * Scales a randomized test's run count: `ci` in CI, one tenth of that in the quick tier, and ten times that in a soak
 * run.
 */
export function scaleRuns(ci: number): number {
  return byTier({ quick: Math.ceil(ci / 10), ci, soak: ci * 10 });
}

/** Returns the number in environment variable `name`, or `fallback` if it is unset. */
export function readEnvInteger(name: string, fallback: number): number {
  const text = process.env[name];
  if (!text) return fallback;
  if (!/^\d+$/.test(text)) throw new Error(`${name} must be a whole number, not "${text}"`);
  return Number(text);
}
