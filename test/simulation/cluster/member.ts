/**
 * A simulated member, assembled from production components just as the server does it, but with in-memory disks and its
 * own clock. This module owns starting, crashing and pausing. All input goes through `dispatch`, so a dead member receives
 * nothing and a paused member receives it after resuming.
 */
import { createStateMachine } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import { openForState, recoverForState, type StateRecoveryResult } from '../../../core/log/after-snapshot.ts';
import { isRefillable, type LogDamage } from '../../../core/log/damage.ts';
import { parseSegmentNumber } from '../../../core/log/format.ts';
import { createWal } from '../../../core/log/open.ts';
import type { EmptyLog } from '../../../core/log/recover.ts';
import { quarantineLog } from '../../../core/log/set-aside.ts';
import type { Wal, WalOptions } from '../../../core/log/wal.ts';
import { createNodeConfig, NODE_LIMITS, type NodeDeps, type RecoveredLog } from '../../../core/node/deps.ts';
import { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import { canRefill } from '../../../core/raft/refill.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { Member as MemberRow } from '../../../core/wire/messages.ts';
import type { HardState } from '../../../core/wire/stored.ts';
import { AddressBook } from '../../../server/member/peer/address-book.ts';
import { clearIncompleteBootstrap } from '../../../server/member/start/write-bootstrap.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { MemoryStaging } from '../../../server/storage/memory/memory-staging.ts';
import { Disks, runToCompletion } from './disks.ts';
import type { Host } from './host.ts';
import { Crash, type CrashPoint, ObservedMachine, ObservedWal } from './observed.ts';
import { Violation } from './violation.ts';

const TICK_MS = 100;
const IDENTITY = { clusterId: 7n };
/** Simulated process startup time. */
const STARTUP_DELAY_MS = 20;
/** Wall-clock time at the start of a run. */
const EPOCH_MS = 1_700_000_000_000;
/** Interval at which a member republishes its name until the cluster has recorded it. */
const PUBLISH_RETRY_MS = 500;
const SPACE_RETRY_MS = 1_000;
const UNKNOWN_PEERS_MAX = 32;
/**
 * If commits take longer than this, snapshots are staged in larger commits so that they finish in a reasonable time.
 */
const SLOW_COMMIT_MS = 100;

export class Member {
  readonly id: bigint;
  readonly disks: Disks;
  /** Defined only while the member is serving. */
  node: Node | undefined;
  machine: StateMachine | undefined;
  alive = false;
  paused = false;
  /** Whether the member is kept offline until it is explicitly brought back. */
  offline = false;
  /** Whether the member has learned that it was removed from the cluster. */
  removed = false;
  /** Whether the member is refilling a lost log. It does not count toward quorum until the refill completes. */
  refilling = false;
  /** Armed crash points. The member crashes when it reaches any of them. */
  readonly #armedCrashPoints = new Set<CrashPoint>();
  readonly #host: Host;
  readonly #initialMemberIds: readonly bigint[];
  readonly #prng: Prng;
  readonly #clockRate: number;
  readonly #skewMs: number;
  #incarnation = 0;
  #backlog: { run: number; task: () => void }[] = [];
  #commitAtMs = 0;
  #shouldFailCommit = false;
  #wal: Wal | undefined;
  /** Reset on every start. */
  #addressBook: AddressBook;
  #peerUrls = new Map<bigint, readonly string[]>();

  /** `founders` lists the cluster's initial members. It is empty for a member that joins later. */
  constructor(id: bigint, host: Host, founders: readonly bigint[]) {
    const { settings } = host;
    this.id = id;
    this.#host = host;
    this.#initialMemberIds = founders;
    this.#prng = new Prng(settings.seed * 64 + Number(id));
    this.#clockRate = 1 + settings.drift * (2 * this.#prng.float() - 1);
    this.#skewMs = this.#prng.int(1_000_000);
    this.#addressBook = new AddressBook(id, UNKNOWN_PEERS_MAX);
    this.disks = new Disks(host, this.#prng, (delayMs, task) => this.schedule(delayMs, task));
  }

  /** Identifies the current process. Changes on every start and crash. */
  get incarnation(): number {
    return this.#incarnation;
  }

  get isLeader(): boolean {
    return this.node?.status().isLeader === true;
  }

  /** The current time on this member's clock. */
  get clockMs(): number {
    const ms = this.#host.time.nowMs * this.#clockRate;
    return EPOCH_MS + this.#skewMs + (this.#host.bug.clock?.(ms) ?? ms);
  }

  /** Runs `task` on this member after `delayMs`, unless it has crashed by then. */
  schedule(delayMs: number, task: () => void): void {
    const incarnation = this.#incarnation;
    this.#host.time.schedule(delayMs, () => {
      if (incarnation === this.#incarnation) this.dispatch(task);
    });
  }

  /** Runs `task` on this member immediately, or on resume if it is paused. Drops the task if the member is dead. */
  dispatch(task: () => void): void {
    if (!this.alive) return;
    if (this.paused) {
      this.#backlog.push({ run: this.#incarnation, task });
      return;
    }
    try {
      task();
    } catch (error) {
      if (!(error instanceof Crash)) throw error;
      this.crash(this.#prng.int(2) === 0);
      return;
    }
    if (this.node !== undefined) this.#host.raft.status(this.node.status());
  }

  // ---- Fault injection by the nemesis. A boolean result indicates whether the fault took effect.

  armCrashPoint(point: CrashPoint): boolean {
    this.#armedCrashPoints.add(point);
    return true;
  }

  /** Crashes the member if this crash point is armed. */
  crashIfArmed(point: CrashPoint): void {
    if (!this.#armedCrashPoints.delete(point)) return;
    this.#host.tally.count(`diedAt:${point}`);
    throw new Crash();
  }

  pause(): void {
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), 'paused');
    this.paused = true;
  }

  resume(): void {
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), 'resumed');
    this.paused = false;
    for (const { run, task } of this.#backlog.splice(0)) if (run === this.#incarnation) this.dispatch(task);
  }

  failSync(): boolean {
    this.disks.failSync();
    return this.alive;
  }

  /** Makes the next state commit fail. */
  failCommit(): boolean {
    this.#shouldFailCommit = true;
    return this.alive;
  }

  /** Cancels all pending faults. */
  clearFaults(): void {
    this.#armedCrashPoints.clear();
    this.#shouldFailCommit = false;
    this.disks.freeSpace();
    if (this.paused) this.resume();
  }

  /** Immediately kills the process or simulates a power loss. */
  crash(powerLoss: boolean): boolean {
    if (!this.alive) return false;
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), powerLoss ? 'power loss' : 'killed');
    this.#host.tally.count(powerLoss ? 'powerLoss' : 'kill');
    if (this.node !== undefined) this.#host.raft.onCrash(this.id);
    this.#incarnation++;
    this.alive = false;
    this.paused = false;
    this.#shouldFailCommit = false;
    this.#backlog = [];
    this.node = undefined;
    this.machine = undefined;
    this.disks.crash(powerLoss);
    this.#host.onCrash(this);
    return true;
  }

  /** Shuts down gracefully, as on SIGTERM: transfers leadership, completes pending requests and closes the log. */
  stop(): void {
    this.dispatch(() => {
      const { node } = this;
      node?.transferToSuccessor(() =>
        node.stop((error) => {
          this.#host.tally.count(error === undefined ? 'stoppedInOrder' : 'stopFailed');
          this.schedule(0, () => this.crash(false));
        }),
      );
    });
  }

  // ---- Calls from clients, the operator and peers

  receive(message: PeerMessage): void {
    this.node?.step(message);
  }

  /** Called when a peer connects and announces its URLs. */
  onPeerAnnounced(from: bigint, urls: readonly string[]): void {
    if (this.#addressBook.recordAnnouncement(from, urls, this.#host.time.nowMs)) this.#refreshPeerUrls();
  }

  findPeerUrls(id: bigint): readonly string[] {
    return this.#peerUrls.get(id) ?? [];
  }

  #refreshPeerUrls(): void {
    this.#peerUrls = new Map(this.#addressBook.addresses.map(({ id, peerUrls }) => [id, peerUrls]));
  }

  /** Mirrors the logic in server/member/peer/peers.ts. */
  #syncMembership({ membership, appliedIndex }: StateMachine): void {
    const { members, removed } = membership;
    this.#host.places.recordMembers(members, appliedIndex);
    this.#addressBook.setMembers(
      members.map(({ ID, peerURLs }) => ({ id: ID, peerUrls: peerURLs })),
      removed,
    );
    this.#refreshPeerUrls();
  }

  moveLeader(to: bigint, done: (error?: RosterError) => void): void {
    this.node?.transferLeadership(to, done);
  }

  // ---- Startup and shutdown

  start(): void {
    if (this.alive || this.removed || this.offline) return;
    this.#incarnation++;
    this.alive = true;
    this.#commitAtMs = 0;
    this.schedule(STARTUP_DELAY_MS, () => this.#open());
  }

  /** State commits reach the disk in order. */
  #deferCommit(task: () => void): void {
    const { time, settings } = this.#host;
    this.#commitAtMs = Math.max(this.#commitAtMs, time.nowMs + this.#prng.float() * settings.commitMs);
    this.schedule(this.#commitAtMs - time.nowMs, task);
  }

  /** Opens the state and the log, mirroring server/member/start/open-storage.ts. */
  #open(): void {
    const { stateStorage, log } = this.disks;
    const { commitMs, checkpointMs } = this.#host.settings;
    const defer = (task: () => void) => this.#deferCommit(task);
    const backend = new MemoryBackend(defer, stateStorage.disk);
    const machine = createStateMachine({
      backend,
      staging: new MemoryStaging(stateStorage, defer),
      clock: { nowMs: () => this.clockMs },
      limits: {
        minTtlSeconds: 1,
        watch: { sliceRevisionsMax: 5, responseBytesMax: 400 },
        stagedCommitBytes: commitMs > SLOW_COMMIT_MS ? 20_000 : 500,
        leaseCheckpointIntervalMs: checkpointMs,
        // The strict check would reject replacing one of three members while another is offline.
        strictReconfigCheck: !this.#host.settings.turnover,
      },
    });
    this.#addressBook = new AddressBook(this.id, UNKNOWN_PEERS_MAX);
    machine.membership.onChange = () => this.#syncMembership(machine);
    try {
      if (!log.list().some((name) => parseSegmentNumber(name) !== undefined)) clearIncompleteBootstrap(backend);
      runToCompletion(machine.restore());
      const { appliedIndex, snapshotMark } = machine;
      const found = runToCompletion(
        recoverForState(log, { ...IDENTITY, memberId: this.id, appliedIndex }, snapshotMark),
      );
      if (found.kind === 'damaged') this.#handleCorruptLog(machine, found);
      else if (found.kind === 'empty') this.#bootstrap(machine, found);
      else {
        // A previous process moved the corrupt log aside but crashed before its callback ran.
        if (this.disks.isCorrupt) this.disks.abandonCorruptLog();
        this.#openRecoveredLog(machine, found);
      }
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      throw new Violation('start', `${this.id} cannot start: ${error.message}`, { cause: error });
    }
  }

  get #logOptions(): WalOptions {
    // While the disk is full, the log periodically checks for free space.
    let full = false;
    const retry = () => {
      if (!full) return;
      this.#wal?.retrySpace();
      this.schedule(SPACE_RETRY_MS, retry);
    };
    const onSpace = (error: Error | undefined) => {
      this.#host.tally.count(error === undefined ? 'roomAgain' : 'noRoom');
      if (full === (error !== undefined)) return;
      full = !full;
      if (full) this.schedule(SPACE_RETRY_MS, retry);
    };
    return { segmentBytes: this.#host.settings.segmentBytes, onDiskSpaceChange: onSpace };
  }

  /** Handles a member's first start. */
  #bootstrap(machine: StateMachine, empty: EmptyLog): void {
    const founders = this.#initialMemberIds.map((ID) => ({
      ...createDefaultMessage(MemberRow),
      ID,
      peerURLs: [buildPeerUrl(ID)],
    }));
    // A joining member gets the member list from an existing member.
    const members = founders.length > 0 ? founders : this.#host.places.latestMembers;
    machine.bootstrap(members, createConfState(this.#initialMemberIds));
    machine.commit((failure) => {
      if (failure !== undefined) return this.#exitWithError(failure);
      const identity = { ...IDENTITY, memberId: this.id, nonce: 99n };
      createWal(this.disks.log, empty, identity, this.#logOptions, (error, wal) => {
        if (error !== undefined || wal === undefined) this.#exitWithError(error);
        else this.#serve(machine, wal, EMPTY_LOG);
      });
    });
  }

  /** Starts with an empty log for peers to refill, if possible. Otherwise the member stays down. */
  #handleCorruptLog(machine: StateMachine, damage: LogDamage): void {
    const { disks, id } = this;
    if (!disks.isCorrupt) throw new Violation('start', `${id}: the log is damaged: ${damage.message}`);
    const { appliedIndex: index, appliedTerm: term } = machine;
    if (!isRefillable(damage) || !canRefill(machine.confState, id)) {
      this.#host.tally.count('rotRemains');
      this.schedule(0, () => this.crash(false));
      return;
    }
    const identity = { ...IDENTITY, memberId: id, nonce: this.#prng.bigint63() };
    this.#host.raft.onLogLost(id);
    // Remains set if the member crashes before the refill is complete.
    this.refilling = true;
    quarantineLog(disks.log, { identity, index, term }, this.#logOptions, (error) => {
      if (error !== undefined) return this.#exitWithError(error);
      this.#host.tally.count('refillBegun');
      disks.abandonCorruptLog();
      const found = runToCompletion(
        recoverForState(disks.log, { ...IDENTITY, memberId: id, appliedIndex: index }, undefined),
      );
      if (found.kind !== 'recovered') throw new Violation('start', `${id}: the log set aside leaves ${found.kind}`);
      this.#openRecoveredLog(machine, found);
    });
  }

  #openRecoveredLog(machine: StateMachine, recovered: StateRecoveryResult): void {
    openForState(this.disks.log, recovered, this.#logOptions, (error, open) => {
      if (error !== undefined || open === undefined) return this.#exitWithError(error);
      if (recovered.resetTo !== undefined) this.#host.tally.count('logFollowedSnapshot');
      if (machine.snapshotMark !== undefined) machine.installed();
      this.#serve(machine, open.wal, open.start);
    });
  }

  #serve(machine: StateMachine, wal: Wal, recovered: RecoveredLog): void {
    const { bug, raft, tally, time } = this.#host;
    this.#wal = wal;
    raft.onStart(this.id, recovered);
    this.updateRefillState(recovered.hardState);
    const observedWal = new ObservedWal(this, wal, this.#host);
    const observed = new ObservedMachine(this, machine, this.#host);
    const deps: NodeDeps = {
      wal: bug.wal?.(observedWal, this) ?? observedWal,
      machine: bug.machine?.(observed, this) ?? observed,
      transport: {
        send: (messages) => {
          for (const message of messages) this.#host.send(this, message);
        },
      },
      schedule: (task) => this.schedule(0, task),
      scheduleIdle: (task, delayMs = 1) => this.schedule(delayMs, task),
      crc32,
      clock: { nowMs: () => this.clockMs },
      prng: this.#prng,
      onFatal: (error, contradiction) => {
        if (contradiction !== undefined) throw new Violation('assert', `${this.id}: ${error.message}`);
        this.#exitWithError(error);
      },
      onRemoved: () => this.#handleRemoval(),
    };
    let node: Node;
    try {
      node = new Node(this.#buildNodeConfig(), deps, recovered);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      throw new Violation('start', `${this.id} cannot start: ${error.message}`, { cause: error });
    }
    machine.onWork = () => node.requestWork();
    this.machine = machine;
    this.node = node;
    tally.note(time.nowMs, Number(this.id), 'serves');
    tally.count('started');
    node.start();
    this.#scheduleTick(this.#prng.float() * TICK_MS);
    this.schedule(this.#prng.float() * PUBLISH_RETRY_MS, () => this.#publish());
    if (bug.lyingDiskMs !== undefined) this.#scheduleRollbackPoints(bug.lyingDiskMs);
  }

  #buildNodeConfig(): ReturnType<typeof createNodeConfig> {
    const { preVote, applyEntriesMax, keepEntries, chunkBytes } = this.#host.settings;
    const limits = { ...NODE_LIMITS, applyEntriesMax, catchupEntries: keepEntries, snapshotChunkBytes: chunkBytes };
    return createNodeConfig(this.id, { preVote, limits });
  }

  /**
   * Publishes the member's name and client URLs, as the server does. The member is not considered started until then.
   */
  #publish(): void {
    const self = this.machine?.membership.member(this.id);
    if (self !== undefined && self.name !== '') return;
    const retryLater = () => this.schedule(PUBLISH_RETRY_MS, () => this.#publish());
    // Wait until the member has learned of its own addition.
    if (self === undefined || this.machine?.confState.voters.length === 0) retryLater();
    else {
      const attributes = { ID: this.id, name: `m${this.id}`, clientURLs: [`http://m${this.id}:2379`] };
      this.node?.propose({ member_attributes: attributes }, retryLater);
    }
  }

  /** Ticks do not accumulate while the process is paused: only one stays pending. */
  #scheduleTick(delayMs: number): void {
    const incarnation = this.#incarnation;
    this.#host.time.schedule(delayMs / this.#clockRate, () => {
      if (incarnation !== this.#incarnation) return;
      if (this.paused) this.#host.tally.count('tickInPause');
      else {
        this.dispatch(() => this.node?.tick());
        for (const id of this.#peerUrls.keys()) if (id !== this.id) this.#host.announce(this, id);
        if (this.#addressBook.expire(this.#host.time.nowMs)) this.#refreshPeerUrls();
      }
      this.#scheduleTick(TICK_MS);
    });
  }

  #scheduleRollbackPoints(everyMs: number): void {
    this.disks.saveRollbackPoint();
    this.schedule(everyMs, () => this.#scheduleRollbackPoints(everyMs));
  }

  /** Permanently stops the process shortly after the member learns of its removal. */
  #handleRemoval(): void {
    this.#host.tally.count('removedKnows');
    this.schedule(this.#prng.float() * 1_000, () => {
      this.removed = true;
      this.crash(false);
    });
  }

  /** Updates `refilling` from a hard state that was just written or recovered. */
  updateRefillState(hardState: HardState | undefined): void {
    if (hardState === undefined) return;
    const refilling = (hardState.refilling ?? 0n) !== 0n;
    if (this.refilling && !refilling) this.#host.tally.count('refillDone');
    this.refilling = refilling;
  }

  /** Returns whether this commit should fail, and clears the injected failure. */
  takeCommitFailure(): boolean {
    const fails = this.#shouldFailCommit;
    this.#shouldFailCommit = false;
    return fails;
  }

  /** Exits the process on a fatal error. It is then restarted as after any other crash. */
  #exitWithError(error: Error | undefined): void {
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), `fatal: ${error?.message}`);
    this.#host.tally.count('fatalStop');
    this.schedule(0, () => this.crash(false));
  }
}

/** Returns a member's initial peer URL. */
export function buildPeerUrl(id: bigint): string {
  return `http://m${id}:2380`;
}

const EMPTY_LOG: RecoveredLog = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
