/** Speeds up the first election after startup by advancing the election ticks, as etcd does. */

import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';

/** How long to wait for a peer to become reachable (etcd: rafthttp.ConnReadTimeout). */
const PEER_WAIT_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 20;
/** Ticks left before the election, so that an existing leader still has time to send a heartbeat. */
const TICKS_LEFT = 2;

/** If there is no leader, skips most of the first election timeout as soon as `canReachPeers` returns true. */
export async function advanceElectionTicks(
  flags: ServeFlags,
  node: Pick<Node, 'status' | 'tick'>,
  canReachPeers: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  // Without pre-vote, an early election would disrupt an existing leader.
  if (!flags['initial-election-tick-advance'] || !flags['pre-vote']) return;
  for (let waitedMs = 0; waitedMs < PEER_WAIT_TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
    if (signal.aborted || node.status().leader !== 0n) return;
    if (canReachPeers()) {
      const electionTicks = Math.round(flags['election-timeout'] / flags['heartbeat-interval']);
      for (let i = TICKS_LEFT; i < electionTicks; i++) node.tick();
      return;
    }
    await sleep(POLL_INTERVAL_MS, signal);
  }
}
