/** On the leader: appends queued requests to the log and starts a ReadIndex round for queued reads. */
import { NO_NODE } from '../raft/config.ts';
import type { Raft } from '../raft/raft.ts';
import type { NodeDeps, NodeLimits } from './deps.ts';
import { withTime } from './entry-time.ts';
import type { LogWriter } from './log-writer.ts';
import type { MemberActivity } from './member-activity.ts';
import type { MemberChanges } from './member-changes.ts';
import type { Proposals } from './proposals.ts';
import type { Reads } from './reads.ts';

export interface ProposerDeps {
  readonly nodeDeps: Pick<NodeDeps, 'machine' | 'clock'>;
  readonly limits: NodeLimits;
  readonly raft: Raft;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly activity: MemberActivity;
  readonly writer: LogWriter;
}

export class Proposer {
  readonly #deps: ProposerDeps;

  constructor(deps: ProposerDeps) {
    this.#deps = deps;
  }

  flush(): void {
    const { nodeDeps, raft, changes, reads, activity } = this.#deps;
    this.#propose();
    changes.append(raft, nodeDeps.machine, activity);
    const context = reads.beginRound();
    if (context !== undefined && raft.readIndex(context) !== undefined) reads.retryRound();
  }

  /**
   * Proposes all requests since the last call as one Raft append and one write. The next batch accumulates while a
   * write is in flight, so a slower disk yields larger batches rather than more writes. Requests also wait during a
   * leadership transfer, and while too much data is uncommitted.
   */
  #propose(): void {
    const { nodeDeps, limits, raft, proposals, writer } = this.#deps;
    if (!proposals.hasWaiting || writer.inFlight > 0 || raft.transferee !== NO_NODE) return;
    const batch = proposals.takeBatch(raft.term, limits.batchBytesMax);
    if (batch.length === 0) return;
    const firstIndex = raft.log.lastIndex + 1;
    const nowMs = nodeDeps.clock.nowMs();
    const error = raft.propose(batch.map((proposal) => withTime(proposal, nowMs)));
    if (error === undefined) proposals.markAppended(batch, firstIndex, raft.term);
    else proposals.putBack(batch);
  }
}
