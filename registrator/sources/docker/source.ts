/**
 * Discovers the containers of a Docker engine. Subscribes to events, lists the containers and then tracks changes,
 * starting over when the event stream ends. Events only trigger inspections; services are derived from the inspection
 * results. Known services are kept while the engine is unreachable.
 */
import { setMaxListeners } from 'node:events';
import type { CheckContext } from '../../../health-checks/definition.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import {
  type ContainerInspect,
  type ContainerSummary,
  DockerEngine,
  type EngineAddress,
  EngineError,
  type EngineEvent,
} from '../../../lib/docker/engine.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import type { ServiceState } from '../../../model/services/instance.ts';
import { selectHostIp } from '../../address/rules.ts';
import type { AgentService } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import { isInContainerNetwork } from './agent-container.ts';
import { type ContainerEvaluator, evaluateInProject, nameRunningProjects, type RegistrationLookup } from './compose.ts';
import { parseSignal, STOP_DRAIN_TIMEOUT_MS, TrackedContainer } from './container.ts';
import { DroppedVariableLogger } from './dropped-variables.ts';
import { IgnoredRoutes } from './ignored-routes.ts';
import { PAST_EVENTS, readExitCode } from './past-exit.ts';
import { isSwarmTask } from './ports.ts';
import { findIdleNames, findMergedProjects, type NamedProject, ProjectNames } from './project-names.ts';
import { RunHistory, type RunStorage } from './run-history.ts';
import { createScriptProbe } from './script.ts';
import { type ContainerOptions, evaluateContainer, getContainerName } from './services.ts';
import { SkippedPortLogger } from './skipped-ports.ts';

/** Docker reports container removal as `destroy`, Podman as `remove`. */
const CONTAINER_EVENTS = [
  'start',
  'restart',
  'die',
  'stop',
  'kill',
  'pause',
  'unpause',
  'rename',
  'update',
  'destroy',
  'remove',
];
const EVENT_FILTERS = {
  type: ['container', 'network'],
  event: [...CONTAINER_EVENTS, 'health_status', 'connect', 'disconnect'],
};

/** Fingerprint of a container that is missing from the engine's list. */
const UNLISTED_FINGERPRINT = '';

/**
 * Podman sends no event when a container starts stopping, but omits it from the container list. Listing costs Podman
 * about 1 ms per container, so poll every second, or less often to keep listing under 2% of the time. The interval is
 * capped so that one slow response cannot hide the next stop for long.
 */
export function computePodmanPollMs(listMs: number): number {
  return Math.min(Math.max(1_000, 50 * listMs), 10_000);
}

export interface ProjectOptions {
  readonly names: ProjectNames;
  readonly isRegistered: RegistrationLookup;
  /** Called once the projects that were running at startup have their names. */
  readonly onNamed?: () => void;
}

export interface DockerSourceOptions extends ContainerOptions {
  engine: EngineAddress;
  checks: CheckContext;
  /** Default: the agent has no history. */
  projects?: ProjectOptions | undefined;
  runs?: RunStorage | undefined;
  /** Interval between resyncs with the engine's container list, which catch changes whose events were lost. */
  resyncMs: number;
  /** How long a crashed container's services stay registered. 0 with `--deregister always`. */
  crashGraceMs: number;
  /** Default: {@link STOP_DRAIN_TIMEOUT_MS}. */
  stopDrainMs?: number;
  /** Timeout for a single engine call. */
  callTimeoutMs?: number;
}

/**
 * Serializes the fields of a container summary that can affect its services. The container is re-inspected when this
 * string changes.
 */
export function computeFingerprint(summary: ContainerSummary): string {
  const ports = (summary.Ports ?? [])
    .map((p) => `${p.IP ?? ''} ${p.PublicPort ?? ''} ${p.PrivatePort} ${p.Type}`)
    .sort();
  const networks = Object.entries(summary.NetworkSettings?.Networks ?? {})
    .map(([name, network]) => `${name} ${network.IPAddress ?? ''} ${network.GlobalIPv6Address ?? ''}`)
    .sort();
  const health = /\((?:healthy|unhealthy|health: starting|Paused)\)/.exec(summary.Status ?? '')?.[0] ?? '';
  return JSON.stringify([summary.Names ?? [], summary.State ?? '', health, ports, networks]);
}

