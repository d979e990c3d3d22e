/**
 * The registration agent. Starts the sources and health checks, and registers their services in the store. Does not
 * depend on flags, processes or signals.
 */

import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import type { CheckContext } from '../../health-checks/definition.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { createGuardedResolver, resolveAnyAddress } from '../../health-checks/resolver.ts';
import { sleep } from '../../lib/async/wait.ts';
import { parseEngineAddress } from '../../lib/docker/engine.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import type { Pem } from '../../lib/tls/pem.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { groupBy } from '../../model/grouping.ts';
import type { Override } from '../../model/services/override.ts';
import { hostNetwork } from '../address/host-network.ts';
import { type AddressRule, selectHostIp } from '../address/rules.ts';
import type { TaggedRules } from '../address/tagged.ts';
import { LocalNode } from '../catalog/local-node.ts';
import type { SuffixPolicy } from '../definitions/labels/naming.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import { FlapDamper, type UsableInstanceFinder } from '../health/flap-damper.ts';
import { HealthMonitor } from '../health/monitor.ts';
import { WithdrawalGuard } from '../health/withdrawal-guard.ts';
import { createEncodeErrorLogger } from '../layouts/entries.ts';
import { EntryIndex } from '../layouts/entry-index.ts';
import type { Layout } from '../layouts/layout.ts';
import { parseLayout } from '../layouts/layouts.ts';
import { InvalidRouteLogger } from '../service/invalid-routes.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import type { Service, ServiceChange, ServiceSet } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';
import { type ApiSources, createApiSources } from '../sources/api/sources.ts';
import type { ContainerFilter } from '../sources/docker/filter.ts';
import type { ContainerOptions } from '../sources/docker/services.ts';
import { DockerSource } from '../sources/docker/source.ts';
import { SwarmSource } from '../sources/docker/swarm-source.ts';
import type { Dialect } from '../sources/files/dialect.ts';
import { FileSource } from '../sources/files/source.ts';
import type { Source } from '../sources/source.ts';
import { Reconciler, type RemoteInput } from '../write/reconcile.ts';
import { EtcdRegistry, type StoreClient } from '../write/registries/etcd-registry.ts';
import type { Registry } from '../write/registries/registry.ts';
import { flush, type Writer, type WriteStatus, type WriteTarget } from '../write/writer.ts';
import { DesiredState } from './desired/desired.ts';
import { createUsableFinder } from './find-usable.ts';
import { NameWarnings } from './name-warnings.ts';
import { collectReads, ReportSource } from './reports.ts';
import { AgentStatePersister } from './state/agent-memory.ts';
import { handOverLeases, inheritLeases } from './state/lease-handover.ts';
import { persistAddress } from './state/saved-address.ts';
import { StateFile } from './state/state-file.ts';
import { UnpublishedRoutes } from './unpublished-routes.ts';

export const AGENT_DEFAULTS = {
  layouts: ['address'],
  ttlSeconds: 15,
  coalesceMs: 5,
  verifyMs: 30_000,
  resyncMs: 45_000,
  callTimeoutMs: 5_000,
  gatherMs: 3_000,
} as const;

/**
 * Determines what happens to the keys when the agent stops. `release` deletes them, `keep` leaves them until their TTL
 * expires, and `drain` marks the services as draining for `ms` milliseconds before deleting them. `restart` is like
 * `keep`, but readers may still hold the services if the next agent starts too late.
 */
export type StopPolicy =
  | { readonly kind: 'release' }
  | { readonly kind: 'keep' }
  | { readonly kind: 'restart' }
  | { readonly kind: 'drain'; readonly ms: number };

