/**
 * Applies committed entries to the state machine in order, one batch at a time, and delivers each result to the waiting
 * caller, regardless of which member proposed the request.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { ApplyResult, Machine } from '../machine/machine.ts';
import { decodeConfChange } from '../raft/conf-change.ts';
import type { Raft } from '../raft/raft.ts';
import { assert } from '../util/assert.ts';
import { decode } from '../wire/binary.ts';
import { EntryType, InternalRequest, type LogEntry, MemberChange } from '../wire/stored.ts';
import type { Forwards } from './forwards.ts';
import { completeProposal, type Proposal, type Proposals } from './proposals.ts';

interface Completion {
  readonly proposal: Proposal;
  readonly result: ApplyResult;
}

/** The result of one applied batch. */
export interface AppliedBatch {
  /** Invokes all waiting callbacks, so that their responses are sent together. */
  respond(): void;
  /** Members removed by a configuration change in this batch. */
  readonly removed: readonly bigint[];
  /** Set if this version cannot decode an entry. No later entries were applied. */
  readonly failure: RosterError | undefined;
}

export class Applier {
  readonly #machine: Machine;
  readonly #raft: Raft;
  readonly #proposals: Proposals;
  readonly #forwards: Forwards;

  constructor(machine: Machine, raft: Raft, proposals: Proposals, forwards: Forwards) {
    this.#machine = machine;
    this.#raft = raft;
    this.#proposals = proposals;
    this.#forwards = forwards;
  }

  applyBatch(entries: readonly LogEntry[]): AppliedBatch {
    const completions: Completion[] = [];
    const removed: bigint[] = [];
    let failure: RosterError | undefined;
    for (const entry of entries) {
      const { index, term } = entry;
      assert(index === this.#machine.appliedIndex + 1, 'node: entries are applied in order, none left out');
      const { committed, log } = this.#raft;
      assert(index <= committed && index <= log.stable, 'node: an entry must be durable before it is applied');
      this.#forwards.requeueOverwritten(term);
      const localProposal = this.#proposals.take(index, term);
      failure =
        entry.type === EntryType.values.CONF_CHANGE
          ? this.#applyConfChange(entry, localProposal, completions, removed)
          : this.#applyRequest(entry, localProposal, completions);
      if (failure !== undefined) break;
      assert(this.#machine.appliedIndex === index, 'node: the machine did not apply the entry');
    }
    this.#machine.endBatch();
    const respondAll = () => {
      for (const { proposal, result } of completions) completeProposal(proposal, result);
    };
    return { respond: respondAll, removed, failure };
  }

  #applyRequest(
    entry: LogEntry,
    localProposal: Proposal | undefined,
    completions: Completion[],
  ): RosterError | undefined {
    const { index, term } = entry;
    const request = localProposal === undefined ? tryDecodeEntry(entry, decodeRequest) : localProposal.request;
    if (request instanceof RosterError) return request;
    const proposal = localProposal ?? (request === undefined ? undefined : this.#forwards.take(request.id));
    const result = this.#machine.apply(index, term, request);
    this.#raft.applied(index);
    if (proposal === undefined) return undefined;
    assert(result !== undefined, 'node: the machine returned no result');
    completions.push({ proposal, result });
    return undefined;
  }

  #applyConfChange(
    entry: LogEntry,
    localProposal: Proposal | undefined,
    completions: Completion[],
    removed: bigint[],
  ): RosterError | undefined {
    const change = tryDecodeEntry(entry, decodeConfChange);
    if (change instanceof RosterError) return change;
    const memberChange =
      change.context.length === 0 ? undefined : tryDecodeEntry(entry, () => decode(MemberChange, change.context));
    if (memberChange instanceof RosterError) return memberChange;
    const conf = this.#raft.applyConfChange(entry);
    const result = this.#machine.applyConfChange(entry.index, entry.term, change, conf);
    const proposal = localProposal ?? (memberChange === undefined ? undefined : this.#forwards.take(memberChange.id));
    if (memberChange?.remove !== undefined) removed.push(memberChange.remove);
    if (proposal === undefined) return undefined;
    assert(result !== undefined, 'node: the membership change returned no result');
    completions.push({ proposal, result });
    return undefined;
  }
}

/** Decodes the request in an entry that this process did not propose. Returns `undefined` for an empty entry. */
function decodeRequest(entry: LogEntry): InternalRequest | undefined {
  return entry.data.length === 0 ? undefined : decode(InternalRequest, entry.data);
}

function tryDecodeEntry<T>(entry: LogEntry, read: (entry: LogEntry) => T): T | RosterError {
  try {
    return read(entry);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return otherError(
      GrpcStatus.DATA_LOSS,
      `log entry ${entry.index} contains a request that this version cannot decode: ${error.message}`,
      { cause: error },
    );
  }
}
