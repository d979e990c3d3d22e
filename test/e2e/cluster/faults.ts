/**
 * Injects and counts the faults of a chaos run. Each fault lasts for a random time and is then reverted, possibly
 * overlapping with another fault.
 */

import type { Prng } from '../../../core/util/prng.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { Cluster } from './cluster.ts';
import type { SmallDisk } from './disk.ts';
import type { Member } from './processes.ts';

export type FaultKind =
  | 'kill'
  | 'kill leader'
  | 'kill all'
  | 'pause'
  | 'pause leader'
  | 'partition'
  | 'one-way partition'
  | 'leader isolated'
  | 'cut links'
  | 'slow links'
  | 'terminate'
  | 'replace member'
  | 'full disk'
  | 'slow disk';

/** Counts of faults by kind, and of the kills, pauses and partitions that they caused. */
export interface FaultCounts {
  readonly byKind: Map<FaultKind, number>;
  kills: number;
  pauses: number;
  partitions: number;
  /** Number of times the member on the small disk exited on its own. */
  spontaneousExits: number;
}

export function createFaultCounts(): FaultCounts {
  return { byKind: new Map(), kills: 0, pauses: 0, partitions: 0, spontaneousExits: 0 };
}

const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 5_000;
/** A partition lasts up to several election timeouts. */
const PARTITION_MIN_MS = 300;
const PARTITION_MAX_MS = 4_000;
const DOWNTIME_MAX_MS = 2_000;
const SUPERVISE_INTERVAL_MS = 100;
const DISK_FAULT_MIN_MS = 500;
const DISK_FAULT_MAX_MS = 3_000;

export class FaultInjector {
  readonly tally = createFaultCounts();
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #disk: SmallDisk | undefined;
  readonly #writeBulk: (signal: AbortSignal) => Promise<void>;
  /** Members currently affected by a fault. Two faults never stop or start the same process. */
  readonly #busyMembers = new Set<Member>();

