/** Runs the sources and health checks, and collects the services that should be registered, without a store. */

import type { CheckContext } from '../../health-checks/definition.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { createGuardedResolver, resolveAnyAddress } from '../../health-checks/resolver.ts';
import { parseEngineAddress } from '../../lib/docker/engine.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { groupBy } from '../../model/grouping.ts';
import { hostNetwork } from '../address/host-network.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import { FlapDamper, type UsableInstanceFinder } from '../health/flap-damper.ts';
import { HealthMonitor } from '../health/monitor.ts';
import { ReplacementGuard } from '../health/replacements.ts';
import { WithdrawalGuard } from '../health/withdrawal-guard.ts';
import { InvalidRouteLogger } from '../service/invalid-routes.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import type { AgentService } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';
import { createApiSources } from '../sources/api/sources.ts';
import type { RegistrationLookup } from '../sources/docker/compose.ts';
import { ProjectNames } from '../sources/docker/project-names.ts';
import { DockerSource, type DockerSourceOptions, type ProjectOptions } from '../sources/docker/source.ts';
import { SwarmSource } from '../sources/docker/swarm-source.ts';
import { FileSource } from '../sources/files/source.ts';
import type { Source } from '../sources/source.ts';
import {
  AGENT_DEFAULTS,
  type AgentOptions,
  findOwnAddress,
  HOST_RULES,
  resolveContainerOptions,
} from './agent-options.ts';
import { DesiredState } from './desired/desired.ts';
import { NameWarnings } from './name-warnings.ts';
import { AgentStatePersister } from './state/agent-memory.ts';
import { persistAddress } from './state/saved-address.ts';
import { loadNames, saveNames } from './state/saved-names.ts';
import { SavedRuns } from './state/saved-runs.ts';
import { StateFile } from './state/state-file.ts';

/** The running sources and the health checks of their services. */
export interface ServiceCollector {
  readonly state: DesiredState;
  readonly heartbeats: Heartbeats;
  /** Resolves when every source has reported. */
  readonly sourcesReported: Promise<unknown>;
  /** Resolves when every source has reported and every check has had enough probes to pass. */
  readonly ready: Promise<void>;
  /** Reloads all definition files. */
  reload(): Promise<void>;
  /** Returns the errors that prevent definitions from being registered. */
  definitionErrors(): string[];
  problems(): ReportedProblem[];
  /** Performs the final write of the state file, if a state directory is configured. */
  saveState(staysRegistered: boolean): Promise<void>;
  close(): Promise<void>;
}

/**
 * Starts all sources and checks without connecting to a store. Calls `onChange` when the services may have changed.
 * Flap damping is enabled only if `findUsable` is provided.
 */
export function gatherServices(
  options: AgentOptions,
  log: Logger,
  onChange: () => void,
  findUsable?: UsableInstanceFinder,
  isRegistered: RegistrationLookup = async () => false,
  note?: Sink['note'],
): ServiceCollector {
  const projects = options.docker === undefined ? undefined : openProjects(options.stateDir, isRegistered, log);
  const { withdrawPercentMax: percent = 100, stateDir, ttlSeconds = AGENT_DEFAULTS.ttlSeconds } = options;
  const guard = percent < 100 ? new WithdrawalGuard(percent, log, () => memory?.noteChange()) : undefined;
  const damper = findUsable && new FlapDamper(findUsable, onChange, log);
  const onStateChange = (): void => {
    memory?.noteChange();
    onChange();
  };
  const state = new DesiredState(log, onStateChange, guard, damper);
  const stateFile = stateDir === undefined ? undefined : new StateFile(stateDir, log);
  const memory: AgentStatePersister | undefined =
    stateFile && new AgentStatePersister(stateFile, ttlSeconds * 1_000, { state, guard });
  const saveAddress =
    stateDir === undefined ? undefined : persistAddress(stateDir, options.address ?? HOST_RULES, hostNetwork);
  const monitor: HealthMonitor = new HealthMonitor((...report) => replacements.report(...report), log, memory);
  const replacements = new ReplacementGuard(
    (...report) => monitor.set(...report),
    (...report) => state.set(...report),
  );
  // The application has usually been restarted in the meantime, so the last result may describe the previous process.
  state.onResume = (isResumed) => monitor.recheck(isResumed);
  const heartbeats = new Heartbeats();
  const checks = { heartbeats, resolve: options.allowLinkLocalChecks ? resolveAnyAddress : createGuardedResolver() };
  const runs = stateDir === undefined || note === undefined ? undefined : new SavedRuns(stateDir, log);
  const sources = createSources(options, checks, { projects, runs }, log);
  const names = new NameWarnings(log);
  const invalidRoutes = new InvalidRouteLogger(log);
  // Later stages detect unchanged services by object identity.
  const copies = new WeakMap<AgentService, AgentService>();
  const withNode = (service: AgentService): AgentService => {
    if (service.node !== undefined) return service;
    if (!copies.has(service)) copies.set(service, { ...service, node: options.hostname });
    return copies.get(service)!;
  };
  const context: SourceContext = {
    hostname: options.hostname,
    tags: options.tags ?? [],
    checks,
    memory,
    log,
    ownAddress: () => findOwnAddress(options),
  };
  const reports = sources.map(
    (source) =>
      new Promise<void>((resolve) => {
        const set: Sink['set'] = (group, services, complete) => {
          names.check(services);
          invalidRoutes.check(services);
          replacements.set(group, services.map(withNode), complete);
        };
        source.start(
          { set, note, setHostChecks: (found) => state.setHostChecks(found), ready: () => resolve() },
          context,
        );
      }),
  );
  // Clear the definitions saved by a previous process that had a definitions directory.
  if (options.files === undefined) void options.api?.files.apply(new Map());
  const reported = Promise.all(reports);
  let ip = findOwnAddress(options);
  const unwatch = hostNetwork.watch(() => {
    const previous = ip;
    ip = findOwnAddress(options);
    if (ip !== previous) log.warn({ previous, ip }, "the host's address has changed");
    saveAddress?.();
    for (const source of sources) source.readdress?.();
  });
  // Any of the services may have been in maintenance.
  const findLostState = (): ReportedProblem[] =>
    (stateFile?.problems ?? []).map((problem) => ({
      ...problem,
      services: Object.keys(countByName(state.services().values())),
    }));
  return {
    state,
    heartbeats,
    sourcesReported: reported,
    // Until its checks report, a running service is absent from the desired state, so its key from the previous run
    // would be deleted.
    ready: reported.then(() => {
      memory?.dropUnclaimed();
      return monitor.waitForInitialResults();
    }),
    async reload() {
      for (const source of sources) await source.reload?.();
    },
    definitionErrors: () => sources.flatMap(({ errors = [] }) => errors),
    problems: () =>
      [
        ...findRemovedAddressProblems(state),
        ...findLostState(),
        ...[monitor, replacements, ...sources].flatMap(({ problems = [] }) => problems),
      ].map(({ subject, reason, services, route }) => ({
        subject: sanitizeText(subject),
        reason: sanitizeText(reason),
        services,
        ...(route !== undefined && { route: sanitizeText(route) }),
      })),
    saveState: async (staysRegistered) => memory?.close(staysRegistered),
    async close() {
      unwatch();
      damper?.close();
      monitor.close();
      await Promise.all(sources.map((source) => source.close()));
      runs?.flush();
    },
  };
}

