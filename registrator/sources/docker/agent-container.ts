/** Detects whether the agent runs in a container on the engine that it watches. */
import type { ContainerInspect, ContainerSummary } from '../../../lib/docker/engine.ts';
import type { HostAddress } from '../../address/host.ts';

export const ISOLATED_AGENT_MESSAGE =
  "the agent runs in a container network and cannot see the host's address; " +
  'set --ip HOST_ADDRESS or --internal, or run the agent on the host network';

/**
 * Returns whether the agent is the container's only process. The container ID in /proc is not reliable for this: with
 * `--network container:NAME`, it identifies the other container.
 */
export function runsOnlyAgent({ Path = '', Args }: ContainerInspect): boolean {
  const command = [Path, ...(Args ?? [])].join(' ');
  const agentArguments = /(?:^|[\s/])roster registrator(\s.*|$)/s.exec(command)?.[1];
  const hasBackgroundJob = /(?<![&>])&(?![&>])/.test(command);
  return agentArguments !== undefined && !/\sexec\s/.test(agentArguments) && !hasBackgroundJob;
}

/** Returns whether the agent's network interfaces belong to a container instead of the host. */
export function isInContainerNetwork(own: readonly HostAddress[], containers: readonly ContainerSummary[]): boolean {
  return containers
    .flatMap(({ NetworkSettings }) => Object.values(NetworkSettings?.Networks ?? {}))
    .some(({ IPAddress, GlobalIPv6Address }) => own.some(({ ip }) => ip === IPAddress || ip === GlobalIPv6Address));
}
