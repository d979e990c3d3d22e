/**
 * A simulated member, assembled from production components just as the server does it, but with in-memory disks and its
 * own clock. This module owns starting, crashing and pausing. All input goes through `enter`, so a dead member receives
 * nothing and a paused member receives it after resuming.
 */
import { createStateMachine } from '../../../core/apply/create.ts';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import { openForState, type RecoveredForState, recoverForState } from '../../../core/log/after-snapshot.ts';
import { segmentNumber } from '../../../core/log/format.ts';
import { createWal } from '../../../core/log/open.ts';
import type { EmptyLog } from '../../../core/log/recover.ts';
import { setAside } from '../../../core/log/set-aside.ts';
import { isRefillable, type LogDamage } from '../../../core/log/verdict.ts';
import type { Wal, WalOptions } from '../../../core/log/wal.ts';
import { Node } from '../../../core/node/node.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import { NODE_LIMITS, nodeConfig, type RecoveredLog, type World } from '../../../core/node/world.ts';
import { confStateOf } from '../../../core/raft/conf-change.ts';
import { canRefill } from '../../../core/raft/refill.ts';
import { crc32 } from '../../../core/util/crc32.ts';
import { Prng } from '../../../core/util/prng.ts';
import { defaults } from '../../../core/wire/binary.ts';
import { Member as MemberRow } from '../../../core/wire/messages.ts';
import type { HardState } from '../../../core/wire/stored.ts';
import { AddressBook } from '../../../server/member/peer/address-book.ts';
import { forgetUnfinishedStart } from '../../../server/member/start/founding.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { MemoryStaging } from '../../../server/storage/memory/memory-staging.ts';
import { Disks, run } from './disks.ts';
import type { Host } from './host.ts';
import { Crash, type CrashPoint, ObservedMachine, ObservedWal } from './observed.ts';
import { Violation } from './violation.ts';

