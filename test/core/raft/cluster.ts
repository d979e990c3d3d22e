/**
 * Raft nodes with a simulated disk and network. The test decides when a write becomes durable and when a message
 * arrives. After every step, the safety properties of figure 3 of the Raft paper are checked over the whole history.
 */
import { expect } from 'vitest';
import { type ConfChange, createConfState } from '../../../core/raft/conf-change.ts';
import type { RaftConfig, RaftPrng, RestoredState } from '../../../core/raft/config.ts';
import { type ConfState, type Message, RaftMessageType } from '../../../core/raft/messages.ts';
import { Raft } from '../../../core/raft/raft.ts';
import type { ReadState, Ready } from '../../../core/raft/ready.ts';
import { assert } from '../../../core/util/assert.ts';
import { bytesEqual } from '../../../core/util/bytes.ts';
import { EntryType, type HardState, type LogEntry } from '../../../core/wire/stored.ts';

export type ClusterOptions = Partial<Omit<RaftConfig, 'id' | 'voters' | 'prng'>> & {
  /** The PRNG for node `id`. By default, node N waits electionTicks + N - 1 ticks, so that node 1 campaigns first. */
  prng?: (id: bigint) => RaftPrng;
};

export function raftConfig(id: bigint, voters: readonly bigint[], options: ClusterOptions = {}): RaftConfig {
  const { prng = (node) => ({ int: (bound) => Number(node - 1n) % bound }), ...settings } = options;
  return {
    id,
    voters,
    electionTicks: 10,
    heartbeatTicks: 1,
    preVote: false,
    checkQuorum: false,
    uncommittedBytesMax: 1 << 20,
    committedEntriesPerReadyMax: 100,
    committedBytesPerReadyMax: 1 << 20,
    appendBytesMax: 1 << 20,
    inflightAppendsMax: 8,
    inflightBytesMax: 1 << 20,
    readsPendingMax: 8,
    ...settings,
    prng: prng(id),
  };
}

export const EMPTY_STATE: RestoredState = {
  hardState: undefined,
  entries: [],
  firstIndex: 1,
  prevTerm: 0,
  appliedIndex: 0,
};

/** The state that survives a crash. */
export class Disk {
  restoredState: RestoredState = EMPTY_STATE;

  /** Makes the snapshot, the first `count` entries and optionally the hard state of a write durable. */
  write(
    { snapshot, entries, hardState }: Pick<Ready, 'snapshot' | 'entries' | 'hardState'>,
    count = entries.length,
    withHardState = true,
  ): void {
    if (snapshot !== undefined) {
      const { index, term, conf_state } = snapshot;
      const { hardState: before } = this.restoredState;
      const log = { entries: [], firstIndex: index + 1, prevTerm: term };
      this.restoredState = { hardState: before, ...log, appliedIndex: index, confState: conf_state! };
    }
    const written = entries.slice(0, count);
    const first = written[0]?.index;
    const { firstIndex } = this.restoredState;
    const kept =
      first === undefined ? this.restoredState.entries : this.restoredState.entries.slice(0, first - firstIndex);
    this.restoredState = {
      ...this.restoredState,
      entries: [...kept, ...written],
      hardState: withHardState && hardState !== undefined ? hardState : this.restoredState.hardState,
    };
  }

  /** Saves the applied state at `index`. */
  save(index: number, confState: ConfState): void {
    this.restoredState = { ...this.restoredState, appliedIndex: index, confState };
  }

  /**
   * Replaces a damaged log with an empty log that starts after the saved state and has the refill ID `refillId`
   * (core/log/set-aside.ts).
   */
  loseLog(refillId: bigint): void {
    const { entries, firstIndex, prevTerm, appliedIndex, confState } = this.restoredState;
    const term = entries[appliedIndex - firstIndex]?.term ?? prevTerm;
    const hardState = { term, vote: 0n, commit: appliedIndex, refilling: refillId };
    this.restoredState = {
      hardState,
      entries: [],
      firstIndex: appliedIndex + 1,
      prevTerm: term,
      appliedIndex,
      confState,
    };
  }

  /** Drops the log up to `index`. */
  compact(index: number): void {
    const { entries, firstIndex } = this.restoredState;
    if (index < firstIndex) return;
    const term = entries[index - firstIndex]!.term;
    const rest = { entries: entries.slice(index - firstIndex + 1), firstIndex: index + 1, prevTerm: term };
    this.restoredState = { ...this.restoredState, ...rest };
  }
}

export class Member {
  readonly id: bigint;
  readonly disk = new Disk();
  raft: Raft;
  /** Writes in progress, oldest first. */
  writes: Ready[] = [];
  applied: LogEntry[] = [];
  /** Every configuration that the member has had, with the index of the entry that introduced it. */
  confHistory: { index: number; conf: ConfState }[];
  reads: ReadState[] = [];
  /** Whether all messages to and from the member are dropped. */
  isIsolated = false;
  readonly #config: RaftConfig;

