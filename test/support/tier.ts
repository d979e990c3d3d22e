/** How long randomized and repeated tests run: `npm test` is quick, `.ci/run` is ci, and `npm run soak` is soak. */
const TIERS = ['quick', 'ci', 'soak'] as const;
export type Tier = (typeof TIERS)[number];

/** The tier that ROSTER_TEST_TIER names, or `fallback`. */
export function tierOr(fallback: Tier): Tier {
  const name = process.env.ROSTER_TEST_TIER || fallback;
  const tier = TIERS.find((each) => each === name);
  if (tier === undefined) throw new Error(`ROSTER_TEST_TIER must be one of ${TIERS.join(', ')}, not "${name}"`);
  return tier;
}

export const TIER = tierOr('ci');

/** A value for each tier. Without `quick`, that tier uses the value of `ci`. */
export interface PerTier<T> {
  readonly quick?: T;
  readonly ci: T;
  readonly soak: T;
}

export function byTier<T>(values: PerTier<T>): T {
  return values[TIER] ?? values.ci;
}

/** The length of a random search: `ci` in CI, a tenth of it in the quick tier, and ten times as much in a soak. */
export function runs(ci: number): number {
  return byTier({ quick: Math.ceil(ci / 10), ci, soak: ci * 10 });
}

/** The number in the environment variable `name`, or `fallback` if it is not set. */
export function setting(name: string, fallback: number): number {
  const text = process.env[name];
  if (!text) return fallback;
  if (!/^\d+$/.test(text)) throw new Error(`${name} must be a whole number, not "${text}"`);
  return Number(text);
}
