/**
 * Cluster members on a simulated network. The test controls when messages arrive, and can drop, delay, duplicate or
 * modify any of them. All messages are round-tripped through the wire format.
 */
import { type PeerMessage, PeerMessage as PeerMessageFormat } from '../../../core/node/peer-message.ts';
import { assert } from '../../../core/util/assert.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { Bench, type BenchOptions } from './harness.ts';

export type MessageFilter = (message: PeerMessage) => boolean;
/** Returns the messages to deliver in place of `message`, or `undefined` if the rule does not apply. */
type NetworkRule = (message: PeerMessage) => readonly PeerMessage[] | undefined;

/** Messages that are being held back, and a function that stops holding new messages. */
export interface HeldMessages {
  readonly messages: PeerMessage[];
  end(): void;
}

const ROUNDS_MAX = 10_000;
const TICKS_MAX = 200;

export class Cluster {
  readonly benches: Bench[] = [];
  /** Members that are partitioned from the rest of the cluster. */
  readonly isolatedIds = new Set<bigint>();
  /** Whether a member's commits and snapshot installations complete as soon as they start. */
  autoCompletesIo: (bench: Bench) => boolean = () => true;
  readonly #harnessOptions: BenchOptions;
  #rules: NetworkRule[] = [];
  #startCount = 0;

  constructor(harness: BenchOptions = {}, voters: readonly bigint[] = [1n, 2n, 3n]) {
    this.#harnessOptions = harness;
    for (const id of voters) this.#startMember({ voters, id });
  }

  #startMember(harness: BenchOptions & { id: bigint }): Bench {
    const { id } = harness;
    // Each start gets a later timestamp, because request IDs include the start time.
    const nowMs = 1_700_000_000_000 + 1000 * this.#startCount++;
    const bench = new Bench({ seed: Number(id), nowMs, ...this.#harnessOptions, ...harness });
    const at = this.benches.findIndex(({ node }) => node.id === id);
    if (at >= 0) this.benches[at] = bench;
    else this.benches.push(bench);
    bench.node.start();
    return bench;
  }

  /** Starts a member that does not know its cluster yet. */
  join(id: bigint, harness: BenchOptions = {}): Bench {
    return this.#startMember({ voters: [], ...harness, id });
  }

  bench(id: bigint | number): Bench {
    const bench = this.benches.find(({ node }) => node.id === BigInt(id));
    assert(bench !== undefined, 'no such member');
    return bench;
  }

  get leader(): Bench {
    const leader = this.benches.find(({ node, isLeader }) => !this.isolatedIds.has(node.id) && isLeader);
    assert(leader !== undefined, 'no connected member leads');
    return leader;
  }

  /** Connected members other than the leader. */
  get followers(): [Bench, Bench, ...Bench[]] {
    return this.benches.filter(({ node, isLeader }) => !this.isolatedIds.has(node.id) && !isLeader) as [Bench, Bench];
  }

  /** Crashes and restarts a member. Only the oldest `keep` of its pending writes reach the disk. */
  restart(id: bigint | number, keep = 0, harness: BenchOptions = {}): Bench {
    const { wal, machine, node } = this.bench(id);
    wal.crashAfter(keep);
    wal.closed = false;
    return this.#startMember({ ...harness, wal, machine: machine.crash(), id: node.id });
  }

  // ---- the network

  #addRule(rule: NetworkRule): () => void {
    this.#rules.push(rule);
    return () => {
      this.#rules = this.#rules.filter((other) => other !== rule);
    };
  }

  /** Drops the next `count` matching messages. */
  drop(matches: MessageFilter, count = Number.POSITIVE_INFINITY): () => void {
    return this.#addRule((message) => (matches(message) && count-- > 0 ? [] : undefined));
  }

  /** Holds back matching messages until `end` is called. */
  hold(matches: MessageFilter): HeldMessages {
    const messages: PeerMessage[] = [];
    const end = this.#addRule((message) => {
      if (!matches(message)) return undefined;
      messages.push(message);
      return [];
    });
    return { messages, end };
  }

  /** Replaces each matching message with the messages that `change` returns. */
  rewrite(matches: MessageFilter, change: (message: PeerMessage) => readonly PeerMessage[]): () => void {
    return this.#addRule((message) => (matches(message) ? change(message) : undefined));
  }

  /** Records all matching messages sent from now on. The messages are still delivered. */
  watch(matches: MessageFilter): PeerMessage[] {
    const seen: PeerMessage[] = [];
    this.#addRule((message) => {
      if (matches(message)) seen.push(message);
      return undefined;
    });
    return seen;
  }

  /** Delivers sent messages, subject to partitions and rules. Returns whether any message was deliverable. */
  deliverPending(): boolean {
    let moved = false;
    for (const bench of this.benches)
      for (const message of bench.sent.splice(0)) {
        if (this.isolatedIds.has(message.from) || this.isolatedIds.has(message.to)) continue;
        for (const each of this.#applyRules(message)) this.deliver(each);
        moved = true;
      }
    return moved;
  }

  #applyRules(message: PeerMessage): readonly PeerMessage[] {
    for (const rule of this.#rules) {
      const arriving = rule(message);
      if (arriving !== undefined) return arriving;
    }
    return [message];
  }

  /** Delivers messages immediately, bypassing partitions and rules. */
  deliver(...messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      const target = this.benches.find(({ node }) => node.id === message.to);
      target?.node.step(decode(PeerMessageFormat, encode(PeerMessageFormat, message)));
    }
  }

  // ---- time

  /** Runs all members and the network until they are idle, without advancing time. */
  settle(): void {
    for (let round = 0; this.#runRound(); round++)
      assert(round < ROUNDS_MAX, 'the members do not stop sending messages');
  }

  #runRound(): boolean {
    let moved = false;
    for (const bench of this.benches) {
      moved ||= bench.turns.length > 0 || bench.wal.writes.length > 0 || bench.idleTasks.length > 0;
      bench.settle();
      bench.rest();
      if (!this.autoCompletesIo(bench)) continue;
      while (bench.machine.commits.length > 0) bench.machine.finishCommit();
      while (bench.machine.installs.length > 0) bench.machine.finishInstall();
    }
    return this.deliverPending() || moved;
  }

  /** Advances time on all members, or only on `benches`. */
  tick(count = 1, benches: readonly Bench[] = this.benches): void {
    for (let i = 0; i < count; i++) {
      for (const bench of benches) bench.tick();
      this.settle();
    }
  }

  /** Advances time until a connected member is the leader and has applied its first entry. */
  elect(benches: readonly Bench[] = this.benches): Bench {
    for (let tick = 0; tick < TICKS_MAX; tick++) {
      const leader = this.benches.find(({ node, isLeader }) => !this.isolatedIds.has(node.id) && isLeader);
      if (leader !== undefined) return leader;
      this.tick(1, benches);
    }
    throw new Error('no connected member leads');
  }

  /** Isolates the leader and elects a new leader before the old one notices. */
  deposeLeader(): Bench {
    const old = this.leader;
    this.isolatedIds.add(old.node.id);
    return this.elect(this.benches.filter((bench) => bench !== old));
  }

  /** Reconnects all members, removes all rules, and gives the old leader time to notice. */
  heal(): void {
    this.isolatedIds.clear();
    this.#rules = [];
    this.tick(3);
  }
}

/** Matches messages that have the given field, for example `hasField('forward')`. */
export function hasField(name: Exclude<keyof PeerMessage, 'from' | 'to' | 'snapshot'>): MessageFilter {
  return (message) => message[name] !== undefined;
}
