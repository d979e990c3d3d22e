/**
 * A single simulation run: a cluster running production code, with clients, watchers, the seed's faults, and checkers
 * that run both continuously and at the end. The run depends only on the seed, never on a real clock.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { PeerMessage } from '../../../core/node/peer-message.ts';
import { computeNextConf, decodeConfChange } from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import { AssertionError } from '../../../core/util/assert.ts';
import { Prng } from '../../../core/util/prng.ts';
import type { MemberChange } from '../../../core/wire/stored.ts';
import type { Bug } from './bugs.ts';
import { Client, type OperationHistory } from './clients.ts';
import { CredentialAdmin } from './credential-admin.ts';
import { isIndeterminate } from './history.ts';
import type { Host } from './host.ts';
import { groupStepsByKey } from './key-history.ts';
import { LeaseCheck } from './lease-check.ts';
import { LeaseHolder } from './lease-holders.ts';
import { isLinearizable } from './linearizability.ts';
import { buildPeerUrl, Member } from './member.ts';
import { Nemesis } from './nemesis.ts';
import { Network } from './network.ts';
import { Operator } from './operator.ts';
import { PeerDirectory } from './peer-directory.ts';
import { RaftCheck } from './raft-check.ts';
import { Replay } from './replay.ts';
import { buildPut } from './requests.ts';
import { deriveSettings, type Settings } from './settings.ts';
import { StateCheck } from './state-check.ts';
import { Tally } from './tally.ts';
import { Timeline } from './timeline.ts';
import { check, Violation } from './violation.ts';
import { WatchClient } from './watchers.ts';

/**
 * Once the faults end, a quorum must acknowledge a write within this many ticks, which allows for three failed
 * elections plus pending work.
 */
const LIVENESS_TICKS = 150;
/**
 * Additional allowance for a slow backend, in commits: for startup, and for sending, receiving and installing a
 * snapshot.
 */
const LIVENESS_COMMITS = 6;
const TICK_MS = 100;
/** After the liveness check, clients keep running for this long with all members up. */
const FAULT_FREE_MS = 4_000;
/**
 * Time limit for the final phase, in which leases must expire (including any extension by a new leader) and all members
 * must catch up.
 */
const QUIESCE_TIMEOUT_MS = 45_000;
const PROBE_INTERVAL_MS = 100;
const READ_TIMEOUT_MS = 1_000;
const HASH_TIMEOUT_MS = 500;

export interface SimulationOptions {
  bug?: Bug;
  /** Overrides the settings derived from the seed. */
  settings?: Partial<Settings>;
  /** Called with one trace line per event. */
  print?: ((line: string) => void) | undefined;
}

export interface Report {
  settings: Settings;
  counts: Map<string, number>;
  traceHash: string;
  simulatedMs: number;
  operations: number;
  entries: number;
}

export class Simulation implements Host {
  readonly settings: Settings;
  readonly bug: Bug;
  readonly time = new Timeline();
  readonly tally: Tally;
  readonly raft: RaftCheck;
  readonly state = new StateCheck();
  readonly places = new PeerDirectory();
  readonly founders: readonly bigint[];
  readonly members: Member[];
  readonly #network: Network;
  readonly #nemesis: Nemesis;
  readonly #operator: Operator;
  readonly #credentialAdmin: CredentialAdmin;
  readonly #history: OperationHistory = { operations: [], logicalTime: 0 };
  readonly #leaseCheck: LeaseCheck;
  readonly #clients: Client[];
  readonly #leaseHolders: LeaseHolder[];
  readonly #watchers: WatchClient[];

