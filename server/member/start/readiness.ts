/**
 * Decides when a starting member may serve clients: once it has caught up, has published its name, and the cluster
 * version is set (as in etcd). If there is no leader, it starts serving after a timeout anyway, so that probes and
 * operators can see the cause. Logs what it is waiting for.
 */

import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { RosterError } from '../../../core/errors.ts';
import type { Node } from '../../../core/node/node.ts';
import { sleep, waitForAbort } from '../../../lib/async/wait.ts';
import type { Logger } from '../../config/log.ts';

/** Interval between startup progress messages. */
const REPORT_INTERVAL_MS = 3000;
const POLL_INTERVAL_MS = 20;

export interface ReadinessOptions {
  readonly node: Pick<Node, 'linearizableRead' | 'status'>;
  readonly machine: Pick<StateMachine, 'confState' | 'membership'>;
  readonly log: Logger;
  /** How long to wait for a leader; the same as the request timeout. */
  readonly patienceMs: number;
  /** Publishes the member's attributes once it has caught up. */
  readonly publish: () => Promise<void>;
  /** Lists the reachable members, for logging. */
  readonly reachable: () => readonly string[];
  /**
   * Called once the member has caught up and published its attributes, which may be after it started serving clients.
   */
  readonly onJoined: () => void;
  /** Called when more entries have been applied since the last report. */
  readonly onProgress: (status: string) => void;
}

/** Resolves when clients may be served, or when `signal` is aborted. */
export async function waitUntilReady(options: ReadinessOptions, signal: AbortSignal): Promise<void> {
  const done = new AbortController();
  const either = AbortSignal.any([signal, done.signal]);
  try {
    await Promise.race([
      runStartupSequence(options, signal),
      waitForLeaderlessTimeout(options, either),
      waitForAbort(signal),
    ]);
  } finally {
    done.abort();
  }
}

/** The normal startup sequence. Continues in the background if the member starts serving clients early. */
async function runStartupSequence(
  { node, machine, publish, onJoined }: ReadinessOptions,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    // Wait for a leader first, because a pending request would delay shutdown.
    while (node.status().leader === 0n && !signal.aborted) await sleep(POLL_INTERVAL_MS, signal);
    if (signal.aborted) return;
    const error = await new Promise<RosterError | undefined>((resolve) => node.linearizableRead(resolve));
    if (error === undefined) break;
    // Retry: a request times out after a few seconds, but loading a long log or a snapshot can take longer.
    await sleep(POLL_INTERVAL_MS, signal);
  }
  await publish();
  while (machine.membership.clusterVersion === '' && !signal.aborted) await sleep(POLL_INTERVAL_MS, signal);
  if (!signal.aborted) onJoined();
}

/** Logs progress. Resolves when there has been no leader for `patienceMs`. */
async function waitForLeaderlessTimeout(options: ReadinessOptions, signal: AbortSignal): Promise<void> {
  const { node, machine, log, patienceMs } = options;
  const never = new Promise<void>(() => {});
  let reported = node.status().appliedIndex;
  for (let leaderlessMs = 0; ;) {
    const waitMs = Math.min(REPORT_INTERVAL_MS, patienceMs);
    await sleep(waitMs, signal);
    if (signal.aborted) return never;
    const { leader, appliedIndex, commitIndex } = node.status();
    leaderlessMs = leader === 0n ? leaderlessMs + waitMs : 0;
    if (appliedIndex > reported) {
      reported = appliedIndex;
      options.onProgress(`catching up with the log: ${appliedIndex} of ${commitIndex} entries`);
    }
    const joining = machine.confState.voters.length === 0;
    const fields = { leader: leader.toString(16), appliedIndex, commitIndex, reachable: options.reachable() };
    if (joining) log.info(fields, 'waiting for the leader to send the cluster state');
    else if (leader !== 0n || appliedIndex < commitIndex) log.info(fields, 'catching up with the log');
    else if (leaderlessMs < patienceMs) log.info(fields, 'waiting for a leader');
    else {
      log.warn(fields, 'no leader: serving clients anyway; only local reads are available until a leader is elected');
      return;
    }
  }
}
