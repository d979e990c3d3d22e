/** Admits requests from this member's clients, subject to its limits, and assigns their IDs and deadlines. */
import { rosterError } from '../errors.ts';
import type { Machine, ProposedRequest } from '../machine/machine.ts';
import type { Raft } from '../raft/raft.ts';
import { encode } from '../wire/binary.ts';
import { InternalRequest, type MemberChange } from '../wire/stored.ts';
import type { BackendCommits } from './backend-commits.ts';
import type { NodeLimits } from './deps.ts';
import { TIME_PLACEHOLDER } from './entry-time.ts';
import type { IdGenerator } from './id-generator.ts';
import type { NodeLifecycle } from './lifecycle.ts';
import { type MemberChanges, validateChangeShape } from './member-changes.ts';
import type { ProposalCallback, Proposals } from './proposals.ts';
import type { ReadCallback, Reads } from './reads.ts';
import type { TurnScheduler } from './turn-scheduler.ts';

export interface RequestsDeps {
  readonly limits: NodeLimits;
  readonly life: NodeLifecycle;
  readonly turns: TurnScheduler;
  readonly machine: Machine;
  readonly raft: Raft;
  readonly ids: IdGenerator;
  readonly proposals: Proposals;
  readonly changes: MemberChanges;
  readonly reads: Reads;
  readonly commits: BackendCommits;
}

export class Requests {
  readonly #deps: RequestsDeps;

  constructor(deps: RequestsDeps) {
    this.#deps = deps;
  }

  /** See {@link Proposal.boundTerm} for the meaning of `boundTerm`. */
  propose(request: ProposedRequest, done: ProposalCallback, boundTerm: number): void {
    const { limits, life, turns, machine, ids, proposals } = this.#deps;
    if (!life.isRunning) {
      done(rosterError('Stopped'));
      return;
    }
    const full = request as InternalRequest;
    const id = ids.next();
    full.id = id;
    if (machine.keepsAuthors) full.time_ms = TIME_PLACEHOLDER;
    const data = encode(InternalRequest, full);
    if (data.length > limits.requestBytesMax) {
      done(rosterError('RequestTooLarge'));
      return;
    }
    if (this.isFull(data.length)) {
      done(rosterError('RequestTooManyRequests'));
      return;
    }
    const { deadlineTick } = life;
    proposals.add({ id, request: full, change: undefined, data, done, deadlineTick, boundTerm });
    turns.schedule();
  }

  /** Whether adding `count` requests totaling `bytes` would exceed a limit. */
  isFull(bytes: number, count = 1): boolean {
    const { limits, proposals, commits } = this.#deps;
    return proposals.isFull(bytes, count) || commits.logBytes + proposals.bytes > limits.logBytesMax;
  }

  changeMembers(change: Omit<MemberChange, 'id'>, done: ProposalCallback): void {
    const { life, turns, ids, changes } = this.#deps;
    const malformed = validateChangeShape(change);
    if (!life.isRunning) done(rosterError('Stopped'));
    else if (malformed !== undefined) done(malformed);
    else if (changes.isFull) done(rosterError('RequestTooManyRequests'));
    else {
      const id = ids.next();
      const { deadlineTick } = life;
      const base = { id, request: undefined, data: new Uint8Array(0), done, deadlineTick };
      changes.add({ ...base, change: { ...change, id }, boundTerm: 0 });
      turns.schedule();
    }
  }

  linearizableRead(done: ReadCallback): void {
    const { life, turns, machine, raft, reads } = this.#deps;
    if (!life.isRunning) {
      done(rosterError('Stopped'));
      return;
    }
    const index = raft.localReadIndex();
    if (index !== undefined && machine.appliedIndex >= index) {
      done();
      return;
    }
    if (reads.isFull) {
      done(rosterError('RequestTooManyRequests'));
      return;
    }
    if (index !== undefined) reads.waitApplied(index, done, life.deadlineTick);
    else {
      reads.enqueue(done, life.deadlineTick);
      turns.schedule();
    }
  }
}