function findRemovedAddressProblems(state: DesiredState): ReportedProblem[] {
  return hostNetwork.removedAddresses.flatMap((gone) => {
    const services = [...state.services().values()].filter(({ ip }) => ip === gone).map(({ name }) => name);
    const reason = 'the host no longer has this address, and has no other reachable address';
    return services.length === 0 ? [] : { subject: `address ${gone}`, reason, services };
  });
}

function openProjects(stateDir: string | undefined, isRegistered: RegistrationLookup, log: Logger): ProjectOptions {
  const { entries, isUpgrade } = loadNames(stateDir);
  // The file's presence shows that an upgrade is complete.
  let canSave = !isUpgrade;
  const save = (): void => {
    if (canSave && stateDir !== undefined) saveNames(stateDir, names.entries, log);
  };
  const names = new ProjectNames(entries, save);
  save();
  const onNamed = (): void => {
    canSave = true;
    if (isUpgrade) save();
  };
  return { names, isRegistered: isUpgrade ? async () => true : isRegistered, onNamed };
}

function createSources(
  options: AgentOptions,
  checks: CheckContext,
  memory: Pick<DockerSourceOptions, 'projects' | 'runs'>,
  log: Logger,
): Source[] {
  const { hostname, files, docker, tags = [], ttlSeconds = AGENT_DEFAULTS.ttlSeconds } = options;
  const sources: Source[] = [...(options.sources ?? [])];
  const { registrations, hostChecks, files: consul } = options.api ?? createApiSources(undefined, false);
  if ((options.api ?? files) !== undefined) sources.push(registrations, hostChecks);
  if (files !== undefined) {
    const ip = (): string | undefined => findOwnAddress(options);
    const { filesFormat: dialect, allowEmptyFiles: allowEmpty, stateDir } = options;
    sources.push(
      new FileSource({ folder: files, dialect, allowEmpty, stateDir, hostname, ip, tags, checks, consul }, log),
    );
  }
  if (docker !== undefined) {
    const resyncMs = options.resyncMs ?? AGENT_DEFAULTS.resyncMs;
    const crashHoldsMs = options.deregister === 'on-success' ? ttlSeconds * 1_000 : 0;
    const engine = parseEngineAddress(docker, options.dockerTls);
    sources.push(
      new DockerSource(
        { ...resolveContainerOptions(options), ...memory, engine, checks, resyncMs, crashGraceMs: crashHoldsMs },
        log,
      ),
    );
    if (options.swarm) sources.push(new SwarmSource({ ...resolveContainerOptions(options), engine, checks }, log));
  }
  return sources;
}

export function countByName(services: Iterable<AgentService>): Record<string, number> {
  return Object.fromEntries([...groupBy(services, ({ name }) => name)].map(([name, { length }]) => [name, length]));
}