  constructor(seed: number, { bug = {}, settings = {}, print }: SimulationOptions = {}) {
    this.settings = { ...deriveSettings(seed), ...settings };
    this.bug = bug;
    this.raft = new RaftCheck(bug.skipsDurabilityCheck !== true);
    this.tally = new Tally(print);
    const { members, clients, keepers, watchers, drift } = this.settings;
    const createPrng = (stream: number) => new Prng(seed * 64 + 32 + stream);
    this.founders = Array.from({ length: members }, (_, i) => BigInt(i + 1));
    for (const id of this.founders) this.places.open(id, buildPeerUrl(id));
    this.members = this.founders.map((id) => new Member(id, this, this.founders));
    this.#network = new Network(this.settings, this.time, this.tally, createPrng(0), (message) =>
      this.#deliver(message),
    );
    this.#network.onUnreachable = (from, to) => {
      const member = this.members.find(({ id }) => id === from);
      member?.schedule(1, () => member.node?.reportUnreachable(to));
    };
    this.#operator = new Operator(this, createPrng(7));
    this.#credentialAdmin = new CredentialAdmin(this, createPrng(8));
    this.#nemesis = new Nemesis(this, this.#network, createPrng(1));
    this.#leaseCheck = new LeaseCheck(drift);
    this.#clients = Array.from(
      { length: clients },
      (_, i) => new Client(i, this, this.#history, this.#leaseCheck, createPrng(2 + i)),
    );
    this.#leaseHolders = Array.from(
      { length: keepers },
      (_, i) => new LeaseHolder(i, this, this.#leaseCheck, createPrng(10 + i)),
    );
    this.#watchers = Array.from({ length: watchers }, (_, i) => new WatchClient(i, this, createPrng(20 + i)));
  }

  // ---- Host

  createMember(id: bigint): Member {
    this.places.open(id, buildPeerUrl(id));
    const member = new Member(id, this, []);
    this.members.push(member);
    this.tally.count('memberMade');
    return member;
  }

  discard(member: Member): void {
    member.removed = true;
    member.crash(false);
    const index = this.members.indexOf(member);
    if (index >= 0) this.members.splice(index, 1);
  }

  send(from: Member, message: PeerMessage): void {
    from.crashIfArmed('send');
    if (message.raft !== undefined) this.raft.onSend(message.raft);
    for (const outgoing of this.bug.message?.(message) ?? [message]) {
      if (this.places.routesTo(from.findPeerUrls(outgoing.to), outgoing.to)) this.#network.send(outgoing);
      else this.tally.count('messageWithoutAddress');
    }
  }

  announce(from: Member, to: bigint): void {
    if (!this.places.routesTo(from.findPeerUrls(to), to) || this.#network.isCut(from.id, to)) return;
    const member = this.members.find(({ id }) => id === to);
    if (member?.alive === true && !member.paused) member.onPeerAnnounced(from.id, this.places.listUrls(from.id));
  }

  onCrash(member: Member): void {
    this.#nemesis.scheduleRestart(member);
  }

  #deliver(message: PeerMessage): void {
    const { from, to, raft } = message;
    const summary = raft === undefined ? describeMessage(message) : `${raft.type} ${raft.term} ${raft.index}`;
    this.tally.note(this.time.nowMs, Number(to), `<${from} ${summary}`);
    const member = this.members.find(({ id }) => id === to);
    member?.dispatch(() => member.receive(message));
  }

  // ---- Run phases

  /** Throws a Violation if a check fails. */
  run(): Report {
    try {
      for (const member of this.members) member.start();
      for (const client of this.#clients) client.start();
      for (const holder of this.#leaseHolders) holder.start();
      for (const watcher of this.#watchers) watcher.start();
      this.#operator.start();
      this.#credentialAdmin.start();
      this.#nemesis.start();
      this.time.runUntil(this.settings.faultMs);
      this.#heal();
      this.#quiesce();
      this.#checkAll();
    } catch (error) {
      if (error instanceof AssertionError) throw new Violation('assert', error.message, { cause: error });
      throw error;
    }
    return {
      settings: this.settings,
      counts: this.tally.counts,
      traceHash: this.tally.traceHash,
      simulatedMs: this.time.nowMs,
      operations: this.#history.operations.length,
      entries: this.state.entries.length,
    };
  }

  /** Heals all faults and checks liveness: a quorum must acknowledge a write in time. */
  #heal(): void {
    this.#operator.end();
    this.#credentialAdmin.end();
    this.#nemesis.end((member, dead) => this.hasQuorumWithout(new Set([...dead, member])));
    for (const watcher of this.#watchers) watcher.faultsDisabled = true;
    let [written, read] = [false, false];
    const probe = () => {
      if (written && read) return;
      for (const { node } of this.members.filter((member) => member.alive && !member.paused)) {
        node?.propose({ put: buildPut('probe', 'x') }, (result) => {
          written ||= !(result instanceof Error);
        });
        node?.linearizableRead((error) => {
          read ||= error === undefined;
        });
      }
      this.time.schedule(PROBE_INTERVAL_MS, probe);
    };
    probe();
    const limitMs = LIVENESS_TICKS * TICK_MS + LIVENESS_COMMITS * this.settings.commitMs;
    const healedMs = this.time.nowMs;
    this.time.runUntil(healedMs + limitMs, () => written && read);
    check(written, 'liveness', () => `no write was acknowledged within ${limitMs} ms of the healing`);
    check(read, 'liveness', () => `no read was answered within ${limitMs} ms of the healing`);
    this.tally.note(this.time.nowMs, 0, 'alive');
  }

  hasQuorumWithout(dead: ReadonlySet<Member>): boolean {
    const ids = new Set([...dead].map(({ id }) => id));
    return this.listConfigurations().every((conf) =>
      [conf.voters, conf.voters_outgoing].every((voters) => {
        const countsTowardQuorum = (id: bigint) => this.members.some((member) => member.id === id && !member.refilling);
        const alive = voters.filter((id) => !ids.has(id) && countsTowardQuorum(id));
        return voters.length === 0 || alive.length * 2 > voters.length;
      }),
    );
  }

  /**
   * Returns the most recently applied configuration, plus any that could result from uncommitted changes or pending
   * operator requests.
   */
  listConfigurations(): ConfState[] {
    const current = this.#readCurrentConfiguration();
    const all: ConfState[] = [current];
    for (const entry of this.raft.listChangesAfter(this.state.confIndex)) {
      const next = computeNextConf(current, decodeConfChange(entry));
      if (!(next instanceof Error)) all.push(next);
    }
    // Each requested change may or may not take effect, in any order. Many combinations have the same voters.
    const byVoters = new Map(all.map((conf) => [toVotersKey(conf), conf]));
    for (const change of this.#operator.pendingChanges) {
      for (const conf of [...byVoters.values()].map((candidate) => applyVoterChange(candidate, change))) {
        byVoters.set(toVotersKey(conf), conf);
      }
    }
    return [...byVoters.values()];
  }

  #readCurrentConfiguration(): ConfState {
    const initial = { voters: [...this.founders], learners: [], voters_outgoing: [], learners_next: [] };
    return this.state.conf ?? { ...initial, auto_leave: false };
  }

  /** Restarts all members, stops all clients, and waits until leases have expired and all members have caught up. */
  #quiesce(): void {
    this.#nemesis.staysDead.clear();
    for (const member of this.members) member.start();
    this.time.runUntil(this.time.nowMs + FAULT_FREE_MS);
    for (const client of [...this.#clients, ...this.#leaseHolders]) client.stopped = true;
    this.#operator.stopRemovedMembers();
    const limitMs = this.time.nowMs + QUIESCE_TIMEOUT_MS;
    let quiescentTicks = 0;
    while (this.time.nowMs < limitMs && quiescentTicks < 10) {
      const activeMembers = this.#listActiveMembers();
      for (const watcher of this.#watchers) watcher.restrictTo(activeMembers);
      this.time.runUntil(this.time.nowMs + TICK_MS);
      quiescentTicks = this.#isQuiescent() ? quiescentTicks + 1 : 0;
    }
  }

  /** Returns the processes of the members in the current configuration. */
  #listActiveMembers(): Member[] {
    const { voters, learners } = this.#readCurrentConfiguration();
    const ids = [...voters, ...learners];
    return this.members.filter(({ id, disks }) => ids.includes(id) && !disks.isCorrupt);
  }

  #isQuiescent(): boolean {
    const last = this.state.entries.length - 1;
    const members = this.#listActiveMembers();
    const settled = members.every(({ node, machine }) => {
      return node !== undefined && machine?.appliedIndex === last && machine.lessor.size === 0;
    });
    const { revision } = members[0]?.machine?.store ?? { revision: 0 };
    // Applied indexes can also match during an election, when reads would time out.
    const hasLeader = members.some(({ isLeader }) => isLeader);
    return settled && hasLeader && this.#watchers.every(({ log }) => log.next > revision);
  }

  #checkAll(): void {
    const machines = new Map<bigint, StateMachine>();
    for (const { id, node, machine } of this.#listActiveMembers()) {
      check(node !== undefined && machine !== undefined, 'liveness', () => `${id} does not come back`);
      machines.set(id, machine);
      const { appliedIndex } = node.status();
      const last = this.state.entries.length - 1;
      check(appliedIndex === last, 'liveness', () => `${id} stays at entry ${appliedIndex} of ${last}`);
      check(machine.lessor.size === 0, 'leases', () => `${machine.lessor.size} leases of ${id} do not end`);
    }
    this.#checkReads();
    this.state.checkConverged(machines);
    this.#checkHashes(machines);
    const { entries, entriesByRequestId, installedStates } = this.state;
    const replay = new Replay(entries, entriesByRequestId, installedStates);
    replay.check(this.#history.operations);
    this.#checkLinearizable(replay);
    const { tally } = this;
    for (const { log } of this.#watchers) {
      log.check(replay.model);
      tally.add('watchedEvents', log.events);
    }
    tally.add('leasesExpired', this.#leaseCheck.check(entries));
    tally.add('leasesRenewed', this.#leaseCheck.renewals);
    tally.add('terms', this.raft.terms);
    tally.add('entries', entries.length);
    tally.add('outcomeOpen', this.#history.operations.filter(isIndeterminate).length);
  }

  /** Every member, including learners, must serve a linearizable read. */
  #checkReads(): void {
    const waiting = new Set(this.#listActiveMembers());
    for (const member of waiting) {
      member.dispatch(() => member.node?.linearizableRead((error) => error === undefined && waiting.delete(member)));
    }
    this.time.runUntil(this.time.nowMs + READ_TIMEOUT_MS);
    check(waiting.size === 0, 'liveness', () => `${[...waiting].map(({ id }) => id)} do not answer reads`);
  }

  /** All members must return the same HashKV. */
  #checkHashes(machines: ReadonlyMap<bigint, StateMachine>): void {
    const hashes = new Map<string, bigint>();
    let responseCount = 0;
    for (const [id, machine] of machines) {
      machine.hashKeys(0, (result) => {
        check(!(result instanceof Error), 'state', () => `${id} cannot hash its keys`);
        hashes.set(JSON.stringify(result), id);
        responseCount++;
      });
    }
    this.time.runUntil(this.time.nowMs + HASH_TIMEOUT_MS);
    check(
      responseCount === machines.size,
      'liveness',
      () => `${responseCount} of ${machines.size} members told their hash`,
    );
    check(hashes.size === 1, 'state', () => `hashes of the key space differ: ${[...hashes].join(' and ')}`);
  }

  #checkLinearizable(replay: Replay): void {
    for (const [key, steps] of groupStepsByKey(this.#history.operations, replay)) {
      const verdict = isLinearizable(steps);
      check(verdict !== false, 'linearizability', () => `the history of ${key} has no order that explains it`);
      this.tally.count(verdict === undefined ? 'searchGivenUp' : 'searchDone');
    }
  }
}

/** Summarizes a non-Raft peer message for the trace. */
function describeMessage(message: PeerMessage): string {
  const { forward, forward_reply: forwardReply, ask, answer, chunk_request: chunkRequest } = message;
  if (forward !== undefined) return `forward ${forward.term} ${forward.batch}`;
  if (forwardReply !== undefined) return `forwardReply ${forwardReply.term} ${forwardReply.batch}`;
  if (ask !== undefined) return `ask ${ask.number}`;
  if (answer !== undefined) return `answer ${answer.number}`;
  return chunkRequest === undefined ? 'chunk' : 'chunkRequest';
}

/** Returns a key that identifies the configuration's voter sets. */
function toVotersKey({ voters, voters_outgoing }: ConfState): string {
  return `${[...voters].sort()}/${[...voters_outgoing].sort()}`;
}

/** Applies a membership change to `conf`. Only the voters in the result are accurate. */
function applyVoterChange(conf: ConfState, { add, promote, remove }: Omit<MemberChange, 'id'>): ConfState {
  const others = conf.voters.filter((id) => id !== remove);
  const voter = add?.isLearner === false ? add.ID : promote;
  return { ...conf, voters: voter === undefined || others.includes(voter) ? others : [...others, voter] };
}
