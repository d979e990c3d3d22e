/** Injects faults at random times during a run and later heals them. */
import type { Prng } from '../../../core/util/prng.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';
import type { Network } from './network.ts';
import { CRASH_POINTS, INSTALL_POINTS } from './observed.ts';
import type { Fault } from './settings.ts';

const RESTART_DELAY_MS_MAX = 2_000;
/** A member that has not shut down gracefully within this time is killed. */
const STOP_MS_MAX = 15_000;

export class Nemesis {
  readonly #host: Host;
  readonly #network: Network;
  readonly #prng: Prng;
  #healers: (() => void)[] = [];
  #isStopped = false;
  /** Members that remain down after the fault phase ends. */
  readonly staysDead = new Set<Member>();
  /** Each injector receives a random member and returns whether the fault took effect. */
  readonly #injectors: Readonly<Record<Fault, (member: Member) => boolean>> = {
    split: () => this.#splitCluster(),
    cutPair: (member) => this.#cut([member], [this.#pickMember()], 'both'),
    cutOneWay: (member) => this.#cut([member], this.#listOtherMembers(member), this.#flipCoin() ? 'there' : 'back'),
    isolateLeader: () => {
      const leader = this.#pickLeader();
      return this.#cut([leader], this.#listOtherMembers(leader), 'both');
    },
    powerLoss: (member) => member.crash(true),
    kill: (member) => member.crash(false),
    crashInTurn: (member) => member.armCrashPoint(CRASH_POINTS[this.#prng.int(CRASH_POINTS.length)]!),
    crashInInstall: (member) => {
      // A member that is partitioned long enough needs a snapshot to catch up.
      this.#cut([member], this.#listOtherMembers(member), 'both');
      return member.armCrashPoint(INSTALL_POINTS[this.#prng.int(INSTALL_POINTS.length)]!);
    },
    crashLeader: () => this.#pickLeader().crash(this.#flipCoin()),
    crashAll: () => this.#members.map((member) => member.crash(true)).includes(true),
    pause: (member) => this.#pause(member),
    pauseLeader: () => this.#pause(this.#pickLeader()),
    stallLeader: () => this.#stall(this.#pickLeader()),
    syncError: (member) => member.failSync(),
    commitError: (member) => member.failCommit(),
    diskFull: (member) => this.#fillDisk(member),
    diskStall: (member) => this.#stallDisk(member),
    bitRot: (member) => this.#corruptLog(member),
    stop: (member) => this.#stop(this.#flipCoin() ? member : this.#pickLeader()),
    transfer: () => this.#transferLeadership(),
  };

  constructor(host: Host, network: Network, prng: Prng) {
    this.#host = host;
    this.#network = network;
    this.#prng = prng;
  }

  get #members(): readonly Member[] {
    return this.#host.members;
  }

  start(): void {
    const { faults, strokeMs } = this.#host.settings;
    if (faults.length === 0) return;
    this.#host.time.schedule(this.#prng.float() * 2 * strokeMs, () => {
      if (this.#isStopped) return;
      this.#inject(faults[this.#prng.int(faults.length)]!);
      this.start();
    });
  }

  /** Heals all faults. Some members for which `mayStayDead` returns true remain down. */
  end(mayStayDead: (member: Member, dead: ReadonlySet<Member>) => boolean): void {
    this.#isStopped = true;
    for (const heal of this.#healers.splice(0)) heal();
    this.#network.reliable = true;
    for (const member of this.#members.filter(({ disks, refilling }) => disks.isCorrupt && !refilling)) {
      if (mayStayDead(member, this.staysDead)) this.staysDead.add(member);
      else member.disks.restore();
    }
    for (let i = 0; i < this.#host.settings.staysDead; i++) {
      const member = this.#pickMember();
      if (mayStayDead(member, this.staysDead)) this.staysDead.add(member);
    }
    for (const member of [...this.#members]) {
      member.clearFaults();
      if (this.staysDead.has(member)) member.crash(this.#flipCoin());
      else member.start();
    }
  }

  /** Restarts a crashed member after a random delay. */
  scheduleRestart(member: Member): void {
    if (this.staysDead.has(member)) return;
    this.#host.time.schedule(this.#prng.float() * RESTART_DELAY_MS_MAX, () => {
      if (!this.staysDead.has(member)) member.start();
    });
  }

  #flipCoin(): boolean {
    return this.#prng.int(2) === 0;
  }

  #pickMember(): Member {
    return this.#members[this.#prng.int(this.#members.length)]!;
  }

