/** The settings of a rollout. */

export interface Parallelism {
  readonly amount: number;
  readonly unit: 'instances' | 'percent';
}

export interface RolloutPolicy {
  readonly maxParallel: Parallelism;
  readonly minHealthyMs: number;
  readonly healthyDeadlineMs: number;
  /** How many other instances must be serving. Undefined means 1, or 0 for a lone instance. */
  readonly minAvailable?: number | undefined;
  /** Names the health check in messages that other teams can read, so it must not contain secrets. */
  readonly healthCheck?: string | undefined;
}

export const DEFAULT_POLICY: RolloutPolicy = {
  maxParallel: { amount: 25, unit: 'percent' },
  // nginx skips a server for 10 s after the server refuses a connection.
  minHealthyMs: 15_000,
  healthyDeadlineMs: 300_000,
};

/** How long an application is watched after its start, even outside a rollout. */
export const STARTUP_MS = 30_000;
/** Replaces `minHealthyMs` in a quick turn. The built-in proxy templates use an instance again within this time. */
export const QUICK_HEALTHY_MS = 3_000;
/** A shorter failure of the health check may be a blip, and is no reason to restart. */
export const SUSTAINED_MS = 10_000;
/**
 * How long an instance may take to rewrite its expired records. etcd expires every lease when it resumes after a freeze,
 * before the instances can reconnect.
 */
export const RECONNECT_GRACE_MS = 10_000;
/** After a resume, the instance that failed lets the others join the queue first. */
export const RESUME_DELAY_MS = 3_000;
/** How long a member that has vanished still counts. */
export const VANISHED_MS = 3 * 24 * 3_600_000;

/** How long after the last turn a failure is still blamed on the candidate. `--wait` waits for that long. */
export const findProbationMs = ({ minHealthyMs }: RolloutPolicy): number =>
  Math.min(minHealthyMs, DEFAULT_POLICY.minHealthyMs);

const RETRY_MIN_MS = 30_000;
const RETRY_MAX_MS = 240_000;

/** How long an instance that stays unhealthy waits before it tries a version again. */
export const findRetryDelayMs = (failures: number): number => Math.min(RETRY_MIN_MS * 2 ** failures, RETRY_MAX_MS);

/** A turn asks this many instances whether they are serving, in one transaction per 100. */
export const MIN_AVAILABLE_MAX = 1_000;

export const PARALLELISM_SYNTAX = 'a positive number of instances, or a percentage from 1% to 100%';

/** Parses `3` or `25%`. */
export function parseParallelism(value: string | number): Parallelism | undefined {
  const [, digits, percent] = /^([1-9]\d{0,8})(%?)$/.exec(String(value).trim()) ?? [];
  const amount = Number(digits);
  if (digits === undefined || (percent && amount > 100)) return undefined;
  return { amount, unit: percent ? 'percent' : 'instances' };
}

export const isUnlimited = ({ amount, unit }: Parallelism): boolean => unit === 'percent' && amount === 100;

export function countAllowedTurns({ amount, unit }: Parallelism, groupSize: number): number {
  return unit === 'instances' ? amount : Math.max(1, Math.floor((groupSize * amount) / 100));
}