export interface AgentOptions {
  /** First segment of every default ID. Must be unique among hosts that share a cluster. */
  hostname: string;
  nodeMeta?: Readonly<Record<string, string>>;
  /** Published in the node record, from which renderers learn it. */
  datacenter?: string | undefined;
  /** List the node under the `consul` service. */
  isConsulServer?: boolean;
  /** The layouts in which services are written; default: `address`. */
  layouts?: readonly Layout[];
  /** Seconds until a dead agent's services expire. */
  ttlSeconds?: number;
  /** Rules for the registered address; default: the host's address. */
  address?: readonly AddressRule[];
  allowLoopback?: boolean;
  allAddresses?: boolean;
  /** Rules for additional container addresses, keyed by tag. */
  taggedAddresses?: TaggedRules;
  /** Register only ports whose name is set explicitly. */
  explicit?: boolean;
  suffix?: SuffixPolicy;
  include?: readonly ContainerFilter[];
  exclude?: readonly ContainerFilter[];
  /**
   * When to deregister the services of an exited container. `always` deregisters them immediately. `on-success` waits
   * one TTL if the container crashed.
   */
  deregister?: 'always' | 'on-success';
  /**
   * Maximum percentage of this agent's instances of a service that failing checks can take out of rotation at the same
   * time. At least one instance can always be taken out. Defaults to 100.
   */
  withdrawPercentMax?: number;
  /** Tags added to every service. */
  tags?: readonly string[];
  /**
   * Address of the Docker engine to watch, in DOCKER_HOST format. {@link startAgent} rejects with an EngineError if it
   * is invalid.
   */
  docker?: string;
  /** Also register the Swarm services that the engine manages. */
  swarm?: boolean;
  /** TLS certificates for the Docker engine. */
  dockerTls?: Pem;
  /** Directory to watch for service definition files. */
  files?: string;
  /** The format of JSON files that are valid both as native and as Consul definitions. */
  filesFormat?: Dialect | undefined;
  /** Deregister the services of a file that defines nothing or is a dangling link. */
  allowEmptyFiles?: boolean | undefined;
  /** Sources for registrations made through the API. */
  api?: ApiSources | undefined;
  /** Directory in which check state, maintenance and leases are saved for the next agent process. */
  stateDir?: string | undefined;
  /** Allow health checks of link-local and cloud metadata addresses. */
  allowLinkLocalChecks?: boolean;
  /** Additional sources, which are closed with the agent. */
  sources?: readonly Source[];
  /**
   * Delete the unleased keys that gliderlabs/registrator wrote for this hostname. Defaults to true if `docker` is set.
   */
  sweepUnleased?: boolean;
  /** Scan the entire store for unleased keys, regardless of its size. */
  scansAll?: boolean | undefined;
  /** Identifies this agent's hold markers across restarts. Defaults to `hostname`. */
  markerWriter?: string;
  /** The services are meant to expire, so they get no hold markers. */
  isTransient?: boolean;
  /** Called when a service comes up, moves or goes down, after the store has acknowledged the change. */
  onChange?: (change: ServiceChange) => void;
  /**
   * How long the first write waits for the sources and the initial check results, so that clients see all of a
   * restarted host's services together. Capped at a third of the TTL.
   */
  gatherMs?: number;
  coalesceMs?: number;
  verifyMs?: number;
  resyncMs?: number;
  callTimeoutMs?: number;
}

