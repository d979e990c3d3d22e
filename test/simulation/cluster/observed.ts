/** Wrappers for a member's log and state machine that report every call to the checkers and provide crash points. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type {
  ApplyResult,
  ClusterView,
  CommitUrgency,
  Machine,
  StatePoint,
  StateReader,
  StateWriter,
} from '../../../core/machine/machine.ts';
import type { NodeWal } from '../../../core/node/deps.ts';
import type { ConfChange } from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { LeaseTimeToLiveResponse } from '../../../core/wire/messages.ts';
import {
  type HardState,
  type InternalRequest,
  type LeaseCheckpoint,
  type LogEntry,
  MemberChange,
} from '../../../core/wire/stored.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';

/** Thrown to abort a member's current work when it crashes. */
export class Crash extends Error {}

/** Points at which a member can crash. */
export const CRASH_POINTS = ['append', 'send', 'apply', 'commit', 'confChange'] as const;
/**
 * Crash points during snapshot installation: content received, install started, state adopted, log reset started, log
 * reset complete, marker cleared.
 */
export const INSTALL_POINTS = ['received', 'install', 'adopted', 'reset', 'resetDone', 'installed'] as const;
export type CrashPoint = (typeof CRASH_POINTS)[number] | (typeof INSTALL_POINTS)[number];

type Done = (error?: Error) => void;

export class ObservedWal implements NodeWal {
  readonly #member: Member;
  readonly #inner: NodeWal;
  readonly #host: Host;

  constructor(member: Member, inner: NodeWal, host: Host) {
    this.#member = member;
    this.#inner = inner;
    this.#host = host;
  }

  get isOutOfSpace(): boolean {
    return this.#inner.isOutOfSpace;
  }

  append(entries: readonly LogEntry[], hardState: HardState | undefined, done: Done): void {
    const { id } = this.#member;
    this.#host.raft.onAppend(id, entries, hardState);
    this.#inner.append(entries, hardState, (error) => {
      if (error === undefined) {
        this.#host.raft.onPersisted(id);
        this.#member.updateRefillState(hardState);
      }
      done(error);
    });
    this.#member.crashIfArmed('append');
  }

  reset(index: number, term: number, hardState: HardState, done: Done): void {
    const { id } = this.#member;
    this.#host.raft.onReset(id, index, term, hardState);
    this.#inner.reset(index, term, hardState, (error) => {
      if (error === undefined) this.#host.raft.onPersisted(id);
      this.#member.crashIfArmed('resetDone');
      done(error);
    });
    this.#member.crashIfArmed('reset');
  }

  release(index: number): void {
    this.#host.tally.count('logReleased');
    this.#inner.release(index);
  }

  close(done: Done): void {
    this.#inner.close(done);
  }
}

export class ObservedMachine implements Machine {
  readonly #member: Member;
  readonly #inner: StateMachine;
  readonly #host: Host;

  constructor(member: Member, inner: StateMachine, host: Host) {
    this.#member = member;
    this.#inner = inner;
    this.#host = host;
  }

  get appliedIndex(): number {
    return this.#inner.appliedIndex;
  }

  get appliedTerm(): number {
    return this.#inner.appliedTerm;
  }

  get confState(): ConfState {
    return this.#inner.confState;
  }

  get pendingWrites(): number {
    return this.#inner.pendingWrites;
  }

  get pendingRemovals(): number {
    return this.#inner.pendingRemovals;
  }

  get commitWish(): CommitUrgency {
    return this.#inner.commitWish;
  }

  get keepsAuthors(): boolean {
    return this.#inner.keepsAuthors;
  }

  apply(index: number, term: number, request: InternalRequest | undefined): ApplyResult | undefined {
    const result = this.#inner.apply(index, term, request);
    this.#recordApplied(index, term, { request }, result);
    this.#member.crashIfArmed('apply');
    return result;
  }

  applyConfChange(index: number, term: number, change: ConfChange, conf: ConfState): ApplyResult | undefined {
    const result = this.#inner.applyConfChange(index, term, change, conf);
    const memberChange = change.context.length === 0 ? undefined : decode(MemberChange, change.context);
    this.#recordApplied(index, term, { change: memberChange }, result);
    this.#host.tally.count('confChangeApplied');
    this.#member.crashIfArmed('confChange');
    return result;
  }

  endBatch(): void {
    this.#inner.endBatch();
  }

  #recordApplied(
    index: number,
    term: number,
    payload: { request?: InternalRequest | undefined; change?: MemberChange | undefined },
    result: ApplyResult | undefined,
  ): void {
    const { id, node } = this.#member;
    this.#host.raft.onApply(id, index, term, node?.term ?? term);
    this.#host.state.onApply(id, index, term, payload, result, this.#inner, this.#host.time.nowMs);
  }

  checkMemberChange(change: MemberChange, view: ClusterView): ReturnType<Machine['checkMemberChange']> {
    return this.#inner.checkMemberChange(change, view);
  }

  setLeader(isLeader: boolean): void {
    if (isLeader) this.#host.tally.count('leadership');
    this.#inner.setLeader(isLeader);
  }

  commit(done: Done): void {
    if (this.#member.takeCommitFailure()) this.#member.schedule(1, () => done(new Error('commit: input/output error')));
    else this.#inner.commit(done);
    this.#member.crashIfArmed('commit');
  }

  expiredLeases(limit: number): bigint[] {
    return this.#inner.expiredLeases(limit);
  }

  leaseCheckpoints(limit: number): LeaseCheckpoint[] {
    return this.#inner.leaseCheckpoints(limit);
  }

  renewLease(id: bigint): number | undefined {
    return this.#inner.renewLease(id);
  }

  leaseTimeToLive(id: bigint, keys: boolean): LeaseTimeToLiveResponse {
    return this.#inner.leaseTimeToLive(id, keys);
  }

  work(): boolean {
    return this.#inner.work();
  }

  read(): StateReader {
    this.#host.tally.count('snapshotRead');
    return this.#inner.read();
  }

  receive(): StateWriter {
    const writer = this.#inner.receive();
    const write = writer.write.bind(writer);
    writer.write = (rows) => {
      this.#member.crashIfArmed('received');
      return write(rows);
    };
    return writer;
  }

  install(writer: StateWriter, point: StatePoint, done: Done): void {
    const { id } = this.#member;
    this.#host.tally.count('snapshotInstall');
    this.#inner.install(writer, point, (error) => {
      if (error === undefined) {
        this.#host.raft.onSnapshotAdopted(id, point.index);
        this.#host.state.onInstall(id, point, this.#inner);
      }
      this.#member.crashIfArmed('adopted');
      done(error);
    });
    this.#member.crashIfArmed('install');
  }

  installed(): void {
    this.#host.tally.count('snapshotInstalled');
    this.#inner.installed();
    this.#member.crashIfArmed('installed');
  }
}