  #pickLeader(): Member {
    return this.#members.find((member) => member.isLeader) ?? this.#pickMember();
  }

  #inject(fault: Fault): void {
    if (!this.#injectors[fault](this.#pickMember())) return;
    this.#host.tally.count(`fault:${fault}`);
    this.#host.tally.note(this.#host.time.nowMs, 0, fault);
  }

  #listOtherMembers(member: Member): Member[] {
    return this.#members.filter((other) => other !== member);
  }

  #splitCluster(): boolean {
    const sideA = this.#members.filter(() => this.#flipCoin());
    const sideB = this.#members.filter((member) => !sideA.includes(member));
    return this.#cut(sideA, sideB, 'both');
  }

  #pickDurationMs(): number {
    return this.#prng.float() * this.#host.settings.lastingMs;
  }

  /** Heals a fault after a random delay, or when the fault phase ends. */
  #healLater(heal: () => void): void {
    this.#healers.push(heal);
    this.#host.time.schedule(this.#pickDurationMs(), heal);
  }

  #cut(from: readonly Member[], to: readonly Member[], direction: 'there' | 'back' | 'both'): boolean {
    const healers: (() => void)[] = [];
    for (const a of from) {
      for (const b of to) {
        if (a === b) continue;
        if (direction !== 'back') healers.push(this.#network.cut(a.id, b.id));
        if (direction !== 'there') healers.push(this.#network.cut(b.id, a.id));
      }
    }
    if (healers.length === 0) return false;
    this.#healLater(() => {
      for (const heal of healers) heal();
    });
    return true;
  }

  #pause(member: Member): boolean {
    if (!member.alive || member.paused) return false;
    member.pause();
    this.#healLater(() => member.paused && member.resume());
    return true;
  }

  /** Pauses and partitions a member, so that on resuming it cannot tell that the others have moved on without it. */
  #stall(member: Member): boolean {
    if (!this.#pause(member)) return false;
    return this.#cut([member], this.#listOtherMembers(member), 'both');
  }

  #fillDisk(member: Member): boolean {
    member.disks.fill();
    this.#healLater(() => member.disks.freeSpace());
    return true;
  }

  #stallDisk(member: Member): boolean {
    member.disks.stallUntil(this.#host.time.nowMs + this.#pickDurationMs());
    return true;
  }

  /** Only a minority of members may lose their logs, because the rest must hold every acknowledged entry. */
  #corruptLog(member: Member): boolean {
    const permanent = this.#mayLoseLog(member);
    member.crash(this.#flipCoin());
    member.disks.injectBitRot(permanent);
    return true;
  }

  /**
   * Whether the other members still form a quorum in every configuration that may take effect before the log is
   * refilled.
   */
  #mayLoseLog(member: Member): boolean {
    const { members, state } = this.#host;
    if (state.conf === undefined) return false;
    // A member that is being added has no process yet.
    const isLost = (id: bigint) => {
      const found = members.find((other) => other.id === id);
      return found === undefined || found === member || found.disks.isCorrupt || found.refilling;
    };
    const losesOnlyMinority = (voters: readonly bigint[]) =>
      voters.length === 0 || voters.filter(isLost).length * 2 < voters.length;
    return this.#host
      .listConfigurations()
      .every((conf) => losesOnlyMinority(conf.voters) && losesOnlyMinority(conf.voters_outgoing));
  }

  #stop(member: Member): boolean {
    if (member.node === undefined || member.paused) return false;
    member.stop();
    const { incarnation } = member;
    this.#host.time.schedule(STOP_MS_MAX, () => member.incarnation === incarnation && member.crash(false));
    return true;
  }

  #transferLeadership(): boolean {
    const to = this.#pickMember();
    const leader = this.#members.find((member) => member.isLeader);
    if (leader === undefined || leader === to) return false;
    leader.dispatch(() =>
      leader.moveLeader(to.id, (error) => this.#host.tally.count(error ? 'transferFailed' : 'transferred')),
    );
    return true;
  }
}