export interface RunningAgent extends Pick<ServiceCollector, 'reload' | 'definitionErrors'> {
  /**
   * Resolves when every source has reported and its services are in the store, except for those in `writes.denials`.
   * Stays pending while a source or the store is unavailable.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves when the saved registrations have been restored and the other sources have reported or `gatherMs` has
   * elapsed. Does not depend on the store.
   */
  readonly loaded: Promise<void>;
  /** Returns the services that should currently be registered, keyed by `<name>/<id>`. */
  services(): ReadonlyMap<string, Service>;
  /** Like {@link services}, but unordered, updated in place, and without services that the agent may not write. */
  permittedServices(): ReadonlyMap<string, Service>;
  readonly node: LocalNode;
  readonly writes: WriteStatus;
  /** Records a heartbeat for checks with a `ttl`; `failure` is the reason if the service is not healthy. */
  heartbeat(service: string, failure?: string): void;
  /**
   * Enables or disables maintenance mode for the service `<name>/<id>`. Returns false if the service does not exist.
   */
  setMaintenance(service: string, on: boolean, reason?: string): boolean;
  /** Replaces the operator overrides, keyed by `<name>/<id>`. */
  setOverrides(overrides: ReadonlyMap<string, Override>): void;
  /** After this call, an instance is registered only once `source` has read its override. */
  setOverrideSource(source: RemoteInput): void;
  /**
   * Resolves to true once the store contains the current services. Resolves to false after `timeoutMs`, or if
   * permission is denied for the service `name` (any service by default).
   */
  flush(timeoutMs: number, name?: string): Promise<boolean>;
  /**
   * Stops the agent and, depending on the policy, deregisters its services. Aborting `skipDrain` ends a drain early.
   */
  close(policy?: StopPolicy, skipDrain?: AbortSignal): Promise<void>;
}

/**
 * An etcd v3 client or another registry. The caller must close it after closing the agent. If `records` is set, failure
 * records (`model/`) are written to the registry, as they always are with etcd. Hold markers are written through
 * `markers`.
 */
export type AgentStore =
  | { readonly client: StoreClient & MarkerClient }
  | { readonly registry: Registry; readonly records?: boolean; readonly markers?: MarkerClient | undefined };

export interface AgentDeps {
  readonly log?: Logger;
  readonly reporter?: NodeReporter | undefined;
  /** Called whenever the desired services change. */
  readonly onDesiredChange?: () => void;
  /**
   * Runs the agent as one of several replicas. Returns a writer that runs a reconciler while this replica is the
   * leader.
   */
  readonly replicate?: ((createReconciler: (target: WriteTarget) => Reconciler) => Writer) | undefined;
}

/**
 * Starts an agent and resolves as soon as it is running. The agent retries indefinitely while the store or the Docker
 * engine is unavailable. It also starts and closes `reporter`.
 */