const TICK_MS = 100;
const IDENTITY = { clusterId: 7n };
/** Simulated process startup time. */
const START_MS = 20;
/** Wall-clock time at the start of a run. */
const EPOCH_MS = 1_700_000_000_000;
/** Interval at which a member republishes its name until the cluster has recorded it. */
const PUBLISH_AGAIN_MS = 500;
const SPACE_RETRY_MS = 1_000;
const STRANGERS_MAX = 32;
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
  away = false;
  /** Whether the member has learned that it was removed from the cluster. */
  removed = false;
  /** Whether the member is refilling a lost log. It does not count toward quorum until the refill completes. */
  refilling = false;
  /** Armed crash points. The member crashes when it reaches any of them. */
  readonly #diesAt = new Set<CrashPoint>();
  readonly #host: Host;
  readonly #founders: readonly bigint[];
  readonly #prng: Prng;
  readonly #rate: number;
  readonly #skewMs: number;
  #run = 0;
  #backlog: { run: number; task: () => void }[] = [];
  #commitAtMs = 0;
  #failsCommit = false;
  #wal: Wal | undefined;
  /** Reset on every start. */
  #addresses: AddressBook;
  #urls = new Map<bigint, readonly string[]>();

  /** `founders` lists the cluster's initial members. It is empty for a member that joins later. */
  constructor(id: bigint, host: Host, founders: readonly bigint[]) {
    const { settings } = host;
    this.id = id;
    this.#host = host;
    this.#founders = founders;
    this.#prng = new Prng(settings.seed * 64 + Number(id));
    this.#rate = 1 + settings.drift * (2 * this.#prng.float() - 1);
    this.#skewMs = this.#prng.int(1_000_000);
    this.#addresses = new AddressBook(id, STRANGERS_MAX);
    this.disks = new Disks(host, this.#prng, (delayMs, task) => this.later(delayMs, task));
  }

  /** Identifies the current process. Changes on every start and crash. */
  get run(): number {
    return this.#run;
  }

  get isLeader(): boolean {
    return this.node?.status().isLeader === true;
  }

  /** The current time on this member's clock. */
  get clockMs(): number {
    const ms = this.#host.time.nowMs * this.#rate;
    return EPOCH_MS + this.#skewMs + (this.#host.bug.clock?.(ms) ?? ms);
  }

  /** Runs `task` on this member after `delayMs`, unless it has crashed by then. */
  later(delayMs: number, task: () => void): void {
    const run = this.#run;
    this.#host.time.after(delayMs, () => {
      if (run === this.#run) this.enter(task);
    });
  }

  /** Runs `task` on this member immediately, or on resume if it is paused. Drops the task if the member is dead. */
  enter(task: () => void): void {
    if (!this.alive) return;
    if (this.paused) {
      this.#backlog.push({ run: this.#run, task });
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

  dieAt(point: CrashPoint): boolean {
    this.#diesAt.add(point);
    return true;
  }

  /** Crashes the member if this crash point is armed. */
  mayDie(point: CrashPoint): void {
    if (!this.#diesAt.delete(point)) return;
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
    for (const { run, task } of this.#backlog.splice(0)) if (run === this.#run) this.enter(task);
  }

  failSync(): boolean {
    this.disks.failSync();
    return this.alive;
  }

  /** Makes the next state commit fail. */
  failCommit(): boolean {
    this.#failsCommit = true;
    return this.alive;
  }

  /** Cancels all pending faults. */
  mend(): void {
    this.#diesAt.clear();
    this.#failsCommit = false;
    this.disks.free();
    if (this.paused) this.resume();
  }

  /** Immediately kills the process or simulates a power loss. */
  crash(powerLoss: boolean): boolean {
    if (!this.alive) return false;
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), powerLoss ? 'power loss' : 'killed');
    this.#host.tally.count(powerLoss ? 'powerLoss' : 'kill');
    if (this.node !== undefined) this.#host.raft.stopped(this.id);
    this.#run++;
    this.alive = false;
    this.paused = false;
    this.#failsCommit = false;
    this.#backlog = [];
    this.node = undefined;
    this.machine = undefined;
    this.disks.crash(powerLoss);
    this.#host.crashed(this);
    return true;
  }

  /** Shuts down gracefully, as on SIGTERM: transfers leadership, completes pending requests and closes the log. */
  stop(): void {
    this.enter(() => {
      const { node } = this;
      node?.transferToSuccessor(() =>
        node.stop((error) => {
          this.#host.tally.count(error === undefined ? 'stoppedInOrder' : 'stopFailed');
          this.later(0, () => this.crash(false));
        }),
      );
    });
  }

  // ---- Calls from clients, the operator and peers

  hear(message: PeerMessage): void {
    this.node?.step(message);
  }

  /** Called when a peer connects and announces its URLs. */
  greeted(from: bigint, urls: readonly string[]): void {
    if (this.#addresses.heard(from, urls, this.#host.time.nowMs)) this.#connect();
  }

  urlsOf(id: bigint): readonly string[] {
    return this.#urls.get(id) ?? [];
  }

  #connect(): void {
    this.#urls = new Map(this.#addresses.addresses.map(({ id, peerUrls }) => [id, peerUrls]));
  }

  /** Mirrors the logic in server/member/peer/peers.ts. */
  #follow({ membership, appliedIndex }: StateMachine): void {
    const { members, removed } = membership;
    this.#host.places.listed(members, appliedIndex);
    this.#addresses.setMembers(
      members.map(({ ID, peerURLs }) => ({ id: ID, peerUrls: peerURLs })),
      removed,
    );
    this.#connect();
  }

  moveLeader(to: bigint, done: (error?: RosterError) => void): void {
    this.node?.transferLeadership(to, done);
  }

  // ---- Startup and shutdown

  start(): void {
    if (this.alive || this.removed || this.away) return;
    this.#run++;
    this.alive = true;
    this.#commitAtMs = 0;
    this.later(START_MS, () => this.#open());
  }

  /** State commits reach the disk in order. */
  #deferCommit(task: () => void): void {
    const { time, settings } = this.#host;
    this.#commitAtMs = Math.max(this.#commitAtMs, time.nowMs + this.#prng.float() * settings.commitMs);
    this.later(this.#commitAtMs - time.nowMs, task);
  }

  /** Opens the state and the log, mirroring server/member/start/open-storage.ts. */
  #open(): void {
    const { place, log } = this.disks;
    const { commitMs, checkpointMs } = this.#host.settings;
    const defer = (task: () => void) => this.#deferCommit(task);
    const backend = new MemoryBackend(defer, place.disk);
    const machine = createStateMachine({
      backend,
      staging: new MemoryStaging(place, defer),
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
    this.#addresses = new AddressBook(this.id, STRANGERS_MAX);
    machine.membership.onChange = () => this.#follow(machine);
    try {
      if (!log.list().some((name) => segmentNumber(name) !== undefined)) forgetUnfinishedStart(backend);
      run(machine.restore());
      const { appliedIndex, snapshotMark } = machine;
      const found = run(recoverForState(log, { ...IDENTITY, memberId: this.id, appliedIndex }, snapshotMark));
      if (found.kind === 'damaged') this.#damaged(machine, found);
      else if (found.kind === 'empty') this.#found(machine, found);
      else {
        // A previous process moved the corrupt log aside but crashed before its callback ran.
        if (this.disks.rotten) this.disks.accept();
        this.#goOn(machine, found);
      }
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      throw new Violation('start', `${this.id} cannot start: ${error.message}`, { cause: error });
    }
  }

  get #logOptions(): WalOptions {
    // While the disk is full, the log periodically checks for free space.
    let full = false;
    const again = () => {
      if (!full) return;
      this.#wal?.retrySpace();
      this.later(SPACE_RETRY_MS, again);
    };
    const onSpace = (error: Error | undefined) => {
      this.#host.tally.count(error === undefined ? 'roomAgain' : 'noRoom');
      if (full === (error !== undefined)) return;
      full = !full;
      if (full) this.later(SPACE_RETRY_MS, again);
    };
    return { segmentBytes: this.#host.settings.segmentBytes, onSpace };
  }

  /** Handles a member's first start. */
  #found(machine: StateMachine, empty: EmptyLog): void {
    const founders = this.#founders.map((ID) => ({ ...defaults(MemberRow), ID, peerURLs: [peerUrl(ID)] }));
    // A joining member gets the member list from an existing member.
    const members = founders.length > 0 ? founders : this.#host.places.latest;
    machine.bootstrap(members, confStateOf(this.#founders));
    machine.commit((failure) => {
      if (failure !== undefined) return this.#fatal(failure);
      const identity = { ...IDENTITY, memberId: this.id, nonce: 99n };
      createWal(this.disks.log, empty, identity, this.#logOptions, (error, wal) => {
        if (error !== undefined || wal === undefined) this.#fatal(error);
        else this.#serve(machine, wal, FRESH);
      });
    });
  }

  /** Starts with an empty log for peers to refill, if possible. Otherwise the member stays down. */
  #damaged(machine: StateMachine, damage: LogDamage): void {
    const { disks, id } = this;
    if (!disks.rotten) throw new Violation('start', `${id}: the log is damaged: ${damage.message}`);
    const { appliedIndex: index, appliedTerm: term } = machine;
    if (!isRefillable(damage) || !canRefill(machine.confState, id)) {
      this.#host.tally.count('rotRemains');
      this.later(0, () => this.crash(false));
      return;
    }
    const identity = { ...IDENTITY, memberId: id, nonce: this.#prng.bigint63() };
    this.#host.raft.forgets(id);
    // Remains set if the member crashes before the refill is complete.
    this.refilling = true;
    setAside(disks.log, { identity, index, term }, this.#logOptions, (error) => {
      if (error !== undefined) return this.#fatal(error);
      this.#host.tally.count('refillBegun');
      disks.accept();
      const found = run(recoverForState(disks.log, { ...IDENTITY, memberId: id, appliedIndex: index }, undefined));
      if (found.kind !== 'recovered') throw new Violation('start', `${id}: the log set aside leaves ${found.kind}`);
      this.#goOn(machine, found);
    });
  }

  #goOn(machine: StateMachine, found: RecoveredForState): void {
    openForState(this.disks.log, found, this.#logOptions, (error, open) => {
      if (error !== undefined || open === undefined) return this.#fatal(error);
      if (found.resetTo !== undefined) this.#host.tally.count('logFollowedSnapshot');
      if (machine.snapshotMark !== undefined) machine.installed();
      this.#serve(machine, open.wal, open.start);
    });
  }

  #serve(machine: StateMachine, wal: Wal, recovered: RecoveredLog): void {
    const { bug, raft, tally, time } = this.#host;
    this.#wal = wal;
    raft.started(this.id, recovered);
    this.writes(recovered.hardState);
    const observedWal = new ObservedWal(this, wal, this.#host);
    const observed = new ObservedMachine(this, machine, this.#host);
    const world: World = {
      wal: bug.wal?.(observedWal, this) ?? observedWal,
      machine: bug.machine?.(observed, this) ?? observed,
      transport: {
        send: (messages) => {
          for (const message of messages) this.#host.send(this, message);
        },
      },
      schedule: (task) => this.later(0, task),
      scheduleIdle: (task, delayMs = 1) => this.later(delayMs, task),
      crc32,
      clock: { nowMs: () => this.clockMs },
      prng: this.#prng,
      onFatal: (error, contradiction) => {
        if (contradiction !== undefined) throw new Violation('assert', `${this.id}: ${error.message}`);
        this.#fatal(error);
      },
      onRemoved: () => this.#leave(),
    };
    let node: Node;
    try {
      node = new Node(this.#config(), world, recovered);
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
    this.later(this.#prng.float() * PUBLISH_AGAIN_MS, () => this.#publish());
    if (bug.lyingDiskMs !== undefined) this.#keepCopies(bug.lyingDiskMs);
  }

  #config(): ReturnType<typeof nodeConfig> {
    const { preVote, applyEntriesMax, keepEntries, chunkBytes } = this.#host.settings;
    const limits = { ...NODE_LIMITS, applyEntriesMax, catchupEntries: keepEntries, snapshotChunkBytes: chunkBytes };
    return nodeConfig(this.id, { preVote, limits });
  }

  /**
   * Publishes the member's name and client URLs, as the server does. The member is not considered started until then.
   */
  #publish(): void {
    const own = this.machine?.membership.member(this.id);
    if (own !== undefined && own.name !== '') return;
    const again = () => this.later(PUBLISH_AGAIN_MS, () => this.#publish());
    // Wait until the member has learned of its own addition.
    if (own === undefined || this.machine?.confState.voters.length === 0) again();
    else {
      const attributes = { ID: this.id, name: `m${this.id}`, clientURLs: [`http://m${this.id}:2379`] };
      this.node?.propose({ member_attributes: attributes }, again);
    }
  }

  /** Ticks do not accumulate while the process is paused: only one stays pending. */
  #scheduleTick(delayMs: number): void {
    const run = this.#run;
    this.#host.time.after(delayMs / this.#rate, () => {
      if (run !== this.#run) return;
      if (this.paused) this.#host.tally.count('tickInPause');
      else {
        this.enter(() => this.node?.tick());
        for (const id of this.#urls.keys()) if (id !== this.id) this.#host.greet(this, id);
        if (this.#addresses.expire(this.#host.time.nowMs)) this.#connect();
      }
      this.#scheduleTick(TICK_MS);
    });
  }

  #keepCopies(everyMs: number): void {
    this.disks.keepCopy();
    this.later(everyMs, () => this.#keepCopies(everyMs));
  }

  /** Permanently stops the process shortly after the member learns of its removal. */
  #leave(): void {
    this.#host.tally.count('removedKnows');
    this.later(this.#prng.float() * 1_000, () => {
      this.removed = true;
      this.crash(false);
    });
  }

  /** Updates `refilling` from a hard state that was just written or recovered. */
  writes(hardState: HardState | undefined): void {
    if (hardState === undefined) return;
    const refilling = (hardState.refilling ?? 0n) !== 0n;
    if (this.refilling && !refilling) this.#host.tally.count('refillDone');
    this.refilling = refilling;
  }

  /** Returns whether this commit should fail, and clears the injected failure. */
  takeCommitFailure(): boolean {
    const fails = this.#failsCommit;
    this.#failsCommit = false;
    return fails;
  }

  /** Exits the process on a fatal error. It is then restarted as after any other crash. */
  #fatal(error: Error | undefined): void {
    this.#host.tally.note(this.#host.time.nowMs, Number(this.id), `fatal: ${error?.message}`);
    this.#host.tally.count('fatalStop');
    this.later(0, () => this.crash(false));
  }
}

/** Returns a member's initial peer URL. */
export function peerUrl(id: bigint): string {
  return `http://m${id}:2380`;
}

const FRESH: RecoveredLog = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