  constructor(config: RaftConfig) {
    this.id = config.id;
    this.#config = config;
    this.confHistory = [{ index: 0, conf: createConfState(config.voters) }];
    this.raft = new Raft(config, EMPTY_STATE);
  }

  get appliedIndex(): number {
    return this.applied.length;
  }

  confAt(index: number): ConfState {
    return this.confHistory.findLast((at) => at.index <= index)!.conf;
  }

  /** Saves the state at `saved` and drops the log up to `index`. */
  compact(index: number, saved = index): void {
    this.disk.save(saved, this.confAt(saved));
    this.disk.compact(index);
    this.raft.compact(index);
  }

  /** Loses everything that is not durable, and restarts from the disk. */
  crash(): void {
    this.writes = [];
    this.reads = [];
    const { appliedIndex } = this.disk.restoredState;
    this.applied = this.applied.filter((entry) => entry.index <= appliedIndex);
    this.confHistory = this.confHistory.filter(({ index }) => index <= appliedIndex);
    this.raft = new Raft(this.#config, this.disk.restoredState);
  }

  /** Restarts with a damaged log. */
  loseLog(refillId: bigint): void {
    this.disk.loseLog(refillId);
    this.crash();
  }

  /** Restarts after a clean shutdown, with the given settings overridden. */
  restart(settings: Partial<RaftConfig>): void {
    Object.assign(this.#config, settings);
    for (const write of this.writes) this.disk.write(write);
    this.crash();
  }
}

export class Cluster {
  readonly members = new Map<bigint, Member>();
  /** Messages in transit, oldest first. */
  inFlightMessages: Message[] = [];
  readonly #leadersByTerm = new Map<number, bigint>();
  #checkCount = 0;
  /** Every entry that any member has applied, by index. */
  readonly #committedEntries = new Map<number, LogEntry>();
  /** The configuration after each configuration change, by index. */
  readonly #confsByIndex = new Map<number, string>();
  readonly #options: ClusterOptions;

  constructor(size: number, options: ClusterOptions = {}) {
    this.#options = options;
    const ids = Array.from({ length: size }, (_, i) => BigInt(i + 1));
    for (const id of ids) this.members.set(id, new Member(raftConfig(id, ids, options)));
  }

  /** Adds a joining node, which has no configuration yet. */
  add(id: bigint | number): Member {
    const member = new Member(raftConfig(BigInt(id), [], this.#options));
    this.members.set(member.id, member);
    return member;
  }

  member(id: bigint | number): Member {
    return this.members.get(BigInt(id))!;
  }

  raft(id: bigint | number): Raft {
    return this.member(id).raft;
  }

  /** Processes one Ready: starts its write, sends its messages and applies its entries. */
  ready(id: bigint): Ready {
    const member = this.member(id);
    const ready = member.raft.ready();
    if (ready.sequence > 0) member.writes.push(ready);
    this.send(ready.messages);
    for (const entry of ready.committedEntries) this.#apply(member, entry);
    member.reads.push(...ready.readStates);
    this.check();
    return ready;
  }

  send(messages: readonly Message[]): void {
    this.inFlightMessages.push(...messages);
    this.#dropUnreachable();
  }

  #dropUnreachable(): void {
    for (const message of [...this.inFlightMessages])
      if (this.member(message.from).isIsolated || this.members.get(message.to)?.isIsolated !== false)
        this.drop(message);
  }

  /** Drops an in-flight message. If it is a snapshot, the sender is notified. */
  drop(message: Message): void {
    this.inFlightMessages.splice(this.inFlightMessages.indexOf(message), 1);
    if (message.type === RaftMessageType.values.SNAPSHOT) this.raft(message.from).reportSnapshot(message.to, false);
  }

  #apply(member: Member, entry: LogEntry): void {
    assert(entry.index === (member.applied.at(-1)?.index ?? 0) + 1, 'applied without gaps');
    const known = this.#committedEntries.get(entry.index);
    if (known === undefined) this.#committedEntries.set(entry.index, entry);
    else assert(isSameEntry(known, entry), `State Machine Safety: two nodes apply different entries at ${entry.index}`);
    member.applied.push(entry);
    if (entry.type === EntryType.values.CONF_CHANGE) {
      const conf = member.raft.applyConfChange(entry);
      this.#checkConf(entry.index, conf);
      member.confHistory.push({ index: entry.index, conf });
    }
    member.raft.applied(entry.index);
  }

  #checkConf(index: number, conf: ConfState): void {
    const text = JSON.stringify(conf, (_, value: unknown) => (typeof value === 'bigint' ? `${value}` : value));
    const known = this.#confsByIndex.get(index) ?? text;
    assert(known === text, `two configurations after entry ${index}: ${known}, ${text}`);
    this.#confsByIndex.set(index, text);
  }

  /** Makes the node's oldest write durable. Returns false if no write is pending. */
  persist(id: bigint): boolean {
    const member = this.member(id);
    const write = member.writes.shift();
    if (write === undefined) return false;
    member.disk.write(write);
    this.installSnapshot(member, write);
    member.raft.persisted(write.sequence);
    this.check();
    return true;
  }

  /** Replaces the member's state with the snapshot's contents, which are rebuilt from the committed entries. */
  installSnapshot(member: Member, { snapshot }: Ready): void {
    if (snapshot === undefined) return;
    const { index, conf_state } = snapshot;
    assert(index >= member.appliedIndex, 'a snapshot takes back what was applied');
    member.applied = Array.from({ length: index }, (_, i) => this.#committedEntries.get(i + 1)!);
    member.confHistory = [{ index, conf: conf_state! }];
  }

  /** Delivers a message. If it is a snapshot, the sender is notified. */
  deliver(message: Message): void {
    this.inFlightMessages.splice(this.inFlightMessages.indexOf(message), 1);
    this.raft(message.to).step(message);
    if (message.type === RaftMessageType.values.SNAPSHOT) this.raft(message.from).reportSnapshot(message.to, true);
    this.check();
  }

  /** Runs until every write is durable and every message is delivered. */
  settle(): void {
    for (let moved = true; moved;) {
      moved = false;
      for (const { id, raft } of this.members.values()) {
        while (raft.hasReady()) this.ready(id);
        while (this.persist(id)) moved = true;
        if (raft.hasReady()) moved = true;
      }
      while (this.inFlightMessages.length > 0) {
        moved = true;
        this.deliver(this.inFlightMessages[0]!);
      }
    }
  }

  /** Makes `id` the leader. */
  elect(id: bigint | number): Raft {
    this.raft(id).campaign();
    this.settle();
    expect(this.raft(id).role).toBe('leader');
    return this.raft(id);
  }

  isolate(...ids: number[]): void {
    for (const id of ids) this.member(id).isIsolated = true;
    this.#dropUnreachable();
  }

  /** Proposes a configuration change at `id` and runs until it is applied. */
  changeConf(id: bigint | number, change: ConfChange): void {
    expect(this.raft(id).proposeConfChange(change)).toBeUndefined();
    this.settle();
  }

  heal(): void {
    for (const member of this.members.values()) member.isIsolated = false;
  }

  /**
   * Checks the externally visible properties from figure 3. State Machine Safety is checked when entries are applied.
   */
  check(): void {
    for (const { id, raft } of this.members.values()) {
      if (raft.role !== 'leader') continue;
      checkSinglePendingConfChange(raft);
      const other = this.#leadersByTerm.get(raft.term);
      assert(other === undefined || other === id, `Election Safety: two leaders in term ${raft.term}`);
      if (other !== undefined) continue;
      this.#leadersByTerm.set(raft.term, id);
      for (const [index, entry] of this.#committedEntries)
        if (index >= raft.log.firstIndex - 1)
          assert(raft.log.term(index) === entry.term, `Leader Completeness: entry ${index}`);
    }
    if (this.#checkCount++ % LOG_CHECK_INTERVAL > 0) return;
    const rafts = [...this.members.values()].map((member) => member.raft);
    for (const [i, a] of rafts.entries()) for (const b of rafts.slice(i + 1)) checkLogMatching(a, b);
  }
}

/** A leader has at most one uncommitted configuration change. */
function checkSinglePendingConfChange({ log }: Raft): void {
  let changes = 0;
  for (let index = log.lastIndex; index > log.committed; index--)
    if (log.entry(index).type === EntryType.values.CONF_CHANGE) changes++;
  assert(changes <= 1, 'two changes of the configuration at a time');
}

/** Comparing whole logs is expensive and a mismatch persists, so logs are compared only once per this many steps. */
const LOG_CHECK_INTERVAL = 16;

function isSameEntry(a: LogEntry, b: LogEntry): boolean {
  return a.index === b.index && a.term === b.term && a.type === b.type && bytesEqual(a.data, b.data);
}

/** Log Matching: if two logs contain an entry with the same index and term, they are identical up to that entry. */
function checkLogMatching(a: Raft, b: Raft): void {
  let agreed = false;
  const first = Math.max(a.log.firstIndex, b.log.firstIndex);
  for (let index = Math.min(a.log.lastIndex, b.log.lastIndex); index >= first; index--) {
    if (a.log.term(index) === b.log.term(index)) agreed = true;
    if (agreed) assert(isSameEntry(a.log.entry(index), b.log.entry(index)), `Log Matching at ${index}`);
  }
}

export function toBytes(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

export function decodeEntryData(entry: LogEntry): string {
  return new TextDecoder().decode(entry.data);
}

export function formatHardState(state: HardState | undefined): string {
  if (state === undefined) return '-';
  const text = `term ${state.term}, vote ${state.vote}, commit ${state.commit}`;
  if (state.refilling === undefined) return text;
  return `${text}, ${state.refilling === 0n ? 'refilled' : `refilling ${state.refilling}`}`;
}
