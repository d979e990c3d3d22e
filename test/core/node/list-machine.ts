/**
 * A state machine whose state is a list of keys, so that tests can inspect it easily. The test controls when commits
 * and snapshot installations complete. `crash` returns the state that a restart would recover.
 */
import { createHeader } from '../../../core/apply/header.ts';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type {
  ApplyResult,
  ClusterView,
  CommitUrgency,
  Machine,
  StatePoint,
  StateReader,
  StateWriter,
} from '../../../core/machine/machine.ts';
import { type ConfChange, createConfState } from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import { assert } from '../../../core/util/assert.ts';
import { byteStringToUtf8, fromByteString, toByteString, utf8ToByteString } from '../../../core/util/bytes.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { LeaseTimeToLiveResponse } from '../../../core/wire/messages.ts';
import { type InternalRequest, type LeaseCheckpoint, MemberChange } from '../../../core/wire/stored.ts';

/** The state that survives a restart. */
interface ListState {
  index: number;
  term: number;
  conf: ConfState;
  values: readonly string[];
  /** Set if the state came from a snapshot and the log might not have been reset yet. */
  mark: { index: number; term: number } | undefined;
}

interface Commit extends ListState {
  done: (error?: Error) => void;
}

/** Collects the rows of an incoming snapshot. */
export class ListWriter implements StateWriter {
  congested = false;
  onDrain?: () => void;
  /** If set, `write` rejects all rows. */
  rejectsRows = false;
  readonly rows: string[] = [];
  readonly #onDiscard: () => void;

  constructor(onDiscard: () => void) {
    this.#onDiscard = onDiscard;
  }

  write(rows: Uint8Array): RosterError | undefined {
    if (this.rejectsRows) return otherError(GrpcStatus.DATA_LOSS, 'invalid rows');
    const text = byteStringToUtf8(toByteString(rows));
    if (text !== '') this.rows.push(...text.slice(0, -1).split('\n'));
    return undefined;
  }

  discard(): void {
    this.#onDiscard();
  }
}

export class ListMachine implements Machine {
  appliedIndex = 0;
  appliedTerm = 0;
  keepsAuthors = true;
  confState: ConfState;
  values: string[] = [];
  mark: ListState['mark'];
  requests: (InternalRequest | undefined)[] = [];
  leading: boolean[] = [];
  pendingWrites = 0;
  pendingRemovals = 0;
  commitWish: CommitUrgency = 'none';
  workLeft = 0;
  /** Disk events, in order. `Bench` also records the log's events here. */
  events: string[] = [];

  commits: Commit[] = [];
  installs: { writer: ListWriter; point: StatePoint; done: (error?: Error) => void }[] = [];
  /** The writer for the incoming snapshot. */
  writer: ListWriter | undefined;
  openReaders = 0;
  #durableState: ListState;

  expiredLeaseIds: bigint[] = [];
  revoked: bigint[] = [];
  dueCheckpoints: LeaseCheckpoint[] = [];
  checkpointed: bigint[] = [];
  /** Granted TTL in seconds, by lease ID. */
  leases = new Map<bigint, number>();
  renewedLeaseIds: bigint[] = [];

  /** Validates membership changes. Tests override this. */
  validateChange: (change: MemberChange, view: ClusterView) => RosterError | undefined = () => undefined;

  constructor(voters: readonly bigint[] = [1n]) {
    this.confState = createConfState(voters);
    this.#durableState = this.#captureState();
  }

