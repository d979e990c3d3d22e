/**
 * Discovers Swarm services through a manager node. Every node in the swarm serves a published port, so the port is
 * registered at this host's address. With an address rule for a network, the virtual IP and the service's own port are
 * registered instead. Tasks on this node are containers, which the Docker source handles.
 */
import { setMaxListeners } from 'node:events';
import type { CheckContext } from '../../../health-checks/definition.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import {
  type ContainerInspect,
  DockerEngine,
  type EngineAddress,
  EngineError,
  type PortBinding,
  type SwarmService,
} from '../../../lib/docker/engine.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import { listRouteSettings } from '../../definitions/labels/settings.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import { isInContainerNetwork } from './agent-container.ts';
import { DroppedVariableLogger } from './dropped-variables.ts';
import { IgnoredRoutes } from './ignored-routes.ts';
import { type ContainerOptions, evaluateContainer } from './services.ts';
import { SkippedPortLogger } from './skipped-ports.ts';

/** Polling is needed because the engine sends no events for tasks on other nodes. */
const POLL_MS = 5_000;

export interface SwarmSourceOptions extends ContainerOptions {
  engine: EngineAddress;
  checks: CheckContext;
  pollMs?: number;
}

export class SwarmSource implements Source {
  readonly name = 'swarm';
  readonly #options: SwarmSourceOptions;
  readonly #log: Logger;
  readonly #engine: DockerEngine;
  readonly #skippedPorts: SkippedPortLogger;
  readonly #droppedVariables: DroppedVariableLogger;
  readonly #ignoredRoutes: IgnoredRoutes;
  readonly #stopController = new AbortController();
  #knownServiceIds: ReadonlySet<string> = new Set();
  #runLoop: Promise<void> | undefined;

  constructor(options: SwarmSourceOptions, log: Logger) {
    this.#options = options;
    this.#log = log;
    this.#engine = new DockerEngine(options.engine);
    this.#skippedPorts = new SkippedPortLogger(log);
    this.#droppedVariables = new DroppedVariableLogger(log);
    this.#ignoredRoutes = new IgnoredRoutes(log);
    setMaxListeners(0, this.#stopController.signal);
  }

  get problems(): ReportedProblem[] {
    return [...this.#knownServiceIds].flatMap((id) => this.#ignoredRoutes.get(id));
  }

  start(sink: Sink): void {
    this.#runLoop ??= this.#run(sink);
  }

  async close(): Promise<void> {
    this.#stopController.abort();
    await this.#runLoop;
    this.#engine.close();
  }

  async #run(sink: Sink): Promise<void> {
    const { signal } = this.#stopController;
    const backoff = new Backoff();
    let lastError: string | undefined = '';
    let ready = false;
    while (!signal.aborted) {
      let waitMs = this.#options.pollMs ?? POLL_MS;
      let hasResponded = true;
      try {
        if (lastError !== undefined) await this.#engine.ping(signal);
        await this.#report(sink, signal);
        backoff.reset();
        lastError = undefined;
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        if (signal.aborted) return;
        const reason = toErrorMessage(error);
        // A non-manager node cannot list services, so startup need not wait for it.
        hasResponded = /not a swarm manager/i.test(reason);
        if (!hasResponded) waitMs = backoff.next();
        if (reason !== lastError) {
          const message = 'cannot list Swarm services; keeping the known services and retrying';
          this.#log.warn({ reason, waitMs }, message);
        }
        lastError = reason;
      }
      if (hasResponded && !ready) {
        ready = true;
        sink.ready();
      }
      await sleep(waitMs, signal);
    }
  }

  async #report(sink: Sink, signal: AbortSignal): Promise<void> {
    const [services, tasks, networks, containers] = await Promise.all([
      this.#engine.listSwarmServices(signal),
      this.#engine.listSwarmTasks(signal),
      this.#engine.listNetworks(signal),
      this.#engine.list(signal),
    ]);
    if (signal.aborted) return;
    const running = new Set(tasks.filter(({ Status }) => Status?.State === 'running').map((task) => task.ServiceID));
    // Containers cannot reach addresses on the ingress network, which only connects the nodes' published ports.
    const names = new Map(networks.map(({ Id, Name, Ingress }) => [Id, Ingress ? '' : Name]));
    const { checks } = this.#options;
    const isAgentIsolated = isInContainerNetwork(this.#options.hostAddresses(), containers);
    const seen = new Set<string>();
    for (const service of services) {
      const container = asContainer(service, names);
      const state = running.has(service.ID) ? 'up' : 'starting';
      const facts = {
        container,
        state,
        peer: undefined,
        checks,
        script: unsupportedScriptProbe,
        isAgentIsolated,
      } as const;
      const report = evaluateContainer(facts, this.#options);
      this.#skippedPorts.report(container, report.ports);
      this.#droppedVariables.report(service.Spec.Name, report);
      const found = report.ports.flatMap((port) => port.services);
      // Tasks with ports of their own apply the container's route settings, but they never see the service's labels.
      const isLeftToTasks = found.length === 0 && listRouteSettings([], service.Spec.Labels ?? {}).length === 0;
      if (isLeftToTasks) this.#ignoredRoutes.forget(service.ID);
      else this.#ignoredRoutes.report(service.ID, `Swarm service ${service.Spec.Name}`, report);
      seen.add(service.ID);
      sink.set(
        `swarm:${service.ID}`,
        found.map((instance) => ({ ...instance, origin: `swarm:${service.Spec.Name}`, container: undefined })),
      );
    }
    for (const id of this.#knownServiceIds) {
      if (seen.has(id)) continue;
      sink.set(`swarm:${id}`, []);
      this.#skippedPorts.forget(id);
      this.#ignoredRoutes.forget(id);
    }
    this.#knownServiceIds = seen;
  }
}

/**
 * Presents a Swarm service as a container so that the same settings, filters and address rules apply. The image is
 * omitted because the service has its own name.
 */
function asContainer(service: SwarmService, networks: ReadonlyMap<string, string>): ContainerInspect {
  const { Name, Labels, TaskTemplate } = service.Spec;
  const { Env, Labels: containerLabels } = TaskTemplate?.ContainerSpec ?? {};
  const { Ports, VirtualIPs } = service.Endpoint ?? {};
  // Ports in host mode are published by the containers themselves.
  const meshed = (Ports ?? []).filter(({ PublishMode }) => PublishMode !== 'host');
  const ports = meshed.map(({ Protocol = 'tcp', TargetPort, PublishedPort = 0 }): [string, PortBinding[]] => {
    return [`${TargetPort}/${Protocol}`, [{ HostIp: '', HostPort: String(PublishedPort) }]];
  });
  const reachable = (VirtualIPs ?? []).filter(({ NetworkID }) => networks.get(NetworkID) !== '');
  const addresses = reachable.map(({ NetworkID, Addr = '' }) => {
    return [networks.get(NetworkID) ?? NetworkID, { IPAddress: Addr.replace(/\/\d+$/, '') }] as const;
  });
  return {
    Id: service.ID,
    Name: `/${Name}`,
    State: { Running: true },
    Config: { Env: Env ?? [], Labels: { ...containerLabels, ...Labels } },
    NetworkSettings: { Ports: Object.fromEntries(ports), Networks: Object.fromEntries(addresses) },
  };
}

const unsupportedScriptProbe = (script: string) => ({
  text: `script: ${script}`,
  title: 'script',
  run: async () => {
    throw new Error('script checks are not supported for Swarm services; use a HEALTHCHECK or another check type');
  },
});
