/**
 * The registration agent. Starts the sources and health checks, and registers their services in the store. Does not
 * depend on flags, processes or signals.
 */

import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import { sleep } from '../../lib/async/wait.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import type { Override } from '../../model/services/override.ts';
import { LocalNode } from '../catalog/local-node.ts';
import { createEncodeErrorLogger } from '../layouts/entries.ts';
import { EntryIndex } from '../layouts/entry-index.ts';
import { parseLayout } from '../layouts/layouts.ts';
import type { AgentService, ServiceSet } from '../service/service.ts';
import { type CrashClient, CrashWriter } from '../write/crash-writer.ts';
import { Reconciler, type RemoteInput } from '../write/reconcile.ts';
import { EtcdRegistry, type StoreClient } from '../write/registries/etcd-registry.ts';
import type { Registry } from '../write/registries/registry.ts';
import { flush, type Writer, type WriteStatus, type WriteTarget } from '../write/writer.ts';
import { AGENT_DEFAULTS, type AgentOptions, findOwnAddress } from './agent-options.ts';
import { createRegistrationLookup, retryLookup } from './find-registered.ts';
import { createUsableFinder } from './find-usable.ts';
import { collectReads, ReportSource } from './reports.ts';
import { countByName, gatherServices, type ServiceCollector } from './service-collector.ts';
import { handOverLeases, inheritLeases, NO_HANDOVER } from './state/lease-handover.ts';
import { UnsavedRegistrations } from './state/unsaved-registrations.ts';
import { UnpublishedRoutes } from './unpublished-routes.ts';

/**
 * Determines what happens to the keys when the agent stops. `release` deletes them, `keep` leaves them as a crash
 * does, and `drain` marks the services as draining for `ms` milliseconds before deleting them. `restart` is like `keep`,
 * but always leaves the node's record for the next agent.
 */
export type StopPolicy =
  | { readonly kind: 'release' }
  | { readonly kind: 'keep' }
  | { readonly kind: 'restart' }
  | { readonly kind: 'drain'; readonly ms: number };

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
  services(): ReadonlyMap<string, AgentService>;
  /** Like {@link services}, but unordered, updated in place, and without services that the agent may not write. */
  permittedServices(): ReadonlyMap<string, AgentService>;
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
  /** Marks all services as draining, for as long as the agent runs. */
  drain(): void;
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
  /** The store in which crashes are recorded. */
  readonly crashes?: CrashClient | undefined;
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
  const { leases: inheritedLeases, hasUnsavedRegistrations } =
    stateDir === undefined ? NO_HANDOVER : await inheritLeases(stateDir);
  let overrideSource: RemoteInput | undefined;
  let onChange = (): void => {};
  const registry = 'registry' in deps ? deps.registry : new EtcdRegistry(deps.client);
  const isReplica = deps.replicate !== undefined;
  // Replicas have different histories, so flap damping would make a failover change the list.
  const findUsable = isReplica ? undefined : createUsableFinder(registry, layouts);
  const sources = [...(options.sources ?? [])];
  const root = layouts.find(({ kind }) => kind === 'json')?.root;
  if (hasUnsavedRegistrations && options.api !== undefined && root !== undefined)
    sources.push(
      new UnsavedRegistrations({ registrations: options.api.registrations, registry, leases: inheritedLeases, root }),
    );
  const isRegistered = retryLookup(createRegistrationLookup(registry, layouts), ({ message: reason }) =>
    log.warn({ reason }, 'cannot read the service names of Compose projects from the store; retrying'),
  );
  const crashes =
    deps.crashes &&
    new CrashWriter(
      deps.crashes,
      { hostname: options.hostname, root: root ?? layouts.find(({ kind }) => kind)?.root, callTimeoutMs },
      log,
    );
  const note = crashes?.note.bind(crashes);
  const collector = gatherServices({ ...options, sources }, log, () => onChange(), findUsable, isRegistered, note);
  const { state } = collector;
  const omitDenied = (services: ReadonlyMap<string, AgentService>): ReadonlyMap<string, AgentService> => {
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
    drain: () => state.drain(),
    async close(policy = { kind: 'release' }, skipDrain) {
      gathering.abort();
      const isKept = policy.kind === 'keep' || policy.kind === 'restart';
      // Instances that serve without an agent are a problem, which the node's record makes visible.
      const isAbandoning = isKept && !isReplica && [...state.services().values()].some(isUsable);
      // Save first, so that a process killed during deregistration does not leave healthy state on disk.
      const saved = collector.saveState(isKept);
      if (policy.kind === 'drain' && state.services().size > 0) {
        state.drain();
        await flush(writer, callTimeoutMs);
        await sleep(policy.ms, skipDrain);
      }
      // Delete the keys first, so that a slow source shutdown does not keep dead services registered.
      const [leases] = await Promise.all([
        writer.close(isKept ? 'keep' : 'release'),
        deps.reporter?.close(policy.kind === 'restart' || isAbandoning),
        crashes?.close(),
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
