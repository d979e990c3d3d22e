/** Speeds up the first election after startup by advancing the election ticks, as etcd does. */

import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/host/wait.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';

/** How long to wait for a peer to become reachable (etcd: rafthttp.ConnReadTimeout). */
const WAIT_MS = 5000;
const CHECK_MS = 20;
/** Ticks left before the election, so that an existing leader still has time to send a heartbeat. */
const TICKS_LEFT = 2;

/** If there is no leader, skips most of the first election timeout as soon as `canReachPeers` returns true. */
export async function hastenElection(
  flags: ServeFlags,
  node: Pick<Node, 'status' | 'tick'>,
  reachesOthers: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  // Without pre-vote, an early election would disrupt an existing leader.
  if (!flags['initial-election-tick-advance'] || !flags['pre-vote']) return;
  for (let waitedMs = 0; waitedMs < WAIT_MS; waitedMs += CHECK_MS) {
    if (signal.aborted || node.status().leader !== 0n) return;
    if (reachesOthers()) {
      const electionTicks = Math.round(flags['election-timeout'] / flags['heartbeat-interval']);
      for (let i = TICKS_LEFT; i < electionTicks; i++) node.tick();
      return;
    }
    await sleep(CHECK_MS, signal);
  }
}
