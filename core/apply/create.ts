/** Creates a state machine, for servers and for the simulator alike. */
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
   * Minimum TTL; shorter leases are raised to it. One and a half election timeouts, rounded up, and the same on every
   * replica.
   */
  minTtlSeconds: number;
  /** Added to every lease when the leader changes: one election timeout. */
  leaseExtensionMs: number;
  /** How often the remaining time of longer leases is replicated, so that a new leader does not restart their TTL. */
  leaseCheckpointIntervalMs: number;
  /** See --watch-progress-notify-interval. */
  progressIntervalMs: number;
  /** Overrides of WATCH_LIMITS. */
  watch: Partial<WatchLimits>;
  /** See PAIR_CACHE_BYTES_MAX; default if absent. */
  pairCacheBytesMax?: number;
  /** See STAGED_COMMIT_BYTES. */
  stagedCommitBytes: number;
}

/** The values that follow from etcd's defaults. */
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
  /** Where received snapshots are stored. Without it none can be received: a cluster of one. */
  staging?: Staging;
  /** A monotonic clock, for leases and progress notifications only. */
  clock: { nowMs(): number };
  /** Overrides of {@link STATE_MACHINE_LIMITS}. */
  limits?: Partial<StateMachineLimits>;
}

/**
 * Creates a state machine on `backend`. If the backend is not empty, run {@link StateMachine.restore} to its end before
 * use.
 */
export function createStateMachine({ backend, staging, clock, limits = {} }: CreateStateMachineOptions): StateMachine {
  const all = { ...STATE_MACHINE_LIMITS, ...limits };
  const open = (on: Backend): State => {
    const lessor = new Lessor({
      backend: on,
      clock,
      minTtlSeconds: all.minTtlSeconds,
      checkpointIntervalMs: all.leaseCheckpointIntervalMs,
    });
    const store = new MvccStore({
      backend: on,
      leases: lessor,
      onRevision: (batch) => {
        hub.notify(batch);
        machine.onRevision?.(batch);
      },
      ...(all.pairCacheBytesMax === undefined ? {} : { pairCacheBytesMax: all.pairCacheBytesMax }),
    });
    return { backend: on, store, lessor };
  };
  const state = open(backend);
  const hub = new WatchHub({
    store: state.store,
    clock,
    progressIntervalMs: all.progressIntervalMs,
    limits: all.watch,
    onWork: () => machine.onWork?.(),
  });
  const machine = new StateMachine({
    state,
    open,
    staging,
    hub,
    leaseExtensionMs: all.leaseExtensionMs,
    stagedCommitBytes: all.stagedCommitBytes,
    membershipLimits: { strictReconfigCheck: all.strictReconfigCheck, maxLearners: all.maxLearners },
  });
  return machine;
}