  /** `writeBulk` writes large values until its signal is aborted, so that the disks fill up. */
  constructor(
    cluster: Cluster,
    prng: Prng,
    disk: SmallDisk | undefined,
    writeBulk: (signal: AbortSignal) => Promise<void>,
  ) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#disk = disk;
    this.#writeBulk = writeBulk;
  }

  /** Resolves once the fault has been reverted. The cluster may still be recovering. */
  async run(kind: FaultKind): Promise<void> {
    this.tally.byKind.set(kind, (this.tally.byKind.get(kind) ?? 0) + 1);
    switch (kind) {
      case 'kill':
        return this.#killOne(this.#pickMember());
      case 'kill leader':
        return this.#killOne(await this.#pickLeaderOrAnyMember());
      case 'kill all':
        return this.#killAll();
      case 'pause':
        return this.#pause(this.#pickMember());
      case 'pause leader':
        return this.#pause(await this.#pickLeaderOrAnyMember());
      case 'terminate':
        return this.#terminate(this.#prng.int(2) === 0 ? this.#pickMember() : await this.#pickLeaderOrAnyMember());
      case 'replace member':
        return this.#replaceMember();
      case 'full disk':
        return this.#injectFullDisk();
      case 'slow disk':
        return this.#injectSlowDisk();
      default:
        return this.#disruptLinks(kind);
    }
  }

  /**
   * Restarts the member whenever it exits on its own, as a service manager would, until `signal` is aborted. A member
   * may exit when it cannot write to its disk.
   */
  async supervise(member: Member, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await sleep(SUPERVISE_INTERVAL_MS, signal);
      if (member.running || this.#busyMembers.has(member) || signal.aborted) continue;
      this.tally.spontaneousExits++;
      member.start();
    }
  }

  #randomBetween(minMs: number, maxMs: number): number {
    return minMs + this.#prng.int(maxMs - minMs);
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items.length === 0 ? undefined : items[this.#prng.int(items.length)];
  }

  #pickMember(): Member | undefined {
    return this.#pick(this.#cluster.members.filter((member) => member.running && !this.#busyMembers.has(member)));
  }

  async #pickLeaderOrAnyMember(): Promise<Member | undefined> {
    const leader = await this.#cluster.findLeader();
    return leader?.running && !this.#busyMembers.has(leader) ? leader : this.#pickMember();
  }

  async #withBusyMembers(members: readonly Member[], action: () => Promise<void>): Promise<void> {
    for (const member of members) this.#busyMembers.add(member);
    try {
      await action();
    } finally {
      for (const member of members) this.#busyMembers.delete(member);
    }
  }

  async #killOne(member: Member | undefined): Promise<void> {
    if (member === undefined) return;
    await this.#withBusyMembers([member], async () => {
      await member.kill();
      this.tally.kills++;
      await sleep(this.#prng.int(DOWNTIME_MAX_MS));
      member.start();
    });
  }

  /** Kills all running members at nearly the same time. */
  async #killAll(): Promise<void> {
    const members = this.#cluster.members.filter((member) => member.running && !this.#busyMembers.has(member));
    await this.#withBusyMembers(members, async () => {
      await Promise.all(members.map((member) => member.kill()));
      this.tally.kills += members.length;
      await sleep(this.#prng.int(500));
      for (const member of members) member.start();
    });
  }

  async #pause(member: Member | undefined): Promise<void> {
    if (member === undefined) return;
    await this.#withBusyMembers([member], async () => {
      member.pause();
      this.tally.pauses++;
      // Two thirds of the pauses are short.
      const maxMs = this.#prng.int(3) === 0 ? PAUSE_MAX_MS : PAUSE_MAX_MS / 4;
      await sleep(this.#randomBetween(PAUSE_MIN_MS, maxMs));
      member.resume();
    });
  }

  async #terminate(member: Member | undefined): Promise<void> {
    if (member === undefined) return;
    await this.#withBusyMembers([member], async () => {
      await member.terminate();
      await sleep(this.#prng.int(500));
      member.start();
    });
  }

  async #replaceMember(): Promise<void> {
    // Never the first member, whose data directory may be the mount point of the small disk.
    const member = this.#pick(
      this.#cluster.members.slice(1).filter((candidate) => candidate.running && !this.#busyMembers.has(candidate)),
    );
    if (member === undefined) return;
    await this.#withBusyMembers([member], async () => {
      await this.#cluster.removeMember(member);
      await this.#cluster.addMember(this.#prng.int(2) === 0);
    });
  }

  async #injectFullDisk(): Promise<void> {
    const disk = this.#disk;
    const member = this.#cluster.members[0]!;
    if (disk === undefined || this.#busyMembers.has(member)) return;
    await this.#withBusyMembers([member], async () => {
      await disk.fill();
      await this.#writeBulk(AbortSignal.timeout(this.#randomBetween(DISK_FAULT_MIN_MS, DISK_FAULT_MAX_MS)));
      await disk.free();
    });
  }

  /** Repeatedly blocks all writes for short periods. */
  async #injectSlowDisk(): Promise<void> {
    const disk = this.#disk;
    const member = this.#cluster.members[0]!;
    if (disk === undefined || this.#busyMembers.has(member)) return;
    await this.#withBusyMembers([member], async () => {
      const until = performance.now() + this.#randomBetween(DISK_FAULT_MIN_MS, DISK_FAULT_MAX_MS);
      while (performance.now() < until) {
        await disk.freeze();
        await sleep(this.#randomBetween(20, 400));
        await disk.thaw();
        await sleep(this.#randomBetween(10, 100));
      }
    });
  }

  async #disruptLinks(kind: FaultKind): Promise<void> {
    const links = this.#cluster.links;
    if (links === undefined) return;
    const names = this.#cluster.members.map(({ name }) => name);
    const leader = (await this.#cluster.findLeader())?.name;
    const pairs = this.#selectLinks(kind, names, leader);
    if (kind !== 'slow links') this.tally.partitions++;
    for (const [from, to] of pairs) {
      if (kind === 'cut links') links.cut(from, to);
      else if (kind === 'slow links') {
        links.set(from, to, { kind: 'slow', delayMs: this.#randomBetween(1, 100), bytesPerSecond: 1_000_000 });
      } else links.set(from, to, { kind: 'stalled' });
    }
    await sleep(this.#randomBetween(PARTITION_MIN_MS, PARTITION_MAX_MS));
    // Either deliver the delayed bytes late, or drop them by resetting the connection.
    const deliverLate = this.#prng.int(2) === 0;
    for (const [from, to] of pairs) {
      if (!deliverLate) links.reset(from, to);
      links.restore(from, to);
    }
  }

  /** Returns the `[from, to]` member pairs whose traffic is disrupted in that direction. */
  #selectLinks(kind: FaultKind, names: readonly string[], leader: string | undefined): [string, string][] {
    const shuffled = [...names].sort(() => this.#prng.int(3) - 1);
    const isolated = leader ?? shuffled[0]!;
    const listOthers = (name: string): string[] => names.filter((other) => other !== name);
    switch (kind) {
      case 'one-way partition': {
        const target = this.#prng.int(2) === 0 ? isolated : shuffled[0]!;
        const blockInbound = this.#prng.int(2) === 0;
        return listOthers(target).map((other) => (blockInbound ? [other, target] : [target, other]));
      }
      case 'leader isolated':
      case 'slow links':
        return listOthers(isolated).flatMap((other) => pairBothDirections(isolated, other));
      default: {
        const size = 1 + this.#prng.int(names.length - 1);
        const [side, rest] = [shuffled.slice(0, size), shuffled.slice(size)];
        return side.flatMap((one) => rest.flatMap((other) => pairBothDirections(one, other)));
      }
    }
  }
}

function pairBothDirections(a: string, b: string): [string, string][] {
  return [
    [a, b],
    [b, a],
  ];
}