export async function startAgent(options: AgentOptions, deps: AgentStore & AgentDeps): Promise<RunningAgent> {
  const log = deps.log ?? silentLogger;
  const layouts = options.layouts ?? AGENT_DEFAULTS.layouts.map(parseLayout);
  const callTimeoutMs = options.callTimeoutMs ?? AGENT_DEFAULTS.callTimeoutMs;
  const ttlSeconds = options.ttlSeconds ?? AGENT_DEFAULTS.ttlSeconds;
  const onFault = createEncodeErrorLogger(log);
  const withRecords = 'registry' in deps ? deps.records : true;
  const markerClient = 'registry' in deps ? deps.markers : deps.client;
  let isReady = false;
  const { stateDir } = options;
  const inheritedLeases = stateDir === undefined ? [] : await inheritLeases(stateDir);
  let overrideSource: RemoteInput | undefined;
  let onChange = (): void => {};
  const registry = 'registry' in deps ? deps.registry : new EtcdRegistry(deps.client);
  const isReplica = deps.replicate !== undefined;
  // Replicas have different histories, so flap damping would make a failover change the list.
  const findUsable = isReplica ? undefined : createUsableFinder(registry, layouts);
  const collector = gatherServices(options, log, () => onChange(), findUsable);
  const { state } = collector;
  const omitDenied = (services: ReadonlyMap<string, Service>): ReadonlyMap<string, Service> => {
    const { denials } = writer.status;
    return denials.size === 0 ? services : new Map([...services].filter(([, { name }]) => !denials.has(name)));
  };
  const permitted: ServiceSet = {
    services: () => omitDenied(state.services()),
    liveServices: () => omitDenied(state.liveServices()),
  };
  const unpublishedRoutes = new UnpublishedRoutes(layouts, log);
  const createReconciler = (target: WriteTarget): Reconciler => {
    const entries = new EntryIndex(state, onFault);
    return new Reconciler(
      {
        layouts,
        hostname: options.hostname,
        ttlSeconds,
        coalesceMs: options.coalesceMs ?? AGENT_DEFAULTS.coalesceMs,
        verifyMs: options.verifyMs ?? AGENT_DEFAULTS.verifyMs,
        callTimeoutMs,
        sweepUnleased: options.sweepUnleased ?? options.docker !== undefined,
        scansAll: options.scansAll,
        inheritedLeases: target.inheritedLeases,
        adoptsLeases: isReplica,
        isUserVerified: isReplica,
      },
      {
        registry: target.registry,
        log,
        desired(permittedLayouts) {
          unpublishedRoutes.update(state, permittedLayouts);
          return entries.update(permittedLayouts);
        },
        remoteInput: () => overrideSource,
        isComplete: () => isReady && state.isComplete,
        onChange: options.onChange,
        records: withRecords ? new ReportSource(options.hostname, permitted, log) : undefined,
        markers: target.markerClient && {
          client: target.markerClient,
          writer: options.markerWriter ?? options.hostname,
          isTransient: options.isTransient,
          isReplica,
          readDigest: target.readDigest,
        },
      },
    );
  };
  const writer = deps.replicate?.(createReconciler) ?? createReconciler({ registry, markerClient, inheritedLeases });
  let counts: Record<string, number> | undefined;
  let reads: Record<string, string[]> | undefined;
  // A replica's instances run on other nodes, so they do not go down with it.
  if (!isReplica)
    deps.reporter?.addSources({
      services: () => (counts ??= countByName(state.services().values())),
      reads: () => (reads ??= collectReads(state.services().values())),
    });
  deps.reporter?.addSources({
    problems: () => [
      ...(isReplica ? [] : findSharedNodeId(writer.status)),
      ...unpublishedRoutes.listProblems(writer.status.denials),
      ...collector.problems(),
    ],
  });
  const fixed = {
    meta: options.nodeMeta ?? {},
    isServer: options.isConsulServer || undefined,
    datacenter: options.datacenter,
  };
  const node = new LocalNode(options.hostname, fixed, () => findOwnAddress(options));
  node.setChecks(state.hostChecks);
  onChange = () => {
    counts = undefined;
    reads = undefined;
    node.setChecks(state.hostChecks);
    writer.trigger();
    deps.onDesiredChange?.();
  };
  // A previous run's keys must be adopted before they expire.
  const gatherMs = Math.min(options.gatherMs ?? AGENT_DEFAULTS.gatherMs, (ttlSeconds * 1_000) / 3);
  const gathering = new AbortController();
  const gatherTimeout = sleep(gatherMs, gathering.signal);
  void Promise.race([collector.ready, gatherTimeout]).then(() => {
    gathering.abort();
    writer.start();
    deps.reporter?.begin();
  });
  return {
    ready: collector.ready.then(() => {
      isReady = true;
      return writer.written();
    }),
    loaded: Promise.race([collector.sourcesReported, gatherTimeout]).then(async () => {
      await Promise.all([
        options.api?.registrations.waitUntilIdle(),
        options.api?.hostChecks.registrations.waitUntilIdle(),
      ]);
    }),
    services: () => state.services(),
    permittedServices: permitted.liveServices,
    node,
    reload: () => collector.reload(),
    definitionErrors: () => collector.definitionErrors(),
    get writes() {
      return writer.status;
    },
    heartbeat: (service, failure) => collector.heartbeats.recordHeartbeat(service, failure),
    setMaintenance: (service, on, reason) => state.setMaintenance(service, on, reason),
    setOverrides: (overrides) => state.setOverrides(overrides),
    setOverrideSource(source) {
      overrideSource = source;
    },
    flush: (timeoutMs, name) => flush(writer, timeoutMs, name),
    async close(policy = { kind: 'release' }, skipDrain) {
      gathering.abort();
      // Save first, so that a process killed during deregistration does not leave healthy state on disk.
      const saved = collector.saveState(policy.kind === 'keep' || policy.kind === 'restart');
      if (policy.kind === 'drain' && state.services().size > 0) {
        state.drain();
        await flush(writer, callTimeoutMs);
        await sleep(policy.ms, skipDrain);
      }
      // Delete the keys first, so that a slow source shutdown does not keep dead services registered.
      const [leases] = await Promise.all([
        writer.close(policy.kind === 'drain' ? 'release' : policy.kind),
        deps.reporter?.close(policy.kind === 'restart'),
      ]);
      await Promise.all([
        collector.close(),
        saved,
        stateDir === undefined ? undefined : handOverLeases(stateDir, leases),
      ]);
    },
  };
}

