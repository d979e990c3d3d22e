/** `roster registrator explain NAME`: inspects a container or Kubernetes Service once and applies the agent's flags to it. */

import type { Client } from '../../client/etcd/client.ts';
import { withEtcdctlVariables } from '../../client/flags/connection.ts';
import { selectJoinFile } from '../../client/flags/join-file.ts';
import { createMemberFallback, openStore, resolveStoreSettings } from '../../client/flags/store-flags.ts';
import { RosterError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { CliContext } from '../../exec/cli/context.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { createGuardedResolver } from '../../health-checks/resolver.ts';
import { DockerEngine, EngineError, parseEngineAddress } from '../../lib/docker/engine.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { hostAddresses } from '../address/host.ts';
import { type AgentOptions, resolveContainerOptions } from '../agent/agent-options.ts';
import { createRegistrationLookup } from '../agent/find-registered.ts';
import { loadNames } from '../agent/state/saved-names.ts';
import { explainContainer } from '../explain/container.ts';
import { fetchLiveStates, type LiveStates } from '../explain/live-states.ts';
import { fullName } from '../service/service.ts';
import { isInContainerNetwork } from '../sources/docker/agent-container.ts';
import { evaluateInProject, nameRunningProjects, type RunningContainers } from '../sources/docker/compose.ts';
import { findNetworkPeer } from '../sources/docker/ports.ts';
import { ProjectNames } from '../sources/docker/project-names.ts';
import { createScriptProbe } from '../sources/docker/script.ts';
import { deriveContainerState, evaluateContainer, getContainerName } from '../sources/docker/services.ts';
import { EtcdRegistry } from '../write/registries/etcd-registry.ts';
import { describeStoreError } from '../write/store-errors.ts';
import { openKubernetes } from './flags/kubernetes-flags.ts';
import { type AgentFlags, buildAgentOptions, identifyAgent } from './run-agent.ts';
import { runUntilSignal } from './startup/stop-signals.ts';

/** Resolves to 0 if the agent would register the container or Service, and to 1 otherwise. */
export function runExplain(id: string, flags: AgentFlags, env: Environment, context: CliContext): Promise<number> {
  const explain = flags.kubernetes ? explainKubernetes : explainDocker;
  return runUntilSignal(context.signals ?? process, (signal) => explain(id, flags, env, context, signal));
}

async function explainKubernetes(
  service: string,
  flags: AgentFlags,
  env: Environment,
  context: CliContext,
  signal: AbortSignal,
): Promise<number> {
  const options = buildAgentOptions(flags, env, context);
  const cluster = await openKubernetes(flags, options, env, silentLogger);
  const client = openConfiguredStore(flags, options, env);
  try {
    const live = flags.listen && (await fetchLiveStates(flags.listen));
    const store = client && { client, layouts: options.layouts ?? [] };
    const { text, isRegistered } = await cluster.explain(service, { live, store }, signal);
    print(text, context);
    return isRegistered ? 0 : 1;
  } catch (error) {
    throw error instanceof RosterError ? new UsageError(`cannot read the store: ${describeStoreError(error)}`) : error;
  } finally {
    client?.close();
    cluster.close();
  }
}

function openConfiguredStore(flags: AgentFlags, options: AgentOptions, env: Environment): Client | undefined {
  const hasStore = withEtcdctlVariables(flags, env).endpoints !== undefined || selectJoinFile(flags, env) !== undefined;
  const settings = hasStore ? resolveStoreSettings(flags, env, silentLogger, identifyAgent(flags, options)) : undefined;
  const fallback = settings && createMemberFallback(settings, flags, silentLogger, { isShortRun: true });
  return settings && openStore(settings, 'registrator', fallback);
}

/** Returns the names that the running agent has given to Compose projects, as far as the flags lead to them. */
async function readProjectNames(
  running: RunningContainers,
  live: LiveStates | undefined,
  { flags, options, env }: { flags: AgentFlags; options: AgentOptions; env: Environment },
  signal: AbortSignal,
): Promise<ProjectNames> {
  const { entries, isUpgrade } = loadNames(flags.stateDir);
  const names = new ProjectNames(entries);
  let client: Client | undefined;
  let canReadStore = true;
  await nameRunningProjects(running, names, async (services) => {
    if (isUpgrade) return true;
    if (live !== undefined) return services.some((service) => live.has(fullName(service)));
    try {
      client ??= canReadStore ? openConfiguredStore(flags, options, env) : undefined;
      if (client === undefined || !canReadStore) return false;
      return await createRegistrationLookup(new EtcdRegistry(client), options.layouts ?? [])(services, signal);
    } catch {
      // Explaining a container does not require a store.
      canReadStore = false;
      return false;
    }
  }).finally(() => client?.close());
  return names;
}

function print(text: string, { write }: CliContext): void {
  if (write === undefined) process.stdout.write(text);
  else write(text);
}

async function explainDocker(
  id: string,
  flags: AgentFlags,
  env: Environment,
  context: CliContext,
  signal: AbortSignal,
): Promise<number> {
  const options = buildAgentOptions(flags, env, context);
  if (options.docker === undefined) throw new UsageError('explain requires Docker; remove --no-docker');
  const engine = new DockerEngine(parseEngineAddress(options.docker, options.dockerTls));
  try {
    await engine.ping(signal);
    const container = await engine.inspect(id, signal);
    if (container === undefined)
      throw new UsageError(`container "${id}" not found on the Docker daemon at ${options.docker}`);
    const peerId = findNetworkPeer(container);
    const peer = peerId === undefined ? undefined : await engine.inspect(peerId, signal);
    const state = deriveContainerState(container);
    const checks = { heartbeats: new Heartbeats(), resolve: createGuardedResolver() };
    const summaries = await engine.list(signal);
    const isAgentIsolated = isInContainerNetwork(hostAddresses(), summaries);
    const shared = { state: state ?? 'up', checks, script: createScriptProbe(engine, container.Id), isAgentIsolated };
    const createEvaluator: RunningContainers['createEvaluator'] = (container, peer) => (defaultName) =>
      evaluateContainer({ ...shared, container, peer, defaultName }, resolveContainerOptions(options));
    const live = flags.listen === undefined ? undefined : await fetchLiveStates(flags.listen);
    const running = { summaries, inspect: (which: string) => engine.inspect(which, signal), createEvaluator };
    const names = await readProjectNames(running, live, { flags, options, env }, signal);
    const { report: description, project } = evaluateInProject(container, createEvaluator(container, peer), names);
    const explained = {
      name: getContainerName(container),
      node: options.hostname,
      state,
      account: description,
      live,
      labels: container.Config.Labels ?? {},
      project: project && { ...project, owner: names.findOwner(project.claim.image) },
    };
    print(explainContainer(explained, options.layouts ?? []), context);
    return state !== undefined && description.ports.some(({ services }) => services.length > 0) ? 0 : 1;
  } catch (error) {
    throw error instanceof EngineError
      ? new UsageError(`cannot query the Docker daemon at ${options.docker}: ${error.message}`)
      : error;
  } finally {
    engine.close();
  }
}
