/** Containers and Kubernetes Services for the route tests. */
import { Heartbeats } from '../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../health-checks/resolver.ts';
import type { ContainerInspect } from '../../../lib/docker/engine.ts';
import { resolveContainerOptions } from '../../../registrator/agent/agent-options.ts';
import { type ContainerReport, evaluateContainer } from '../../../registrator/sources/docker/services.ts';
import { SERVICES, SLICES } from '../../../registrator/sources/kubernetes/api/resources.ts';
import { evaluateService, type ServiceOutcome } from '../../../registrator/sources/kubernetes/instances.ts';

type Strings = Readonly<Record<string, string>>;

export const HOST_ADDRESS = [{ kind: 'ip', ip: '10.0.0.7' }] as const;

/** Publishes each port, such as `80/tcp`, under the same number. */
export function buildContainer(labels: Strings, env: Strings = {}, ports = ['80/tcp']): ContainerInspect {
  const bindings = ports.map((port) => [port, [{ HostIp: '0.0.0.0', HostPort: port.split('/')[0] }]]);
  return {
    Id: 'c1',
    Name: '/web-1',
    State: { Running: true },
    Config: { Image: 'web', Labels: labels, Env: Object.entries(env).map((pair) => pair.join('=')) },
    NetworkSettings: { Ports: Object.fromEntries(bindings) },
  };
}

export function evaluate(container: ContainerInspect): ContainerReport {
  const checks = { resolve: resolveAnyAddress, heartbeats: new Heartbeats() };
  const script = (text: string) => ({ text, run: async () => {} });
  const options = resolveContainerOptions({ hostname: 'h1', address: HOST_ADDRESS });
  return evaluateContainer({ container, state: 'up', peer: undefined, checks, script }, options);
}

/** Evaluates a Service with one pod. */
export function evaluateAnnotations(annotations: Strings, numbers = [80]): ServiceOutcome {
  const ports = numbers.map((port) => ({ name: `p${port}`, port }));
  const metadata = { namespace: 'shop', name: 'web', annotations: { 'roster.register': 'true', ...annotations } };
  const slice = { addressType: 'IPv4', ports, endpoints: [{ addresses: ['10.1.0.1'] }] };
  return evaluateService(
    {
      service: SERVICES.reduce({ metadata, spec: { ports } } as object),
      slices: [SLICES.reduce(slice as object)],
      nodes: new Map(),
    },
    { cluster: 'east', address: 'pod', suffix: 'auto', tags: [] },
  );
}
