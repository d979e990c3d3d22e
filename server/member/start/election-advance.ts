/** Makes the first election begin soon after the start, as etcd does by advancing its election ticks. */

import type { Node } from '../../../core/node/node.ts';
import { sleep } from '../../../lib/host/wait.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';

/** Time to wait until another member can be reached (etcd: rafthttp.ConnReadTimeout). */
const WAIT_MS = 5000;
const CHECK_MS = 20;
/** Ticks that remain until the election, in which a leader can still make itself known. */
const TICKS_LEFT = 2;

/** Skips most of the first election timeout as soon as `reachesOthers` returns true and there is no leader. */
export async function hastenElection(
  flags: ServeFlags,
  node: Pick<Node, 'status' | 'tick'>,
  reachesOthers: () => boolean,
  signal: AbortSignal,
): Promise<void> {
  // Without pre-vote, an early election would disturb an existing leader.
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
