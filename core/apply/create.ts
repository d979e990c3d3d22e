/** Creates a state machine. Used by both the server and the simulator. */
import { CHECKPOINT_INTERVAL_MS } from '../lease/checkpoints.ts';
import { Lessor } from '../lease/lessor.ts';
import { MEMBERSHIP_LIMITS, type MembershipLimits } from '../membership/rules.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { Staging } from '../mvcc/staging.ts';
import { MvccStore } from '../mvcc/store.ts';
import type { WatchLimits } from '../watch/limits.ts';
import { WatchHub } from '../watch/watch-hub.ts';
import type { State } from './state.ts';
import { StateMachine } from './state-machine.ts';
import { STAGED_COMMIT_BYTES } from './state-writer.ts';

export interface StateMachineLimits extends MembershipLimits {
  /**
   * Minimum lease TTL; shorter TTLs are raised to it. Equals 1.5 election timeouts, rounded up, and must be the same on
   * every replica.
   */
  minTtlSeconds: number;
  /** Added to every lease when the leader changes: one election timeout. */
  leaseExtensionMs: number;
  /** How often the remaining TTL of long leases is replicated, so that a new leader does not reset it. */
  leaseCheckpointIntervalMs: number;
  /** See --watch-progress-notify-interval. */
  progressIntervalMs: number;
  /** Overrides of WATCH_LIMITS. */
  watch: Partial<WatchLimits>;
  /** Defaults to PAIR_CACHE_BYTES_MAX. */
  pairCacheBytesMax?: number;
  /** See STAGED_COMMIT_BYTES. */
  stagedCommitBytes: number;
}

/** Derived from etcd's defaults. */
export const STATE_MACHINE_LIMITS: Readonly<StateMachineLimits> = {
  minTtlSeconds: 2,
  leaseExtensionMs: 1_000,
  leaseCheckpointIntervalMs: CHECKPOINT_INTERVAL_MS,
  progressIntervalMs: 600_000,
  watch: {},
  stagedCommitBytes: STAGED_COMMIT_BYTES,
  ...MEMBERSHIP_LIMITS,
};

export interface CreateStateMachineOptions {
  backend: Backend;
  /**
   * Storage for received snapshots. Without it, the member cannot receive snapshots, which suits only a single-member
   * cluster.
   */
  staging?: Staging;
  /** A monotonic clock, for leases and progress notifications only. */
  clock: { nowMs(): number };
  /** Overrides of {@link STATE_MACHINE_LIMITS}. */
  limits?: Partial<StateMachineLimits>;
}

/**
 * Creates a state machine on `backend`. If the backend is not empty, run {@link StateMachine.restore} to completion
 * before use.
 */
export function createStateMachine({ backend, staging, clock, limits = {} }: CreateStateMachineOptions): StateMachine {
  const resolvedLimits = { ...STATE_MACHINE_LIMITS, ...limits };
  const open = (stateBackend: Backend): State => {
    const lessor = new Lessor({
      backend: stateBackend,
      clock,
      minTtlSeconds: resolvedLimits.minTtlSeconds,
      checkpointIntervalMs: resolvedLimits.leaseCheckpointIntervalMs,
    });
    const store = new MvccStore({
      backend: stateBackend,
      leases: lessor,
      onRevision: (batch) => {
        hub.notify(batch);
        machine.onRevision?.(batch);
      },
      ...(resolvedLimits.pairCacheBytesMax === undefined
        ? {}
        : { pairCacheBytesMax: resolvedLimits.pairCacheBytesMax }),
    });
    return { backend: stateBackend, store, lessor };
  };
  const state = open(backend);
  const hub = new WatchHub({
    store: state.store,
    clock,
    progressIntervalMs: resolvedLimits.progressIntervalMs,
    limits: resolvedLimits.watch,
    onWork: () => machine.onWork?.(),
  });
  const machine = new StateMachine({
    state,
    open,
    staging,
    hub,
    leaseExtensionMs: resolvedLimits.leaseExtensionMs,
    stagedCommitBytes: resolvedLimits.stagedCommitBytes,
    membershipLimits: {
      strictReconfigCheck: resolvedLimits.strictReconfigCheck,
      maxLearners: resolvedLimits.maxLearners,
    },
  });
  return machine;
}
