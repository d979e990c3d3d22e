/**
 * The simulated cluster operator. Adds, promotes, removes and replaces members through any member, and starts and stops
 * their processes. Decisions are based on what the cluster reports, not on what the checkers know; only process
 * management uses the true configuration.
 */
import { RosterError } from '../../../core/errors.ts';
import type { ApplyResult } from '../../../core/machine/machine.ts';
import type { Node } from '../../../core/node/node.ts';
import { computeNextConf, decodeConfChange } from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { Member as MemberRow } from '../../../core/wire/messages.ts';
import type { MemberChange } from '../../../core/wire/stored.ts';
import type { Host } from './host.ts';
import { buildPeerUrl, type Member } from './member.ts';
import { Turnover } from './turnover.ts';

/** Maximum number of processes, including those of removed members. */
const PROCESSES_MAX = 8;
const VOTERS_MAX = 5;
/** Maximum number of concurrent change requests. The cluster applies them one at a time. */
const CHANGES_MAX = 2;
/** Maximum time before the operator stops a ghost: a removed member that has not noticed its removal. */
const REMOVED_MEMBER_MS_MAX = 8_000;
const POLL_INTERVAL_MS = 250;
/** How long an unacknowledged change may remain pending on a paused member. */
const PENDING_CHANGE_MS = 20_000;
const FIRST_NEW_ID = 11n;
/** Maximum time that a moved member keeps listening on its old address. */
const MOVE_MS_MAX = 8_000;

export class Operator {
  readonly #host: Host;
  readonly #prng: Prng;
  #nextId = FIRST_NEW_ID;
  #changesInFlight = 0;
  #isStopped = false;
  /** Members whose addition was requested but has no known outcome yet. */
  readonly #pendingAdditions = new Set<bigint>();
  readonly #ghostMembers = new Set<Member>();
  /** Members with an address change that is in progress or may still take effect. */
  readonly #movingMemberIds = new Set<bigint>();
  #moveCount = 0;
  readonly #turnover: Turnover | undefined;
  /** Requested changes whose outcome is not yet known. */
  readonly pendingChanges = new Set<Omit<MemberChange, 'id'>>();

  constructor(host: Host, prng: Prng) {
    this.#host = host;
    this.#prng = prng;
    this.#turnover = host.settings.turnover ? new Turnover(host, prng) : undefined;
  }