function findSharedNodeId({ contested: services = [] }: WriteStatus): ReportedProblem[] {
  const reason = 'another running agent registers the same instances under this node ID; give each a unique --hostname';
  return services.length === 0 ? [] : [{ subject: 'node ID', reason, services }];
}

function countByName(services: Iterable<Service>): Record<string, number> {
  return Object.fromEntries([...groupBy(services, ({ name }) => name)].map(([name, { length }]) => [name, length]));
}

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
): ServiceCollector {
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
  const monitor = new HealthMonitor((...report) => state.set(...report), log, memory);
  // The application has usually been restarted in the meantime, so the last result may describe the previous process.
  state.onResume = (isResumed) => monitor.recheck(isResumed);
  const heartbeats = new Heartbeats();
  const checks = { heartbeats, resolve: options.allowLinkLocalChecks ? resolveAnyAddress : createGuardedResolver() };
  const sources = createSources(options, checks, log);
  const names = new NameWarnings(log);
  const invalidRoutes = new InvalidRouteLogger(log);
  // Later stages detect unchanged services by object identity.
  const copies = new WeakMap<Service, Service>();
  const withNode = (service: Service): Service => {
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
          monitor.set(group, services.map(withNode), complete);
        };
        source.start({ set, setHostChecks: (found) => state.setHostChecks(found), ready: () => resolve() }, context);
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
        ...[monitor, ...sources].flatMap(({ problems = [] }) => problems),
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

const HOST_RULES: readonly AddressRule[] = [{ kind: 'host' }];

/** Returns the container options with defaults applied. */
export function resolveContainerOptions(options: AgentOptions): ContainerOptions {
  return {
    hostname: options.hostname,
    address: options.address ?? HOST_RULES,
    hostAddresses: () => hostNetwork.addresses(),
    allowLoopback: options.allowLoopback ?? false,
    allAddresses: options.allAddresses ?? false,
    taggedAddresses: options.taggedAddresses ?? {},
    explicit: options.explicit ?? false,
    suffix: options.suffix ?? 'auto',
    tags: options.tags ?? [],
    include: options.include ?? [],
    exclude: options.exclude ?? [],
  };
}

/**
 * Returns the address for services that run directly on the host, or undefined if the host has no externally reachable
 * address.
 */
export function findOwnAddress(options: Pick<AgentOptions, 'address' | 'allowLoopback'>): string | undefined {
  const allowLoopback = options.allowLoopback ?? false;
  const context = {
    // Evaluated lazily: this runs for every registered service, and most rules do not need the host addresses.
    get hosts() {
      return hostNetwork.addresses();
    },
    labels: {},
    allowLoopback,
  };
  return selectHostIp(options.address ?? HOST_RULES, context);
}

function createSources(options: AgentOptions, checks: CheckContext, log: Logger): Source[] {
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
        { ...resolveContainerOptions(options), engine, checks, resyncMs, crashGraceMs: crashHoldsMs },
        log,
      ),
    );
    if (options.swarm) sources.push(new SwarmSource({ ...resolveContainerOptions(options), engine, checks }, log));
  }
  return sources;
}
