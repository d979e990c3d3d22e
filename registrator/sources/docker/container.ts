/**
 * Tracks one container. Inspections run serially, so event order does not matter. Records stop signals and crashes,
 * which determine how long the services stay registered.
 */

import { Backoff, sleep } from '../../../lib/async/wait.ts';
import { type ContainerInspect, EngineError, type EngineEvent } from '../../../lib/docker/engine.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ServiceState } from '../../../model/services/instance.ts';
import type { AgentService } from '../../service/service.ts';
import { findUnrequestedStatus } from './past-exit.ts';
import { findNetworkPeer, isSwarmTask } from './ports.ts';
import type { RunHistory } from './run-history.ts';
import { deriveContainerState, getContainerName } from './services.ts';

/** How long a container that ignores its stop signal is considered draining. */
export const STOP_DRAIN_TIMEOUT_MS = 120_000;
/** Linux signals in numeric order, starting at 1. The local host's numbers may differ if the engine is remote. */
const SIGNALS = [
  'HUP',
  'INT',
  'QUIT',
  'ILL',
  'TRAP',
  'ABRT',
  'BUS',
  'FPE',
  'KILL',
  'USR1',
  'SEGV',
  'USR2',
  'PIPE',
  'ALRM',
  'TERM',
  'STKFLT',
  'CHLD',
  'CONT',
  'STOP',
  'TSTP',
  'TTIN',
  'TTOU',
  'URG',
  'XCPU',
  'XFSZ',
  'VTALRM',
  'PROF',
  'WINCH',
  'IO',
  'PWR',
  'SYS',
];
const [KILL, TERM, RTMIN, RTMAX] = [9, 15, 34, 64];

export interface ContainerDeps {
  inspect: (id: string, signal: AbortSignal) => Promise<ContainerInspect | undefined>;
  /** Returns the services of a running container. */
  services: (container: ContainerInspect, state: ServiceState, peer: ContainerInspect | undefined) => AgentService[];
  publish: (services: readonly AgentService[]) => void;
  history: RunHistory;
  /** The container's events from before the current connection to the engine. Never rejects. */
  listPastEvents: () => Promise<EngineEvent[]>;
  /** Podman does not say when it sends a stop signal. */
  reportsSignals: () => boolean;
  log: Logger;
  signal: AbortSignal;
  /** How long a crashed container's services stay registered. 0 removes them immediately. */
  crashGraceMs: number;
  /** How long a container is considered draining after its stop signal. */
  stopDrainMs: number;
}

/** Parses a signal such as `15`, `SIGTERM`, `TERM` or `SIGRTMIN+3`. Returns 0 for any other string. */
export function parseSignal(text: string): number {
  const number = Number(text);
  if (Number.isInteger(number)) return number;
  const name = text.toUpperCase().replace(/^SIG/, '');
  const [, end, offset = '0'] = /^RT(MIN|MAX)([+-]\d+)?$/.exec(name) ?? [];
  return end === undefined ? SIGNALS.indexOf(name) + 1 : (end === 'MIN' ? RTMIN : RTMAX) + Number(offset);
}

/**
 * Converts an RFC 3339 timestamp with up to nine decimal places to Unix nanoseconds. Returns 0 if it is missing or
 * invalid.
 */
