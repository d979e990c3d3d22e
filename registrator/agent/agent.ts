/**
 * A registration agent: starts the sources and health checks, and registers their services in the store. Independent of
 * flags, processes and signals.
 */

import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { MarkerClient } from '../../client/registration/marker-writer.ts';
import type { CheckContext } from '../../health-checks/definition.ts';
import { anyAddress, guardedResolver } from '../../health-checks/forbidden.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { engineAddress } from '../../lib/host/docker/engine.ts';
import { type Logger, silentLogger } from '../../lib/host/log.ts';
import type { Pem } from '../../lib/host/pem.ts';
import { sleep } from '../../lib/host/wait.ts';
import type { ReportedProblem } from '../../model/fleet/node-record.ts';
import { groupBy } from '../../model/grouping.ts';
import type { Override } from '../../model/services/override.ts';
import { hostNetwork } from '../address/host-network.ts';
import { type AddressRule, hostIp } from '../address/rules.ts';
import type { TaggedRules } from '../address/tagged.ts';
import { LocalNode } from '../catalog/local-node.ts';
import type { SuffixPolicy } from '../definitions/labels/naming.ts';
import type { SourceContext } from '../definitions/source-context.ts';
import { type FindUsable, FlapDamper } from '../health/flap-damper.ts';
import { HealthMonitor } from '../health/monitor.ts';
import { WithdrawalGuard } from '../health/withdrawal-guard.ts';
import { entriesOf, faultReporter } from '../layouts/entries.ts';
import type { Layout } from '../layouts/layout.ts';
import { parseLayout } from '../layouts/layouts.ts';
import { safeText } from '../service/safe-text.ts';
import type { Service, ServiceChange } from '../service/service.ts';
import type { Sink } from '../service/sink.ts';
import { type ApiSources, apiSources } from '../sources/api/sources.ts';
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
import { Reports } from './reports.ts';
import { AgentMemory } from './state/agent-memory.ts';
import { handOverLeases, inheritLeases } from './state/lease-handover.ts';
import { keepAddress } from './state/saved-address.ts';
import { StateFile } from './state/state-file.ts';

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
 * What happens to the keys when the agent stops. `release` removes them, `keep` leaves them until their TTL is over,
 * and `drain` shows the services as draining for `ms` milliseconds before it removes them. `restart` is like `keep`,
 * but readers may still hold the services if the next agent starts too late.
 */
export type StopPolicy =
  | { readonly kind: 'release' }
  | { readonly kind: 'keep' }
  | { readonly kind: 'restart' }
  | { readonly kind: 'drain'; readonly ms: number };

