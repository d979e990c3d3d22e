/** `roster registrator explain NAME`: inspects a container or Kubernetes Service once and applies the agent's flags to it. */

import { openStore, storeSettings } from '../../client/flags/store-flags.ts';
import { RosterError } from '../../core/errors.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { guardedResolver } from '../../health-checks/forbidden.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import type { CliContext } from '../../lib/cli/context.ts';
import { withEtcdctlVariables } from '../../lib/flags/connection.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { DockerEngine, EngineError, engineAddress } from '../../lib/host/docker/engine.ts';
import { silentLogger } from '../../lib/host/log.ts';
import { hostAddresses } from '../address/host.ts';
import { containerOptions } from '../agent/agent.ts';
import { explainContainer } from '../explain/container.ts';
import { liveStates } from '../explain/live-states.ts';
import { isInContainerNetwork } from '../sources/docker/agent-container.ts';
import { networkPeer } from '../sources/docker/reach.ts';
import { containerScript } from '../sources/docker/script.ts';
import { containerName, containerState, describeContainer } from '../sources/docker/services.ts';
import { refusalText } from '../write/refusal.ts';
import { openKubernetes } from './flags/kubernetes-flags.ts';
import { type AgentFlags, agentOptions } from './run-agent.ts';
import { untilSignal } from './startup/stop-signals.ts';

/** Resolves to 0 if the agent would register the container or Service, and to 1 otherwise. */
export function runExplain(id: string, flags: AgentFlags, env: Environment, context: CliContext): Promise<number> {
  const explain = flags.kubernetes ? explainKubernetes : explainDocker;
  return untilSignal(context.signals ?? process, (signal) => explain(id, flags, env, context, signal));
}

async function explainKubernetes(
  service: string,
  flags: AgentFlags,
  env: Environment,
  context: CliContext,
  signal: AbortSignal,
): Promise<number> {
  const options = agentOptions(flags, env, context);
  const cluster = await openKubernetes(flags, options, env, silentLogger);
  const client = withEtcdctlVariables(flags, env).endpoints && openStore(storeSettings(flags, env, silentLogger));
  try {
    const live = flags.listen && (await liveStates(flags.listen));
    const store = client && { client, layouts: options.layouts ?? [] };
    const { text, isRegistered } = await cluster.explain(service, { live, store }, signal);
    print(text, context);
    return isRegistered ? 0 : 1;
  } catch (error) {
    throw error instanceof RosterError ? new UsageError(`cannot read the store: ${refusalText(error)}`) : error;
  } finally {
    client?.close();
    cluster.close();
  }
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
  const options = agentOptions(flags, env, context);
  if (options.docker === undefined) throw new UsageError('explain requires Docker; remove --no-docker');
  const engine = new DockerEngine(engineAddress(options.docker, options.dockerTls));
  try {
    await engine.ping(signal);
    const container = await engine.inspect(id, signal);
    if (container === undefined)
      throw new UsageError(`container "${id}" not found on the Docker daemon at ${options.docker}`);
    const peerId = networkPeer(container);
    const peer = peerId === undefined ? undefined : await engine.inspect(peerId, signal);
    const state = containerState(container);
    const checks = { heartbeats: new Heartbeats(), resolve: guardedResolver() };
    const facts = { container, state: state ?? 'up', peer, checks, script: containerScript(engine, container.Id) };
    const isAgentIsolated = isInContainerNetwork(hostAddresses(), await engine.list(signal));
    const account = describeContainer({ ...facts, isAgentIsolated }, containerOptions(options));
    const live = flags.listen === undefined ? undefined : await liveStates(flags.listen);
    const explained = { name: containerName(container), node: options.hostname, state, account, live };
    print(explainContainer(explained, options.layouts ?? []), context);
    return state !== undefined && account.ports.some(({ services }) => services.length > 0) ? 0 : 1;
  } catch (error) {
    throw error instanceof EngineError
      ? new UsageError(`cannot query the Docker daemon at ${options.docker}: ${error.message}`)
      : error;
  } finally {
    engine.close();
  }
}