  start(): void {
    if (this.#host.settings.memberChangeMs === 0) return;
    this.#turnover?.start();
    this.#scheduleReconcile();
    this.#scheduleNextChange();
  }

  /** Stops requesting changes. Processes continue to track the configuration. */
  end(): void {
    this.#isStopped = true;
    this.#turnover?.end();
    this.#reconcileProcesses();
    for (const ghost of this.#ghostMembers) if (this.#prng.int(2) === 0) this.#host.discard(ghost);
  }

  /** Stops the remaining processes of removed members. */
  stopRemovedMembers(): void {
    for (const ghost of this.#ghostMembers) this.#host.discard(ghost);
  }

  #scheduleNextChange(): void {
    this.#host.time.schedule(this.#prng.float() * 2 * this.#host.settings.memberChangeMs, () => {
      if (this.#isStopped) return;
      if (this.#changesInFlight < CHANGES_MAX) this.#requestChange();
      this.#scheduleNextChange();
    });
  }

  #scheduleReconcile(): void {
    this.#host.time.schedule(POLL_INTERVAL_MS, () => {
      this.#reconcileProcesses();
      this.#scheduleReconcile();
    });
  }

  /** Starts a process for every member in the configuration and stops all other processes after a delay. */
  #reconcileProcesses(): void {
    const { conf, entries } = this.#host.state;
    if (conf === undefined) return;
    const ids = new Set([...conf.voters, ...conf.voters_outgoing, ...conf.learners, ...conf.learners_next]);
    if (this.#isStopped) for (const id of this.#listPendingVoters(conf)) ids.add(id);
    for (const id of this.#pendingAdditions) {
      if (!ids.has(id)) continue;
      this.#pendingAdditions.delete(id);
      this.#host.createMember(id).start();
    }
    for (const member of this.#host.members) {
      const isRemoved = !ids.has(member.id) && entries.some(({ change }) => change?.remove === member.id);
      if (!isRemoved || this.#ghostMembers.has(member)) continue;
      this.#ghostMembers.add(member);
      if (this.#isStopped) continue;
      this.#host.time.schedule(this.#prng.float() * REMOVED_MEMBER_MS_MAX, () => this.#host.discard(member));
    }
  }

  /** Returns the voters in uncommitted changes, which may be unable to commit without them. */
  #listPendingVoters(conf: ConfState): bigint[] {
    const { raft, state } = this.#host;
    return raft.listChangesAfter(state.confIndex).flatMap((entry) => {
      const next = computeNextConf(conf, decodeConfChange(entry));
      return next instanceof Error ? [] : next.voters;
    });
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from.length === 0 ? undefined : from[this.#prng.int(from.length)];
  }

  /** Requests one change, based on a random member's view of the configuration. */
  #requestChange(): void {
    const via = this.#pick(this.#host.members.filter(({ node }) => node !== undefined));
    if (via === undefined) return;
    via.dispatch(() => {
      const { node, machine } = via;
      if (node === undefined || machine === undefined) return;
      const { voters, learners } = machine.confState;
      const change = this.#chooseChange(voters, learners);
      if (change === undefined) {
        this.#update(node, this.#pick([...voters, ...learners])!);
        return;
      }
      this.#changesInFlight++;
      this.pendingChanges.add(change);
      let isWaiting = true;
      const finish = () => {
        if (isWaiting) this.#changesInFlight--;
        isWaiting = false;
      };
      const { incarnation } = via;
      node.changeMembers(change, (result) => {
        finish();
        this.#recordResult(change, result);
      });
      // A crashed process sends no response.
      const poll = () => {
        if (via.incarnation !== incarnation) {
          if (isWaiting) this.#forgetLater(change);
          finish();
        } else if (isWaiting) this.#host.time.schedule(POLL_INTERVAL_MS, poll);
      };
      poll();
    });
  }

  /** Updates either a member's address or the cluster version. */
  #update(node: Node, id: bigint): void {
    if (this.#prng.int(2) > 0 && !this.#movingMemberIds.has(id)) {
      this.#changeAddress(node, id);
      return;
    }
    const cluster_version = { version: `3.${this.#prng.int(9)}.0`, release: `0.${this.#prng.int(9)}.0` };
    node.propose({ cluster_version }, (result) =>
      this.#host.tally.count(result instanceof Error ? 'updateFailed' : 'updated'),
    );
  }

  /**
   * The member listens on its new address before the cluster learns of it, and closes the old address some time later.
   */
  #changeAddress(node: Node, id: bigint): void {
    const { places, tally, time } = this.#host;
    const url = `http://m${id}-${++this.#moveCount}:2380`;
    const oldUrls = places.listUrls(id);
    places.open(id, url);
    this.#movingMemberIds.add(id);
    node.propose({ member_update: { ID: id, peerURLs: [url] } }, (result) => {
      tally.count(result instanceof Error ? 'moveFailed' : 'moved');
      if (mayStillApply(result)) return;
      const urlsToClose = result instanceof Error ? [url] : oldUrls;
      const delayMs = result instanceof Error ? 0 : this.#prng.float() * MOVE_MS_MAX;
      time.schedule(delayMs, () => {
        for (const urlToClose of urlsToClose) places.close(id, urlToClose);
        this.#movingMemberIds.delete(id);
      });
    });
  }

  #recordResult(change: Omit<MemberChange, 'id'>, result: ApplyResult): void {
    const kind = change.add?.isLearner === true ? 'addLearner' : Object.keys(change)[0]!;
    const outcome = result instanceof RosterError ? `refused:${result.code}` : kind;
    this.#host.tally.count(`member:${outcome}`);
    this.#host.tally.note(this.#host.time.nowMs, 0, `member change ${kind}: ${outcome}`);
    if (mayStillApply(result)) this.#forgetLater(change);
    else this.pendingChanges.delete(change);
  }

  #forgetLater(change: Omit<MemberChange, 'id'>): void {
    this.#host.time.schedule(PENDING_CHANGE_MS, () => this.pendingChanges.delete(change));
  }

  /**
   * The voter set must not change between a log loss and the end of its refill, because that could break quorum
   * (core/raft/refill.ts). The cluster cannot detect the loss until the member restarts.
   */
  get #isLogLost(): boolean {
    return this.#host.members.some(({ disks, refilling }) => disks.isCorrupt || refilling);
  }

  #chooseChange(voters: readonly bigint[], learners: readonly bigint[]): Omit<MemberChange, 'id'> | undefined {
    const corrupt = this.#host.members.find(({ disks }) => disks.isCorrupt);
    if (corrupt !== undefined && voters.includes(corrupt.id)) return { remove: corrupt.id };
    const roll = this.#prng.int(12);
    if (roll >= 10) return undefined;
    if (this.#turnover !== undefined) return this.#chooseReplacement(this.#turnover, voters, learners);
    const isDegraded = this.#isLogLost;
    const hasCapacity =
      this.#host.members.length + this.#pendingAdditions.size < PROCESSES_MAX && voters.length < VOTERS_MAX;
    if (roll < 3 && hasCapacity) return this.#buildAddChange(true);
    if (roll < 4 && hasCapacity) return this.#buildAddChange(isDegraded);
    if (roll < 7 && learners.length > 0 && !isDegraded) return { promote: this.#pick(learners)! };
    // The learner may have been promoted in the meantime.
    if (roll < 8 && learners.length > 0 && !isDegraded) return { remove: this.#pick(learners)! };
    if (voters.length > this.#host.settings.votersMin && !isDegraded) return { remove: this.#pick(voters)! };
    return hasCapacity ? this.#buildAddChange(this.#prng.int(2) === 0 || isDegraded) : undefined;
  }

  #chooseReplacement(
    turnover: Turnover,
    voters: readonly bigint[],
    learners: readonly bigint[],
  ): Omit<MemberChange, 'id'> | undefined {
    if (this.#isLogLost) return undefined;
    const step = turnover.next(voters);
    if (step !== 'add') return step;
    if (learners.length > 0) return { promote: this.#pick(learners)! };
    const hasCapacity = this.#host.members.length + this.#pendingAdditions.size < PROCESSES_MAX;
    return hasCapacity ? this.#buildAddChange(this.#prng.int(3) === 0) : undefined;
  }

  #buildAddChange(isLearner: boolean): Omit<MemberChange, 'id'> {
    const ID = this.#nextId++;
    this.#pendingAdditions.add(ID);
    return { add: { ...createDefaultMessage(MemberRow), ID, peerURLs: [buildPeerUrl(ID)], isLearner } };
  }
}

/** Whether the change may still take effect. */
function mayStillApply(result: ApplyResult): boolean {
  return result instanceof RosterError && (result.code === 'Timeout' || result.code === 'Stopped');
}