export function parseUnixNanos(time: string | undefined): bigint {
  const match = /^(.*:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/.exec(time ?? '');
  if (match === null) return 0n;
  const seconds = Date.parse(match[1]! + match[3]!);
  if (Number.isNaN(seconds)) return 0n;
  return BigInt(seconds) * 1_000_000n + BigInt((match[2] ?? '').padEnd(9, '0'));
}

const isAlive = (container: ContainerInspect | undefined): boolean =>
  container !== undefined && deriveContainerState(container) !== undefined;

const toUnixMs = (time: string | undefined): number => Math.max(0, Number(parseUnixNanos(time) / 1_000_000n));

/**
 * Returns whether the container exited on its own with an error. An exit code with the 128 bit set indicates a signal.
 */
function hasCrashed(container: ContainerInspect): boolean {
  const code = container.State.ExitCode ?? 0;
  return !container.State.Running && code !== 0 && (code & 128) === 0;
}

export class TrackedContainer {
  readonly id: string;
  readonly #deps: ContainerDeps;
  /** From the last `die` event, because a container that is removed on exit can no longer be inspected. */
  #exitCode: number | undefined;
  #pendingRefresh: Promise<void> | undefined;
  #dirty = false;
  #stop: { signal: number; atNano: bigint; untilMs: number } | undefined;
  #publishedServices: readonly AgentService[] = [];
  #heldUntilMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #state: ServiceState | 'gone' = 'gone';
  /** Whether no event can have been missed since the container was seen running. */
  isObserved = false;
  /** Whether the container has a HEALTHCHECK. */
  hasHealthCheck = false;
  /** True once the engine has removed the container, so it no longer needs tracking. */
  isRemoved = false;
  /** The container whose network this one shares. */
  peerId: string | undefined;

  constructor(id: string, deps: ContainerDeps) {
    this.id = id;
    this.#deps = deps;
  }

  /** Cancels the next scheduled inspection. */
  close(): void {
    clearTimeout(this.#timer);
  }

  get isRunning(): boolean {
    return this.#state !== 'gone';
  }

  /** Whether a stop signal or crash is on record, in which case the state can change without an event. */
  get isInTransition(): boolean {
    return this.#stop !== undefined || this.#heldUntilMs !== 0;
  }

  /**
   * Records a signal sent to the container at `atNano` on the engine's clock. The next inspection determines whether it
   * is the container's stop signal.
   */
  recordSignal(signal: number, atNano: bigint): void {
    if (this.#stop === undefined || atNano >= this.#stop.atNano) {
      this.#stop = { signal, atNano, untilMs: Date.now() + this.#deps.stopDrainMs };
    }
  }

  recordExit(code: number | undefined): void {
    this.#exitCode = code;
  }

  /** The event follows the exit. Podman sends no other sign that a quick exit was requested. */
  recordStop(): void {
    this.#deps.history.onDismissed(this.id, 'stop');
  }

  /**
   * Inspects the container. Resolves when the result of an inspection that began after this call has been published.
   */
  refresh(): Promise<void> {
    this.#dirty = true;
    this.#pendingRefresh ??= this.#run();
    return this.#pendingRefresh;
  }

  async #run(): Promise<void> {
    const { signal, log } = this.#deps;
    const backoff = new Backoff();
    while (this.#dirty && !signal.aborted) {
      this.#dirty = false;
      try {
        const container = await this.#deps.inspect(this.id, signal);
        this.peerId = container === undefined ? undefined : findNetworkPeer(container);
        const peer = this.peerId === undefined ? undefined : await this.#deps.inspect(this.peerId, signal);
        // The peer may be configured by name, but events contain ids.
        this.peerId = peer?.Id ?? this.peerId;
        if (!signal.aborted) this.#applyInspection(container, peer);
        if (!signal.aborted && !isAlive(container)) await this.#noteExit(container);
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        if (signal.aborted) break;
        this.#dirty = true;
        const waitMs = backoff.next();
        log.warn(
          { container: this.id.slice(0, 12), reason: toErrorMessage(error), waitMs },
          'cannot inspect the container; retrying',
        );
        await sleep(waitMs, signal);
      }
    }
    // This must follow the last check of #dirty without an `await`: a change in between would be missed.
    this.#pendingRefresh = undefined;
  }

  #applyInspection(container: ContainerInspect | undefined, peer: ContainerInspect | undefined): void {
    this.isRemoved = container === undefined;
    this.hasHealthCheck = Boolean(container?.State.Health?.Status);
    const running = container === undefined ? undefined : deriveContainerState(container);
    if (container !== undefined && running !== undefined) {
      this.#heldUntilMs = 0;
      // Podman reports the state instead of the signal.
      if (running === 'draining') this.recordSignal(TERM, parseUnixNanos(container.State.StartedAt));
      const state = this.#isStopping(container) ? 'draining' : running;
      this.#logStateChange(getContainerName(container), state);
      this.#publish(this.#deps.services(container, state, peer));
      this.#noteRun(container);
    } else if (container !== undefined && this.#holdCrashed(container)) {
      this.#scheduleRefresh(this.#heldUntilMs - Date.now());
    } else {
      this.#heldUntilMs = 0;
      this.#logStateChange(container === undefined ? this.id.slice(0, 12) : getContainerName(container), 'gone');
      this.#publish([]);
    }
  }

  async #noteExit(container: ContainerInspect | undefined): Promise<void> {
    const { history, listPastEvents, reportsSignals, signal } = this.#deps;
    const isMissed = !this.isObserved && history.wasRunning(this.id);
    const status = isMissed
      ? findUnrequestedStatus(await listPastEvents(), container)
      : (container?.State.ExitCode ?? this.#exitCode);
    if (signal.aborted) return;
    const atMs = toUnixMs(container?.State.FinishedAt) || Date.now();
    history.onExit(this.id, this.#stop === undefined ? status : undefined, reportsSignals(), atMs);
    if (container === undefined) history.onDismissed(this.id, 'remove');
  }

  /** Swarm replaces a task by itself, and usually on another node. */
  #noteRun(container: ContainerInspect): void {
    const services = isSwarmTask(container) ? [] : this.#publishedServices;
    this.isObserved = true;
    this.#exitCode = undefined;
    this.#deps.history.onRunning(this.id, {
      name: getContainerName(container),
      startedMs: toUnixMs(container.State.StartedAt),
      isAutoRemoved: container.HostConfig?.AutoRemove === true,
      hasRoutes: services.some(({ routes }) => routes !== undefined),
      services: services.map(({ name, id, ip, port }) => ({ name, id, ip, port })),
    });
  }

  #logStateChange(name: string, state: ServiceState | 'gone'): void {
    if (state !== this.#state) this.#deps.log.debug({ container: name, state }, 'container state changed');
    this.#state = state;
  }

  /**
   * Returns whether the container was sent its stop signal. A signal applies only to the run that received it, and only
   * for a limited time.
   */
  #isStopping(container: ContainerInspect): boolean {
    const stop = this.#stop;
    if (stop === undefined) return false;
    const isStopSignal = [KILL, TERM, parseSignal(container.Config.StopSignal ?? 'SIGTERM')].includes(stop.signal);
    const restarted = parseUnixNanos(container.State.StartedAt) > stop.atNano;
    const remainingMs = stop.untilMs - Date.now();
    if (!isStopSignal || restarted || remainingMs <= 0) {
      this.#stop = undefined;
      return false;
    }
    this.#scheduleRefresh(remainingMs);
    return true;
  }

  /**
   * Returns whether a crashed container stays registered. With `--deregister on-success`, it stays for one TTL so that
   * monitoring can see it.
   */
  #holdCrashed(container: ContainerInspect): boolean {
    const { crashGraceMs } = this.#deps;
    if (
      crashGraceMs === 0 ||
      this.#publishedServices.length === 0 ||
      this.#stop !== undefined ||
      !hasCrashed(container)
    )
      return false;
    if (this.#heldUntilMs === 0) this.#heldUntilMs = Date.now() + crashGraceMs;
    return Date.now() < this.#heldUntilMs;
  }

  #scheduleRefresh(ms: number): void {
    clearTimeout(this.#timer);
    if (!this.#deps.signal.aborted) this.#timer = setTimeout(() => void this.refresh(), Math.max(ms, 1));
  }

  #publish(services: readonly AgentService[]): void {
    this.#publishedServices = services;
    this.#deps.publish(services);
  }
}