export interface AgentOptions {
  /** First part of every default id. Hosts that share a store need different names. */
  hostname: string;
  nodeMeta?: Readonly<Record<string, string>>;
  /** List the node under the service `consul`. */
  isConsulServer?: boolean;
  /** The layouts in which services are written; default: `address`. */
  layouts?: readonly Layout[];
  /** Seconds after which the services of a dead agent expire. */
  ttlSeconds?: number;
  /** Rules for the registered address; default: the host's address. */
  address?: readonly AddressRule[];
  allowLoopback?: boolean;
  allAddresses?: boolean;
  /** Rules for further addresses of containers, by tag. */
  taggedAddresses?: TaggedRules;
  /** Register only ports whose name is set explicitly. */
  explicit?: boolean;
  suffix?: SuffixPolicy;
  include?: readonly ContainerFilter[];
  exclude?: readonly ContainerFilter[];
  /**
   * When the services of an ended container are removed. `always`: at once; `on-success`: if it crashed, after one TTL.
   */
  deregister?: 'always' | 'on-success';
  /**
   * The percentage of this agent's instances of a service that failing checks can withdraw at once. One instance can
   * always be withdrawn; default: all.
   */
  withdrawPercentMax?: number;
  /** Tags added to every service. */
  tags?: readonly string[];
  /**
   * Address of the Docker engine to follow, in the form of DOCKER_HOST. {@link startAgent} rejects with an EngineError
   * if it is invalid.
   */
  docker?: string;
  /** Also register the Swarm services that the engine manages. */
  swarm?: boolean;
  /** Certificates for an engine that is reached over TLS. */
  dockerTls?: Pem;
  /** Directory of service definition files to follow. */
  files?: string;
  /** The format of JSON files that are valid both as native and as Consul definitions. */
  filesFormat?: Dialect | undefined;
  /** What the API registers with. */
  api?: ApiSources | undefined;
  /** Directory in which check state, maintenance and leases are saved for the next agent process. */
  stateDir?: string | undefined;
  /** Allow health checks of link-local and cloud metadata addresses. */
  allowLinkLocalChecks?: boolean;
  /** Additional sources, which are closed with the agent. */
  sources?: readonly Source[];
  /**
   * Remove keys without a lease that gliderlabs/registrator wrote for this host name; default: true if `docker` is set.
   */
  sweepUnleased?: boolean;
  /** Look for those keys in the whole store, however large it is. */
  scansAll?: boolean | undefined;
  /** Identifies the hold markers of this agent across restarts; default: `hostname`. */
  markerWriter?: string;
  /** The services are meant to expire, so they get no hold markers. */
  isTransient?: boolean;
  /** Called when a service went up, moved or went down, after the store has acknowledged the change. */
  onChange?: (change: ServiceChange) => void;
  /**
   * Limit on the milliseconds for which the first write waits for the sources and the first results of the checks, so
   * that clients see all services of a returning host at once; at most a third of the TTL.
   */
  gatherMs?: number;
  coalesceMs?: number;
  verifyMs?: number;
  resyncMs?: number;
  callTimeoutMs?: number;
}

export interface RunningAgent extends Pick<Gathered, 'reload' | 'definitionErrors'> {
  /**
   * Resolves when every source has reported and the store holds their services, except for `writes.denials`. Stays
   * pending while a source or the store is unavailable.
   */
  readonly ready: Promise<void>;
  /**
   * Resolves when the saved registrations have been restored, and the other sources have reported or have had
   * `gatherMs` to do so. Does not depend on the store.
   */
  readonly loaded: Promise<void>;
  /** Returns the services that should be registered now, by `<name>/<id>`. */
  services(): ReadonlyMap<string, Service>;
  /** Like {@link services}, without those that the store denies. */
  permittedServices(): ReadonlyMap<string, Service>;
  readonly node: LocalNode;
  readonly writes: WriteStatus;
  /** Records a heartbeat for checks with a `ttl`; `failure` is the reason if the service is not healthy. */
  heartbeat(service: string, failure?: string): void;
  /** Starts or ends the maintenance of the service `<name>/<id>`. Returns false if it does not exist. */
  maintain(service: string, on: boolean, reason?: string): boolean;
  /** Applies the decisions of operators, by `<name>/<id>`. They replace the earlier ones. */
  override(overrides: ReadonlyMap<string, Override>): void;
  /** From now on, an instance is registered only after `source` has read its override. */
  followOverrides(source: RemoteInput): void;
  /**
   * Resolves with true when the store holds the current services. Resolves with false after `timeoutMs`, or if the store
   * denies the service with this name (default: any).
   */
  flush(timeoutMs: number, name?: string): Promise<boolean>;
  /**
   * Stops the agent and removes its services, unless the policy says otherwise. Aborting `hurry` ends a drain early.
   */
  close(policy?: StopPolicy, hurry?: AbortSignal): Promise<void>;
}

/**
 * The client of an etcd v3 store, or another registry. The caller closes it after the agent. With `records`, the registry
 * also gets the reasons of failures (`model/`), as a store always does. Hold markers are written through `markers`.
 */
export type AgentStore =
  | { readonly client: StoreClient & MarkerClient }
  | { readonly registry: Registry; readonly records?: boolean; readonly markers?: MarkerClient | undefined };

