/** Finds the addresses at which a container's ports are reachable, both on the host and in the container's networks. */
import { isIPv6 } from 'node:net';
import type { ContainerInspect } from '../../../lib/docker/engine.ts';
import { PROTOCOLS, type Protocol } from '../../../model/services/instance.ts';
import type { PortBindings, SocketAddress } from '../../address/rules.ts';
import { listConfiguredPorts } from '../../definitions/labels/settings.ts';

export interface ContainerPort {
  /** The port inside the container. Service names, IDs and settings refer to this port. */
  readonly port: number;
  readonly protocol: Protocol;
  readonly bindings: PortBindings;
}

/** Returns the id or name of the container whose network this one shares (`--network container:<id or name>`). */
export function findNetworkPeer(container: ContainerInspect): string | undefined {
  const mode = container.HostConfig?.NetworkMode ?? '';
  return mode.startsWith('container:') ? mode.slice('container:'.length) : undefined;
}

export function isSwarmTask(container: ContainerInspect): boolean {
  return container.Config.Labels?.['com.docker.swarm.task.id'] !== undefined;
}

/**
 * Returns the ports that a container exposes or publishes, sorted by number and protocol. A container on the host's or
 * `peer`'s network can also declare ports in its settings. On `peer`'s network, the addresses and published ports come
 * from `peer`.
 */
export function listContainerPorts(container: ContainerInspect, peer: ContainerInspect | undefined): ContainerPort[] {
  const shared = findNetworkPeer(container) !== undefined;
  const owner = shared ? peer : container;
  const usesHostNetwork = owner?.HostConfig?.NetworkMode === 'host';
  const published = owner?.NetworkSettings?.Ports ?? {};
  const named =
    shared || usesHostNetwork ? listConfiguredPorts(container.Config.Env ?? [], container.Config.Labels ?? {}) : [];
  // A port published by the peer belongs to this container only if this container exposes or declares it.
  const names = new Set([
    ...Object.keys(container.Config.ExposedPorts ?? {}),
    ...named,
    ...(shared ? [] : Object.keys(published)),
  ]);
  const own = owner === undefined || usesHostNetwork ? [] : listContainerAddresses(owner);
  const ports: ContainerPort[] = [];
  for (const name of names) {
    const [number, protocol = 'tcp'] = name.split('/');
    const port = Number(number);
    if (!Number.isInteger(port) || port < 1 || !(PROTOCOLS as readonly string[]).includes(protocol)) continue;
    const bindings: SocketAddress[] = (published[name] ?? [])
      .filter(({ HostPort }) => Number(HostPort) > 0)
      .map(({ HostIp, HostPort }) => ({ ip: HostIp ?? '', port: Number(HostPort) }));
    const reach = { published: usesHostNetwork ? [{ ip: '', port }] : bindings, own, port };
    ports.push({ port, protocol: protocol as Protocol, bindings: reach });
  }
  return ports.sort((a, b) => a.port - b.port || a.protocol.localeCompare(b.protocol));
}

/**
 * Returns the container's own addresses, IPv4 before IPv6. Within each family, the network that the container was
 * created on comes first, then the rest by name. The order is stable so that a restart does not change the selected
 * address. Skips Swarm's `ingress` network, which only connects the nodes' published ports.
 */
function listContainerAddresses(container: ContainerInspect): { network: string; ip: string }[] {
  const mode = container.HostConfig?.NetworkMode ?? '';
  const first = mode === 'default' ? 'bridge' : mode;
  const isTask = isSwarmTask(container);
  const networks = Object.entries(container.NetworkSettings?.Networks ?? {})
    .filter(([name]) => !isTask || name !== 'ingress')
    .sort(([a], [b]) => Number(b === first) - Number(a === first) || (a < b ? -1 : 1));
  // Old engines report the address of the default bridge only here.
  const all = [...networks, [first, container.NetworkSettings] as const];
  const found = (['IPAddress', 'GlobalIPv6Address'] as const).flatMap((field) =>
    all.map(([network, settings]) => ({ network, ip: settings?.[field] ?? '' })).filter(({ ip }) => ip !== ''),
  );
  return found
    .filter(({ ip }, at) => found.findIndex((other) => other.ip === ip) === at)
    .sort((a, b) => Number(isIPv6(a.ip)) - Number(isIPv6(b.ip)));
}