/**
 * Returns the event's timestamp in nanoseconds on the engine's clock. JSON numbers are accurate to about 200 ns, which
 * is sufficient.
 */
function readEventTime({ timeNano }: EngineEvent): bigint {
  return typeof timeNano === 'number' && Number.isInteger(timeNano) ? BigInt(timeNano) : 0n;
}

export class DockerSource implements Source {
  readonly name = 'docker';
  readonly #options: DockerSourceOptions;
  readonly #log: Logger;
  readonly #engine: DockerEngine;
  readonly #containers = new Map<string, TrackedContainer>();
  readonly #fingerprints = new Map<string, string>();
  readonly #skippedPorts: SkippedPortLogger;
  readonly #droppedVariables: DroppedVariableLogger;
  readonly #ignoredRoutes: IgnoredRoutes;
  readonly #projects: ProjectOptions;
  readonly #history: RunHistory;
  /** Keyed by container ID. */
  readonly #projectServices = new Map<string, NamedProject>();
  readonly #stopController = new AbortController();
  #sink: Sink | undefined;
  #runLoop: Promise<void> | undefined;
  #ready = false;
  #hasListed = false;
  #isAgentIsolated = false;
  #lastError = '';
  /** When the current connection began, on the engine's clock. */
  #connectedSeconds = 0;

