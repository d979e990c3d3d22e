/**
 * `roster registrator`: registers this host's services until stopped, or runs a single pass with `--once` or
 * `--dry-run`.
 */

import { hostname } from 'node:os';
import { type Command, Option } from 'commander';
import {
  createMemberFallback,
  type FallbackFlags,
  resolveStoreSettings,
  type StoreFlags,
} from '../../client/flags/store-flags.ts';
import { NodeReporter } from '../../client/presence/node-reporter.ts';
import { shuffleEndpoints } from '../../client/transport/endpoint-set.ts';
import { RosterError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { createCliLogger } from '../../exec/cli/context.ts';
import { waitForAbort } from '../../lib/async/wait.ts';
import { createIntegerRangeParser, parsePercentageFlag, toRepeatableParser } from '../../lib/cli/values.ts';
import { EngineError } from '../../lib/docker/engine.ts';
import { type LocatedEngine, locateEngine } from '../../lib/docker/locate.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import type { Logger } from '../../lib/log/log.ts';
import { formatKubernetesWriter } from '../../model/fleet/kubernetes-record.ts';
import { parseTaggedRules } from '../address/tagged.ts';
import { type StopPolicy, startAgent } from '../agent/agent.ts';
import type { AgentOptions } from '../agent/agent-options.ts';
import { DrainMonitor } from '../agent/drain-monitor.ts';
import { createRegistrationLookup } from '../agent/find-registered.ts';
import { OverrideWatch, readOverrides } from '../agent/overrides.ts';
import { gatherServices } from '../agent/service-collector.ts';
import { SUFFIX_POLICIES, type SuffixPolicy } from '../definitions/labels/naming.ts';
import { buildEntries, createEncodeErrorLogger } from '../layouts/entries.ts';
import type { Layout } from '../layouts/layout.ts';
import type { AgentService } from '../service/service.ts';
import { type ContainerFilter, parseFilter } from '../sources/docker/filter.ts';
import { DIALECTS, type Dialect } from '../sources/files/dialect.ts';
import { withPermittedLayouts } from '../write/permissions/permitted-layouts.ts';
import { describeStoreError } from '../write/store-errors.ts';
import type { AgentCliContext } from './context.ts';
import { previewWrites } from './dry-run.ts';
import { type ApiFlags, addApiFlags, createApiSourcesFromFlags } from './flags/api-flags.ts';
import { addKubernetesFlags, findClusterName, type KubernetesFlags, openKubernetes } from './flags/kubernetes-flags.ts';
import { buildServiceOptions, type ServiceFlags } from './flags/service-flags.ts';
import { addVariableAttributes, parseHostOrDomain, parseListenFlag, parseStopPolicy } from './flags/values.ts';
import type { KubernetesCluster } from './kubernetes/cluster.ts';
import { CountingLogger, checkFilesDirectory, describeOmittedServices } from './once.ts';
import { HostShutdown } from './startup/host-shutdown.ts';
import { type OpenedRegistry, openRegistry } from './startup/open-registry.ts';
import { openServers } from './startup/open-servers.ts';
import { RESTART_SIGNAL, runUntilSignal, StopSignals } from './startup/stop-signals.ts';

export interface AgentFlags extends FallbackFlags, ServiceFlags, StoreFlags, ApiFlags, KubernetesFlags {
  docker: string | boolean;
  files?: string;
  filesFormat?: Dialect;
  allowEmptyFiles?: boolean;
  internal?: boolean;
  explicit?: boolean;
  include?: ContainerFilter[];
  exclude?: ContainerFilter[];
  portSuffix: SuffixPolicy;
  allAddresses?: boolean;
  publishEnv?: string[];
  taggedAddress?: ReturnType<typeof parseTaggedRules>[];
  deregister: 'always' | 'on-success';
  maxWithdrawn: number;
  swarm?: boolean;
  onStop: StopPolicy;
  resync: number;
  allowLinkLocalChecks?: boolean;
  overrides: boolean;
  listen?: { host: string; port: number };
  allowHost?: string[];
  cleanup?: boolean;
  once?: boolean;
  dryRun?: boolean;
}

export function createFilesFormatOption(): Option {
  return new Option(
    '--files-format <format>',
    'format of JSON files that are valid in both (default: consul in a directory named consul.d, otherwise native)',
  ).choices(DIALECTS);
}

export function addAgentFlags(command: Command): Command {
  return addKubernetesFlags(addApiFlags(command))
    .optionsGroup('Sources:')
    .option(
      '--docker <address>',
      'Docker daemon address (default: $DOCKER_HOST, or the first Docker or Podman socket found)',
    )
    .option('--no-docker', 'do not register containers')
    .option('--swarm', 'also register the published ports of Swarm services; requires a manager node')
    .option('--files <dir>', 'directory of service definitions (*.toml, *.yaml, *.yml, *.json, *.hcl)')
    .addOption(createFilesFormatOption())
    .option('--allow-empty-files', 'deregister the services of a file that defines nothing or is a dangling link')
    .option('--explicit', 'register only containers that set SERVICE_NAME')
    .option(
      '--include <filter>',
      'register only containers that match a filter such as name:web-*, image:acme/*, network:edge or ' +
        'label:public; repeatable',
      toRepeatableParser(parseFilter),
    )
    .option(
      '--exclude <filter>',
      'do not register matching containers; overrides --include',
      toRepeatableParser(parseFilter),
    )
    .optionsGroup('Services:')
    .option('--internal', "register the container's own address and port; shorthand for --address container")
    .option(
      '--publish-env <names>',
      'comma-separated SERVICE_* environment variables of containers to publish as attributes; repeatable',
      addVariableAttributes,
    )
    .option('--all-addresses', 'register all addresses of a port, not just the preferred address')
    .option(
      '--tagged-address <tag=rules>',
      'additional address for each container in the json and template layouts, such as lan=host; repeatable',
      toRepeatableParser(parseTaggedRules),
    )
    .addOption(
      new Option(
        '--port-suffix <when>',
        'when to append -<port> to service names; auto appends it only if a container has multiple ports',
      )
        .choices(SUFFIX_POLICIES)
        .default('auto'),
    )
    .option('--allow-link-local-checks', 'allow health checks against link-local and cloud metadata addresses')
    .optionsGroup('Deregistration:')
    .addOption(
      new Option(
        '--deregister <when>',
        'when to deregister a container that exits: always (immediately) or on-success (a crashed container stays ' +
          'registered until the TTL expires)',
      )
        .choices(['always', 'on-success'])
        .default('always'),
    )
    .option(
      '--max-withdrawn <percent>',
      "maximum percentage of a service's instances on this agent to deregister for failing checks; one can always be deregistered",
      parsePercentageFlag,
      100,
    )
    .addOption(
      new Option(
        '--on-stop <policy>',
        'what a stop does to the instances: keep (leave them registered, as a crash does), release (deregister them ' +
          'immediately) or drain:DURATION (drain them, then deregister)',
      )
        .argParser(parseStopPolicy)
        .default({ kind: 'keep' }, 'keep'),
    )
    .option('--cleanup', "at startup, search the whole store for this host's stale gliderlabs/registrator keys")
    .optionsGroup('Operation:')
    .option(
      '--listen <address>',
      'serve /health, /ready, /metrics and /services on this port or host:port',
      parseListenFlag,
    )
    .option(
      '--allow-host <name>',
      'additional allowed Host header for --listen and --api, or .DOMAIN for all subdomains; repeatable',
      toRepeatableParser(parseHostOrDomain),
    )
    .option('--no-overrides', 'ignore operator overrides in the store')
    .option(
      '--once',
      'register services once and exit (with code 1 if any registration fails); registrations expire after --ttl',
    )
    .option('--dry-run', 'print pending changes without applying them, then exit')
    .option('--resync <seconds>', 'interval between full resyncs with Docker', createIntegerRangeParser(1, 86_400), 45);
}

/** @throws UsageError if the flags are invalid */
export function buildAgentOptions(
  flags: AgentFlags,
  env: Environment,
  context: AgentCliContext,
  log?: Logger,
): AgentOptions {
  const cluster = findClusterName(flags);
  const options: AgentOptions = {
    ...buildServiceOptions(flags, flags.internal, log),
    ...(cluster && { hostname: cluster, markerWriter: formatKubernetesWriter(cluster) }),
    datacenter: flags.datacenter,
    nodeMeta: flags.nodeMeta ?? {},
    isConsulServer: flags.consulServer ?? false,
    allAddresses: flags.allAddresses ?? false,
    taggedAddresses: Object.fromEntries(flags.taggedAddress ?? []),
    explicit: flags.explicit ?? false,
    filesFormat: flags.filesFormat,
    allowEmptyFiles: flags.allowEmptyFiles,
    suffix: flags.portSuffix,
    include: flags.include ?? [],
    exclude: flags.exclude ?? [],
    variableAttributes: flags.publishEnv ?? [],
    deregister: flags.deregister,
    withdrawPercentMax: flags.maxWithdrawn,
    swarm: flags.swarm ?? false,
    scansAll: flags.cleanup,
    resyncMs: flags.resync * 1_000,
    allowLinkLocalChecks: flags.allowLinkLocalChecks ?? false,
  };
  if (flags.files !== undefined) options.files = flags.files;
  if (context.onChange !== undefined) options.onChange = context.onChange;
  if (flags.docker !== false && cluster === undefined) {
    const { docker, tls } = resolveEngine(flags, env);
    options.docker = docker;
    if (tls !== undefined) options.dockerTls = tls;
  }
  return options;
}

/** The replicas of a Kubernetes agent share a node ID, so each enrolls under its pod's name. */
export function identifyAgent({ kubernetes }: AgentFlags, options: AgentOptions): { program: 'agent'; node: string } {
  return { program: 'agent', node: kubernetes ? hostname() : options.hostname };
}

function resolveEngine({ docker }: AgentFlags, env: Environment): LocatedEngine {
  try {
    return locateEngine(env, typeof docker === 'string' ? docker : undefined);
  } catch (error) {
    throw error instanceof EngineError ? new UsageError(error.message) : error;
  }
}

export async function runAgent(flags: AgentFlags, env: Environment, context: AgentCliContext): Promise<number> {
  const log = new CountingLogger(createCliLogger(context, flags));
  const options = buildAgentOptions(flags, env, context, log);
  const directoryError = checkFilesDirectory(options.files);
  // A long-running agent waits for the directory to appear.
  if (directoryError !== undefined && (flags.once || flags.dryRun)) return reportFailure(directoryError, context);
  const settings = resolveStoreSettings(flags, env, log, identifyAgent(flags, options));
  const kubernetes = flags.kubernetes ? await openKubernetes(flags, options, env, log) : undefined;
  if (kubernetes) {
    options.sources = [kubernetes.source];
    // Each EndpointSlice update is already a batch.
    options.coalesceMs = 0;
  }
  const fallback = createMemberFallback(settings, flags, log, { isShortRun: flags.once || flags.dryRun });
  const store = await openRegistry({ ...settings, endpoints: shuffleEndpoints(settings.endpoints) }, fallback);
  try {
    if (kubernetes && !store.client) throw new UsageError('--kubernetes requires an etcd v3 store, not Redis');
    if (flags.dryRun) {
      const run = (signal: AbortSignal) => runDryRun(flags, options, store, log, context, signal);
      return await runUntilSignal(context.signals ?? process, run);
    }
    return await runUntilStopped(flags, options, { store, kubernetes }, log, context);
  } finally {
    kubernetes?.close();
    store.close();
  }
}

async function runDryRun(
  flags: AgentFlags,
  options: AgentOptions,
  { registry, client }: OpenedRegistry,
  log: Logger,
  context: AgentCliContext,
  signal: AbortSignal,
): Promise<number> {
  const { layouts = [], hostname, docker, scansAll } = options;
  const lookup = createRegistrationLookup(registry, layouts);
  // The comparison below reports an unreachable store.
  const isRegistered: typeof lookup = (...query) => lookup(...query).catch(() => false);
  const collector = gatherServices(options, log, () => {}, undefined, isRegistered);
  let services: readonly AgentService[];
  try {
    await Promise.race([collector.ready, waitForAbort(signal)]);
    signal.throwIfAborted();
    if (flags.overrides && client !== undefined)
      collector.state.setOverrides(await readOverrides(client, collector.state.services(), log));
    services = [...collector.state.services().values()];
  } finally {
    await collector.close();
  }
  const onFault = createEncodeErrorLogger(log);
  const compare = (permitted: readonly Layout[]): Promise<string[]> => {
    const settings = { layouts: permitted, hostname, sweepUnleased: docker !== undefined, scansAll };
    return previewWrites(buildEntries(services, permitted, onFault), settings, registry, log);
  };
  let lines: readonly string[];
  try {
    lines = await withPermittedLayouts(layouts, compare);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return reportFailure(describeStoreError(error), context);
  }
  const print = context.write ?? ((text: string) => void process.stdout.write(text));
  print(lines.length === 0 ? 'no changes\n' : `${lines.join('\n')}\n`);
  return 0;
}

function reportFailure(reason: string, context: AgentCliContext): number {
  (context.writeError ?? ((text) => process.stderr.write(text)))(`error: ${reason}\n`);
  return 1;
}

/** `signal` is undefined when a `--once` run has completed. */
function chooseStopPolicy(signal: NodeJS.Signals | undefined, { onStop, kubernetes }: AgentFlags): StopPolicy {
  if (signal === undefined) return { kind: 'keep' };
  if (signal === RESTART_SIGNAL) return { kind: 'restart' };
  return kubernetes ? { kind: 'keep' } : onStop;
}

async function runUntilStopped(
  flags: AgentFlags,
  options: AgentOptions,
  { store, kubernetes }: { store: OpenedRegistry; kubernetes: KubernetesCluster | undefined },
  log: CountingLogger,
  context: AgentCliContext,
): Promise<number> {
  const signals = context.signals ?? process;
  const stop = new StopSignals(signals, [RESTART_SIGNAL]);
  const api = createApiSourcesFromFlags(flags);
  const client = flags.overrides ? store.client : undefined;
  const { registry } = store;
  const records = store.client !== undefined;
  const markers = store.client;
  // The state file belongs to the host's long-running agent, which may share the directory.
  const stateDir = flags.once || kubernetes ? undefined : flags.stateDir;
  const identity = kubernetes ? 'kubernetes' : (stateDir ?? '');
  const { hostname: node, ttlSeconds } = options;
  const reporter = flags.once
    ? undefined
    : markers && new NodeReporter(markers, { node, role: 'agent', identity, ttlSeconds, log });
  let drains: DrainMonitor | undefined;
  const agent = await startAgent(
    { ...options, api, stateDir, isTransient: flags.once === true },
    {
      registry,
      records,
      markers,
      crashes: store.client,
      reporter,
      log,
      onDesiredChange: () => drains?.trigger(),
      replicate:
        kubernetes &&
        markers &&
        ((createReconciler) => kubernetes.join({ client: markers, createReconciler, reporter })),
    },
  );
  const overrides = client && new OverrideWatch(client, agent, log);
  const root = options.layouts?.find(({ kind }) => kind === 'json')?.root;
  if (client && overrides && root !== undefined && !flags.once) {
    drains = new DrainMonitor({ client, root, listDrainedInstances: () => overrides.listDrainedInstances(), log });
  }
  const deps = {
    agent,
    api,
    store: store.client,
    connect: store.connect,
    hasCredentials: store.hasCredentials,
    overrides,
    reporter,
    kubernetes,
    log,
  };
  const closeServers = await openServers(flags, options, deps).catch(async (error) => {
    await Promise.all([overrides?.close(), drains?.close()]);
    await agent.close({ kind: 'keep' });
    throw error;
  });
  // A replica's instances run on other hosts.
  const shutdown = kubernetes
    ? undefined
    : new HostShutdown(signals, { agent, store: store.client, log }, context.onDrained);
  const { docker, files } = options;
  log.info({ layouts: options.layouts?.map(({ root }) => root), docker, files }, 'agent started');
  void agent.ready.then(context.onReady);
  const onHangup = (): void => {
    void agent.reload();
    log.info(
      {},
      'SIGHUP: reloading service files; to change other settings, stop the agent with SIGUSR2 and start it again',
    );
  };
  // Service managers send SIGHUP to request a reload. In a terminal, it means that the terminal was closed.
  if (!process.stderr.isTTY) signals.on('SIGHUP', onHangup);
  const stopSignal = flags.once
    ? await Promise.race([stop.firstSignal, agent.ready.then(() => undefined)])
    : await stop.firstSignal;
  const policy: StopPolicy = (await shutdown?.close()) ? { kind: 'release' } : chooseStopPolicy(stopSignal, flags);
  const services = [...agent.services().values()];
  const omitted = describeOmittedServices(services, options.layouts ?? []);
  // Address rules that match no containers are probably misspelled.
  const hasUnmatchedRules = log.portsWithoutAddress > 0 && !services.some(({ origin }) => origin.startsWith('docker:'));
  log.info({ signal: stopSignal, policy }, 'stopping');
  await Promise.all([overrides?.close(), drains?.close()]);
  await agent.close(policy, stop.secondSignal);
  await closeServers();
  signals.off('SIGHUP', onHangup);
  stop.dispose();
  if (policy.kind === 'restart') context.onHandedOver?.();
  if (!flags.once || stopSignal !== undefined || (log.errors === 0 && omitted.length === 0 && !hasUnmatchedRules))
    return 0;
  log.error(
    { errors: log.errors, ...(omitted.length === 0 ? {} : { services: omitted }) },
    'some services were not registered; see the preceding log entries for details',
  );
  return 1;
}
