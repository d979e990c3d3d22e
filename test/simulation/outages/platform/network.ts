/** The simulated network: hosts, listening ports, and partitions that silently drop packets. */
import { nowMs, type Process, scheduleKernelTask } from './scheduler.ts';

const LATENCY_MS_MAX = 5;
/** Interval at which TCP retransmits during a partition. */
export const RETRANSMIT_MS = 1_000;

/** Returns whether packets between two hosts are dropped. */
export type Partition = (a: string, b: string) => boolean;

/** One end of a connection. It receives objects instead of bytes. */
export interface Peer {
  readonly process: Process;
  receive(frame: unknown): void;
  /** Called when the other end closes the connection. */
  onPeerClosed(): void;
}

/** Accepts a connection. Returns the server's end if the server reads from it. */
export type Listener = (toClient: Pipe) => Peer | undefined;

const partitions = new Set<Partition>();
const listeners = new Map<string, Listener>();
const fixedLatenciesMs = new Map<string, number>();

/** Makes the outcome of a race between hosts independent of when it begins. */
export function fixLatency(host: string, latencyMs: number): void {
  fixedLatenciesMs.set(host, latencyMs);
}

/** Depends only on the time and the two hosts, so traffic between one pair of hosts does not affect any other. */
export function computeLatencyMs(from: string, to: string): number {
  const fixedMs = fixedLatenciesMs.get(from) ?? fixedLatenciesMs.get(to);
  if (fixedMs !== undefined) return fixedMs;
  let hash = nowMs();
  for (const character of from + to) hash = Math.imul(hash ^ character.charCodeAt(0), 0x9e3779b1) >>> 1;
  return 1 + ((hash >>> 8) % LATENCY_MS_MAX);
}

export const findListener = (host: string, port: number): Listener | undefined => listeners.get(`${host}:${port}`);

export function resetNetwork(): void {
  partitions.clear();
  listeners.clear();
  fixedLatenciesMs.clear();
}

export function canReach(a: string, b: string): boolean {
  if (a !== b) for (const drops of partitions) if (drops(a, b) || drops(b, a)) return false;
  return true;
}

/** Returns a function that heals the partition. */
export function partition(drops: Partition): () => void {
  partitions.add(drops);
  return () => void partitions.delete(drops);
}

/** Returns a function that closes the port. */
export function listen(host: string, port: number, listener: Listener = () => undefined): () => void {
  listeners.set(`${host}:${port}`, listener);
  return () => void listeners.delete(`${host}:${port}`);
}

const FIN = Symbol('FIN');

/** One direction of a TCP connection. Delivery is ordered, and partitions delay it. */
export class Pipe {
  to: Peer | undefined;
  readonly #hosts: readonly [string, string];
  #queue: unknown[] = [];
  #isClosed = false;
  #isFlushDue = false;

  constructor(from: string, to: string) {
    this.#hosts = [from, to];
  }

  send(frame: unknown): void {
    if (this.#isClosed) return;
    this.#queue.push(frame);
    if (!this.#isFlushDue) this.#flushAfter(computeLatencyMs(...this.#hosts));
  }

  /** Discards any frames still waiting for a partition to heal. */
  close(): void {
    if (this.#isClosed) return;
    if (!canReach(...this.#hosts)) this.#queue = [];
    this.send(FIN);
    this.#isClosed = true;
  }

  #flushAfter(delayMs: number): void {
    this.#isFlushDue = true;
    scheduleKernelTask(delayMs, () => this.#flush());
  }

  #flush(): void {
    const { to } = this;
    this.#isFlushDue = false;
    if (to === undefined || !to.process.isAlive) return;
    if (!canReach(...this.#hosts)) {
      this.#flushAfter(RETRANSMIT_MS);
      return;
    }
    for (const frame of this.#queue.splice(0)) {
      to.process.schedule(0, () => (frame === FIN ? to.onPeerClosed() : to.receive(frame)));
    }
  }
}