  constructor(options: DockerSourceOptions, log: Logger) {
    this.#options = options;
    this.#log = log;
    this.#projects = options.projects ?? { names: new ProjectNames(), isRegistered: async () => false };
    this.#skippedPorts = new SkippedPortLogger(log);
    this.#droppedVariables = new DroppedVariableLogger(log);
    this.#ignoredRoutes = new IgnoredRoutes(log);
    // Every pending inspection and wait adds a listener to this signal.
    setMaxListeners(0, this.#stopController.signal);
    this.#engine = new DockerEngine(options.engine, options.callTimeoutMs);
    this.#history = new RunHistory((service, event) => this.#sink?.note?.(service, event), options.runs);
    for (const id of this.#history.ids) this.#track(id);
  }

  get problems(): ReportedProblem[] {
    const running = [...this.#containers.values()].filter(({ isRunning }) => isRunning);
    const projects = running.flatMap(({ id }) => this.#projectServices.get(id) ?? []);
    return [
      ...running.flatMap(({ id }) => this.#ignoredRoutes.get(id)),
      ...findMergedProjects(projects),
      ...findIdleNames(projects, this.#projects.names),
    ];
  }

  start(sink: Sink): void {
    this.#sink = sink;
    this.#runLoop ??= this.#run();
  }

  readdress(): void {
    if (this.#hasListed) for (const id of this.#containers.keys()) void this.#refreshContainer(id);
  }

  async close(): Promise<void> {
    this.#stopController.abort();
    for (const container of this.#containers.values()) container.close();
    await this.#runLoop;
    this.#engine.close();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopController;
    const backoff = new Backoff();
    while (!signal.aborted) {
      const reason = await this.#runSession(backoff);
      if (signal.aborted) return;
      for (const container of this.#containers.values()) container.isObserved = false;
      const waitMs = backoff.next();
      const level = reason === this.#lastError ? 'debug' : 'warn';
      this.#lastError = reason;
      this.#log[level]({ reason, waitMs }, 'cannot watch Docker; keeping the known services and retrying');
      await sleep(waitMs, signal);
    }
  }

  /** Runs one connection, from the initial ping until the event stream ends. Resolves to the reason that it ended. */
  async #runSession(backoff: Backoff): Promise<string> {
    const session = new AbortController();
    const signal = AbortSignal.any([session.signal, this.#stopController.signal]);
    try {
      // The engine responds to an event request before the subscription is active; `since` covers the time in between.
      const sinceSeconds = await this.#engine.ping(signal);
      this.#connectedSeconds = sinceSeconds ?? Math.floor(Date.now() / 1_000);
      const stream = await this.#engine.events(EVENT_FILTERS, sinceSeconds, (event) => this.#onEvent(event), signal);
      const ended = stream.ended.finally(() => session.abort());
      await this.#resync(signal, 'all');
      this.#log.info({ containers: this.#containers.size }, 'watching Docker for container events');
      this.#lastError = '';
      backoff.reset();
      await this.#resyncPeriodically(signal);
      return await ended;
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      return toErrorMessage(error);
    } finally {
      session.abort();
    }
  }

  /** Periodically resyncs with the engine's container list until the session ends. */
  async #resyncPeriodically(signal: AbortSignal): Promise<void> {
    const { resyncMs } = this.#options;
    let remainingMs = resyncMs;
    let listMs = 0;
    while (!signal.aborted) {
      const intervalMs = this.#engine.isPodman ? computePodmanPollMs(listMs) : resyncMs;
      const waitMs = Math.min(intervalMs, remainingMs);
      await sleep(waitMs, signal);
      if (signal.aborted) return;
      remainingMs -= waitMs;
      const beganMs = performance.now();
      await this.#resync(signal, remainingMs === 0 ? 'unlisted' : 'changed');
      listMs = performance.now() - beganMs;
      if (remainingMs === 0) remainingMs = resyncMs;
    }
  }

  /**
   * Compares the engine's list with the known containers. `changed` inspects the containers whose fingerprint differs;
   * `unlisted` also inspects containers that can change without the list showing it.
   */
  async #resync(signal: AbortSignal, scope: 'all' | 'unlisted' | 'changed'): Promise<void> {
    const summaries = await this.#engine.list(signal);
    // The engine may list the agent's own container late.
    const inspectsAll = this.#detectIsolation(summaries) || scope === 'all';
    if (!this.#hasListed) await this.#nameProjects(summaries, signal);
    this.#hasListed = true;
    const listed = new Map(summaries.map((summary) => [summary.Id, computeFingerprint(summary)]));
    const inspections: Promise<void>[] = [];
    for (const id of new Set([...listed.keys(), ...this.#containers.keys()])) {
      // A container known only from an event may stop before it appears in any list, which also counts as a change.
      const current = listed.get(id) ?? UNLISTED_FINGERPRINT;
      const changed =
        this.#fingerprints.get(id) !== current || (current !== UNLISTED_FINGERPRINT && !this.#containers.has(id));
      this.#fingerprints.set(id, current);
      if (inspectsAll || changed || (scope === 'unlisted' && this.#canChangeSilently(id)))
        inspections.push(this.#refreshContainer(id));
    }
    for (const id of this.#fingerprints.keys()) {
      if (!listed.has(id) && !this.#containers.has(id)) this.#fingerprints.delete(id);
    }
    if (!this.#ready) void this.#announceReady(inspections);
  }

  async #nameProjects(summaries: readonly ContainerSummary[], signal: AbortSignal): Promise<void> {
    const { names, isRegistered, onNamed } = this.#projects;
    await nameRunningProjects(
      {
        summaries,
        inspect: (id) => this.#engine.inspect(id, signal),
        createEvaluator: (container, peer) => this.#createEvaluator(container, 'up', peer),
      },
      names,
      async (services) => {
        const result = await isRegistered(services, signal);
        if (signal.aborted) throw new EngineError('the connection ended during startup');
        return result;
      },
    );
    onNamed?.();
  }

  /** Returns true the first time that the agent is found to be running in a container network. */
  #detectIsolation(containers: readonly ContainerSummary[]): boolean {
    if (this.#isAgentIsolated) return false;
    const { address, allowLoopback, hostAddresses } = this.#options;
    const hosts = hostAddresses();
    if (!isInContainerNetwork(hosts, containers)) return false;
    this.#isAgentIsolated = true;
    const ip = selectHostIp(address, { hosts, labels: {}, allowLoopback });
    if (hosts.some((host) => host.ip === ip)) {
      this.#log.warn(
        { ip },
        "file and API services without an address get the agent container's; set --ip to change it",
      );
    }
    return true;
  }

  /** Podman's list omits container health, and its health events can be disabled. */
  #canChangeSilently(id: string): boolean {
    const container = this.#containers.get(id);
    return container?.isInTransition === true || (this.#engine.isPodman && container?.hasHealthCheck === true);
  }

  /**
   * Reports the source as ready once every container from one listing has been inspected. Inspections continue if the
   * connection drops.
   */
  async #announceReady(inspections: readonly Promise<void>[]): Promise<void> {
    await Promise.all(inspections);
    if (this.#ready || this.#stopController.signal.aborted) return;
    this.#ready = true;
    this.#sink?.ready();
  }

  #onEvent(event: EngineEvent): void {
    const { Type: type, Action: action = '', Actor: actor } = event;
    const attributes = actor?.Attributes ?? {};
    // Docker reports the network as the actor and the container as an attribute. Podman reports the container as the
    // actor.
    const id = type === 'network' ? (attributes.container ?? actor?.ID) : actor?.ID;
    if (id === undefined || id === '') return;
    if (type === 'container') {
      if (!CONTAINER_EVENTS.includes(action) && !action.startsWith('health_status')) return;
      // Podman does not report the signal.
      const signal = action === 'kill' ? parseSignal(attributes.signal ?? '') : 0;
      if (signal !== 0) this.#track(id).recordSignal(signal, readEventTime(event));
      if (action === 'die') this.#containers.get(id)?.recordExit(readExitCode(event));
      if (action === 'stop') this.#containers.get(id)?.recordStop();
    } else if (type !== 'network') return;
    // Address selection depends on the first listing, which inspects every tracked container anyway.
    if (this.#hasListed) void this.#refreshContainer(id);
    else this.#track(id);
    for (const container of this.#containers.values()) if (container.peerId === id) void container.refresh();
  }

  #track(id: string): TrackedContainer {
    let container = this.#containers.get(id);
    if (container === undefined) {
      container = new TrackedContainer(id, {
        inspect: (which, signal) => this.#engine.inspect(which, signal),
        services: (found, state, peer) => this.#deriveServices(found, state, peer),
        publish: (services) => this.#sink?.set(`docker:${id}`, services),
        history: this.#history,
        listPastEvents: () => this.#listPastEvents(id),
        reportsSignals: () => !this.#engine.isPodman,
        log: this.#log,
        signal: this.#stopController.signal,
        crashGraceMs: this.#options.crashGraceMs,
        stopDrainMs: this.#options.stopDrainMs ?? STOP_DRAIN_TIMEOUT_MS,
      });
      this.#containers.set(id, container);
    }
    return container;
  }

  async #listPastEvents(id: string): Promise<EngineEvent[]> {
    const filters = { type: ['container'], container: [id], event: PAST_EVENTS };
    try {
      return await this.#engine.listEvents(filters, this.#connectedSeconds + 1, this.#stopController.signal);
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      return [];
    }
  }

  #createEvaluator(
    container: ContainerInspect,
    state: ServiceState,
    peer: ContainerInspect | undefined,
  ): ContainerEvaluator {
    const { checks } = this.#options;
    const script = createScriptProbe(this.#engine, container.Id);
    const facts = { container, state, peer, checks, script, isAgentIsolated: this.#isAgentIsolated };
    return (defaultName) => evaluateContainer({ ...facts, defaultName }, this.#options);
  }

  #deriveServices(
    container: ContainerInspect,
    state: ServiceState,
    peer: ContainerInspect | undefined,
  ): AgentService[] {
    const evaluate = this.#createEvaluator(container, state, peer);
    const { report, project } = evaluateInProject(container, evaluate, this.#projects.names);
    if (project !== undefined && project.name !== project.claim.image && !this.#projectServices.has(container.Id)) {
      this.#log.info(
        { container: getContainerName(container), name: project.name },
        "another Compose project has the image's name, so the container gets a different service name",
      );
    }
    if (project === undefined) this.#projectServices.delete(container.Id);
    else this.#projectServices.set(container.Id, project);
    this.#skippedPorts.report(container, report.ports);
    this.#droppedVariables.report(getContainerName(container), report);
    const found = report.ports.flatMap(({ services }) => services);
    // A task without ports of its own is reached through its Swarm service, which has the same settings.
    if (found.length === 0 && isSwarmTask(container)) this.#ignoredRoutes.forget(container.Id);
    else this.#ignoredRoutes.report(container.Id, `container ${getContainerName(container)}`, report);
    return found;
  }

  async #refreshContainer(id: string): Promise<void> {
    const container = this.#track(id);
    await container.refresh();
    if (!container.isRemoved) return;
    container.close();
    this.#containers.delete(id);
    this.#projectServices.delete(id);
    this.#skippedPorts.forget(id);
    this.#ignoredRoutes.forget(id);
  }
}