  #captureState(): ListState {
    const { appliedIndex: index, appliedTerm: term, confState: conf, mark } = this;
    return { index, term, conf, mark, values: [...this.values] };
  }

  #restoreState({ index, term, conf, mark, values }: ListState): void {
    this.appliedIndex = index;
    this.appliedTerm = term;
    this.confState = conf;
    this.mark = mark;
    this.values = [...values];
  }

  get isLeader(): boolean {
    return this.leading.at(-1) === true;
  }

  get durableIndex(): number {
    return this.#durableState.index;
  }

  apply(index: number, term: number, request: InternalRequest | undefined): ApplyResult | undefined {
    this.#advance(index, term);
    this.requests.push(request);
    if (request === undefined) return undefined;
    this.pendingWrites++;
    if (request.lease_revoke !== undefined) {
      this.revoked.push(request.lease_revoke.ID);
      return { header: createHeader(0) };
    }
    if (request.lease_checkpoint !== undefined) {
      this.checkpointed.push(...request.lease_checkpoint.checkpoints.map(({ ID }) => ID));
      return { header: createHeader(0) };
    }
    this.values.push(request.put!.key);
    return this.#buildResult(index, request.put!.key);
  }

  endBatch(): void {}

  applyConfChange(index: number, term: number, { context }: ConfChange, conf: ConfState): ApplyResult | undefined {
    this.#advance(index, term);
    this.confState = conf;
    this.pendingWrites++;
    if (context.length === 0) return undefined;
    const key = describeChange(decode(MemberChange, context));
    this.values.push(key);
    return this.#buildResult(index, key);
  }

  /** Includes the index and key so that tests can match a result to its entry. */
  #buildResult(index: number, key: string): ApplyResult & { readonly index: number; readonly key: string } {
    return { header: createHeader(index), index, key };
  }

  #advance(index: number, term: number): void {
    assert(this.installs.length === 0, 'applied during the installation of a snapshot');
    assert(index === this.appliedIndex + 1 && term > 0 && term >= this.appliedTerm, 'out of order');
    this.appliedIndex = index;
    this.appliedTerm = term;
  }

  checkMemberChange(change: MemberChange, view: ClusterView): RosterError | undefined {
    return this.validateChange(change, view);
  }

  setLeader(leading: boolean): void {
    this.leading.push(leading);
  }

  work(): boolean {
    this.workLeft--;
    return this.workLeft > 0;
  }

  // ---- leases

  expiredLeases(limit: number): bigint[] {
    return this.expiredLeaseIds.splice(0, limit);
  }

  leaseCheckpoints(limit: number): LeaseCheckpoint[] {
    return this.dueCheckpoints.splice(0, limit);
  }

  renewLease(id: bigint): number | undefined {
    assert(this.isLeader, 'only the leader renews leases');
    this.renewedLeaseIds.push(id);
    return this.leases.get(id);
  }

  leaseTimeToLive(id: bigint, keys: boolean): LeaseTimeToLiveResponse {
    assert(this.isLeader, 'only the leader knows the remaining time of leases');
    const grantedTTL = this.leases.get(id);
    const header = { cluster_id: 0n, member_id: 0n, revision: 0, raft_term: 0 };
    const attachedKeys = keys && grantedTTL !== undefined ? ['key'] : [];
    return { header, ID: id, TTL: grantedTTL ?? -1, grantedTTL: grantedTTL ?? 0, keys: attachedKeys };
  }

  // ---- the disk

  commit(done: (error?: Error) => void): void {
    assert(this.installs.length === 0, 'committed during the installation of a snapshot');
    this.pendingWrites = 0;
    this.commits.push({ ...this.#captureState(), done });
  }

  finishCommit(error?: Error): void {
    const commit = this.commits.shift()!;
    if (error === undefined) {
      this.events.push(`commit ${commit.index}`);
      this.#durableState = commit;
    }
    commit.done(error);
  }

  crash(): ListMachine {
    const machine = new ListMachine();
    machine.#restoreState(this.#durableState);
    machine.#durableState = this.#durableState;
    return machine;
  }

  // ---- snapshots

  /** Read positions are row numbers. */
  read(): StateReader {
    const { index, term, conf, values } = this.#durableState;
    this.openReaders++;
    let open = true;
    return {
      point: { index, term, conf },
      read: (from, bytesMax) => {
        assert(open, 'read after close');
        let at = Number(from);
        let rows = '';
        do rows += at < values.length ? `${values[at++]}\n` : '';
        while (at < values.length && rows.length + values[at]!.length < bytesMax);
        const next = at < values.length ? `${at}` : undefined;
        return { rows: fromByteString(utf8ToByteString(rows)), next };
      },
      close: () => {
        assert(open, 'closed twice');
        open = false;
        this.openReaders--;
      },
    };
  }

  receive(): StateWriter {
    assert(this.writer === undefined, 'only one state can be received at a time');
    const writer = new ListWriter(() => {
      assert(this.writer === writer, 'discarded a snapshot that is not being received');
      this.writer = undefined;
    });
    this.writer = writer;
    return writer;
  }

  install(writer: StateWriter, point: StatePoint, done: (error?: Error) => void): void {
    assert(writer === this.writer, 'installed a snapshot that was not received');
    assert(this.commits.length === 0, 'a commit is under way');
    assert(
      point.index > this.appliedIndex && !this.isLeader,
      'a snapshot must be newer than the state, and a leader installs none',
    );
    this.events.push(`install ${point.index}`);
    this.installs.push({ writer: writer as ListWriter, point, done });
  }

  finishInstall(error?: Error): void {
    const { writer, point, done } = this.installs.shift()!;
    if (error === undefined) {
      const { index, term, conf } = point;
      this.#durableState = { index, term, conf, values: writer.rows, mark: { index, term } };
      this.#restoreState(this.#durableState);
      this.pendingWrites = 0;
      this.writer = undefined;
      this.events.push(`in force ${index}`);
    }
    done(error);
  }

  installed(): void {
    assert(this.mark !== undefined, 'nothing was installed');
    this.events.push(`installed ${this.mark.index}`);
    this.mark = undefined;
    this.pendingWrites++;
  }
}

/** Formats a change as `add 4`, `promote 4` or `remove 4`. */
function describeChange({ add, promote, remove }: MemberChange): string {
  if (add !== undefined) return `add ${add.ID}`;
  return promote === undefined ? `remove ${remove}` : `promote ${promote}`;
}