export interface AgentParts {
  readonly log?: Logger;
  readonly reporter?: NodeReporter | undefined;
  /** Called after each change of the services that should be registered. */
  readonly onDesiredChange?: () => void;
  /** Makes the agent one of several replicas. Returns a writer that runs a reconciler whenever this replica leads. */
  readonly replicate?: ((createReconciler: (target: WriteTarget) => Reconciler) => Writer) | undefined;
}

/**
 * Starts an agent. Resolves as soon as it runs. It retries for as long as the store or the engine is unavailable.
 * The agent starts and closes `reporter`.
 */
export async function startAgent(options: AgentOptions, parts: AgentStore & AgentParts): Promise<RunningAgent> {
  const log = parts.log ?? silentLogger;
  const layouts = options.layouts ?? AGENT_DEFAULTS.layouts.map(parseLayout);
  const callTimeoutMs = options.callTimeoutMs ?? AGENT_DEFAULTS.callTimeoutMs;
  const ttlSeconds = options.ttlSeconds ?? AGENT_DEFAULTS.ttlSeconds;
  const onFault = faultReporter(log);
  const withRecords = 'registry' in parts ? parts.records : true;
  const markerClient = 'registry' in parts ? parts.markers : parts.client;
  let known = false;
  const { stateDir } = options;
  const inheritedLeases = stateDir === undefined ? [] : await inheritLeases(stateDir);
  let overrideSource: RemoteInput | undefined;
  let onChange = (): void => {};
  const registry = 'registry' in parts ? parts.registry : new EtcdRegistry(parts.client);
  const isReplica = parts.replicate !== undefined;
  // Replicas have different histories, so flap damping would make a failover change the list.
  const findUsable = isReplica ? undefined : createUsableFinder(registry, layouts);
  const gathered = gatherServices(options, log, () => onChange(), findUsable);
  const { state } = gathered;
  const permittedServices = (): ReadonlyMap<string, Service> => {
    const { denials } = writer.status;
    return denials.size === 0
      ? state.services()
      : new Map([...state.services()].filter(([, { name }]) => !denials.has(name)));
  };
  const createReconciler = (target: WriteTarget): Reconciler =>
    new Reconciler(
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
        desired: (permitted) => entriesOf(state.services().values(), permitted, onFault),
        remoteInput: () => overrideSource,
        complete: () => known && state.complete,
        onChange: options.onChange,
        records: withRecords ? new Reports(options.hostname, () => permittedServices().values(), log) : undefined,
        markers: target.markerClient && {
          client: target.markerClient,
          writer: options.markerWriter ?? options.hostname,
          isTransient: options.isTransient,
          isReplica,
          readDigest: target.readDigest,
        },
      },
    );
  const writer = parts.replicate?.(createReconciler) ?? createReconciler({ registry, markerClient, inheritedLeases });
  let counts: Record<string, number> | undefined;
  // The instances of a replica are on other nodes, and are not lost with it.
  if (!isReplica) parts.reporter?.addSources({ services: () => (counts ??= countByName(state.services().values())) });
  parts.reporter?.addSources({
    problems: () => [...(isReplica ? [] : findSharedNodeId(writer.status)), ...gathered.problems()],
  });
  const fixed = { meta: options.nodeMeta ?? {}, isServer: options.isConsulServer || undefined };
  const node = new LocalNode(options.hostname, fixed, () => ownAddress(options));
  node.setChecks(state.hostChecks);
  onChange = () => {
    counts = undefined;
    node.setChecks(state.hostChecks);
    writer.trigger();
    parts.onDesiredChange?.();
  };
  // The keys of a previous run must be taken over before they expire.
  const gatherMs = Math.min(options.gatherMs ?? AGENT_DEFAULTS.gatherMs, (ttlSeconds * 1_000) / 3);
  const gathering = new AbortController();
  const gatherTimeout = sleep(gatherMs, gathering.signal);
  void Promise.race([gathered.ready, gatherTimeout]).then(() => {
    gathering.abort();
    writer.start();
    parts.reporter?.begin();
  });
  return {
    ready: gathered.ready.then(() => {
      known = true;
      return writer.written();
    }),
    loaded: Promise.race([gathered.reported, gatherTimeout]).then(async () => {
      await Promise.all([options.api?.registrations.idle(), options.api?.hostChecks.registrations.idle()]);
    }),
    services: () => state.services(),
    permittedServices,
    node,
    reload: () => gathered.reload(),
    definitionErrors: () => gathered.definitionErrors(),
    get writes() {
      return writer.status;
    },
    heartbeat: (service, failure) => gathered.heartbeats.beat(service, failure),
    maintain: (service, on, reason) => state.maintain(service, on, reason),
    override: (overrides) => state.override(overrides),
    followOverrides(source) {
      overrideSource = source;
    },
    flush: (timeoutMs, name) => flush(writer, timeoutMs, name),
    async close(policy = { kind: 'release' }, hurry) {
      gathering.abort();
      // Saved first, so that a process that is killed while it deregisters leaves no healthy state behind.
      const saved = gathered.saveState(policy.kind === 'keep' || policy.kind === 'restart');
      if (policy.kind === 'drain' && state.services().size > 0) {
        state.drain();
        await flush(writer, callTimeoutMs);
        await sleep(policy.ms, hurry);
      }
      // Remove the keys first, because a source that closes slowly must not keep dead services registered.
      const [leases] = await Promise.all([
        writer.close(policy.kind === 'drain' ? 'release' : policy.kind),
        parts.reporter?.close(policy.kind === 'restart'),
      ]);
      await Promise.all([
        gathered.close(),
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
export interface Gathered {
  readonly state: DesiredState;
  readonly heartbeats: Heartbeats;
  /** Resolves when every source has reported. */
  readonly reported: Promise<unknown>;
  /** Resolves when every source has reported and every check has had enough probes to pass. */
  readonly ready: Promise<void>;
  /** Reads all definition files again. */
  reload(): Promise<void>;
  /** Why some definitions are not registered. */
  definitionErrors(): string[];
  problems(): ReportedProblem[];
  /** Writes the state file for the last time, if there is a state directory. */
  saveState(staysRegistered: boolean): Promise<void>;
  close(): Promise<void>;
}

/**
 * Starts all sources and checks, without a store. `onChange` is called when the services may have changed.
 * Flapping instances are delayed only with `findUsable`.
 */
export function gatherServices(
  options: AgentOptions,
  log: Logger,
  onChange: () => void,
  findUsable?: FindUsable,
): Gathered {
  const { withdrawPercentMax: percent = 100, stateDir, ttlSeconds = AGENT_DEFAULTS.ttlSeconds } = options;
  const guard = percent < 100 ? new WithdrawalGuard(percent, log, () => memory?.noteChange()) : undefined;
  const damper = findUsable && new FlapDamper(findUsable, onChange, log);
  const onStateChange = (): void => {
    memory?.noteChange();
    onChange();
  };
  const state = new DesiredState(log, onStateChange, guard, damper);
  const stateFile = stateDir === undefined ? undefined : new StateFile(stateDir, log);
  const memory: AgentMemory | undefined = stateFile && new AgentMemory(stateFile, ttlSeconds * 1_000, { state, guard });
  const saveAddress =
    stateDir === undefined ? undefined : keepAddress(stateDir, options.address ?? HOST_RULES, hostNetwork);
  const monitor = new HealthMonitor((...report) => state.set(...report), log, memory);
  // The application has usually been restarted meanwhile, so the last result may be about its predecessor.
  state.onResume = (isResumed) => monitor.recheck(isResumed);
  const heartbeats = new Heartbeats();
  const checks = { heartbeats, resolve: options.allowLinkLocalChecks ? anyAddress : guardedResolver() };
  const sources = makeSources(options, checks, log);
  const names = new NameWarnings(log);
  // Later steps recognize an unchanged service by its identity.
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
    ownAddress: () => ownAddress(options),
  };
  const reports = sources.map(
    (source) =>
      new Promise<void>((resolve) => {
        const set: Sink['set'] = (group, services, complete) => {
          names.check(services);
          monitor.set(group, services.map(withNode), complete);
        };
        source.start({ set, checkHost: (found) => state.checkHost(found), ready: () => resolve() }, context);
      }),
  );
  // Removes what an earlier process with a directory of files has saved.
  if (options.files === undefined) void options.api?.files.apply(new Map());
  const reported = Promise.all(reports);
  let ip = ownAddress(options);
  const unwatch = hostNetwork.watch(() => {
    const previous = ip;
    ip = ownAddress(options);
    if (ip !== previous) log.warn({ previous, ip }, "the host's address has changed");
    saveAddress?.();
    for (const source of sources) source.readdress?.();
  });
  // Any of the services may have been in maintenance.
  const findLostState = (): ReportedProblem[] =>
    (stateFile?.problems ?? []).map((each) => ({
      ...each,
      services: Object.keys(countByName(state.services().values())),
    }));
  return {
    state,
    heartbeats,
    reported,
    // Until its checks have a result, a running service looks unwanted, and its key of a previous run would be removed.
    ready: reported.then(() => {
      memory?.dropUnclaimed();
      return monitor.decided();
    }),
    async reload() {
      for (const source of sources) await source.reload?.();
    },
    definitionErrors: () => sources.flatMap(({ errors = [] }) => errors),
    problems: () =>
      [
        ...findDepartedAddresses(state),
        ...findLostState(),
        ...[monitor, ...sources].flatMap(({ problems = [] }) => problems),
      ].map(({ subject, reason, services }) => ({ subject: safeText(subject), reason: safeText(reason), services })),
    saveState: async (staysRegistered) => memory?.close(staysRegistered),
    async close() {
      unwatch();
      damper?.close();
      monitor.close();
      await Promise.all(sources.map((source) => source.close()));
    },
  };
}

function findDepartedAddresses(state: DesiredState): ReportedProblem[] {
  return hostNetwork.departed.flatMap((gone) => {
    const services = [...state.services().values()].filter(({ ip }) => ip === gone).map(({ name }) => name);
    const reason = 'the host no longer has this address, and has no other reachable address';
    return services.length === 0 ? [] : { subject: `address ${gone}`, reason, services };
  });
}

const HOST_RULES: readonly AddressRule[] = [{ kind: 'host' }];

/** Returns the options for containers, with all defaults filled in. */
export function containerOptions(options: AgentOptions): ContainerOptions {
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
 * Returns the address of a service that runs directly on the host; undefined if the host has no address that others can
 * reach.
 */
export function ownAddress(options: Pick<AgentOptions, 'address' | 'allowLoopback'>): string | undefined {
  const allowLoopback = options.allowLoopback ?? false;
  const context = {
    // Most rules do not need them, and each registered service asks.
    get hosts() {
      return hostNetwork.addresses();
    },
    labels: {},
    allowLoopback,
  };
  return hostIp(options.address ?? HOST_RULES, context);
}

function makeSources(options: AgentOptions, checks: CheckContext, log: Logger): Source[] {
  const { hostname, files, docker, tags = [], ttlSeconds = AGENT_DEFAULTS.ttlSeconds } = options;
  const sources: Source[] = [...(options.sources ?? [])];
  const { registrations, hostChecks, files: consul } = options.api ?? apiSources(undefined, false);
  if ((options.api ?? files) !== undefined) sources.push(registrations, hostChecks);
  if (files !== undefined) {
    const ip = (): string | undefined => ownAddress(options);
    sources.push(
      new FileSource(
        { folder: files, dialect: options.filesFormat, stateDir: options.stateDir, hostname, ip, tags, checks, consul },
        log,
      ),
    );
  }
  if (docker !== undefined) {
    const resyncMs = options.resyncMs ?? AGENT_DEFAULTS.resyncMs;
    const crashHoldsMs = options.deregister === 'on-success' ? ttlSeconds * 1_000 : 0;
    const engine = engineAddress(docker, options.dockerTls);
    sources.push(new DockerSource({ ...containerOptions(options), engine, checks, resyncMs, crashHoldsMs }, log));
    if (options.swarm) sources.push(new SwarmSource({ ...containerOptions(options), engine, checks }, log));
  }
  return sources;
}
