/** Decides what happens to an instance whose definition has no health check. */
import { buildCheck, type CheckContext } from '../../health-checks/definition.ts';
import { createProbeNetwork, type ProbedContainer, refusalProbe } from '../../health-checks/port-probes.ts';
import { hasOnlyTcpRoutes } from '../../model/routes/tcp-port.ts';
import type { AgentService } from '../service/service.ts';

/** Shorter than the agent's wait for initial results, so that an unreachable instance is registered with the others. */
const TIMEOUT_MS = 2_000;

/** Only an instance with HTTP routes is probed, because other servers may block hosts that connect and send nothing. */
export function withDefaultCheck(
  service: AgentService,
  { resolve }: CheckContext,
  container?: ProbedContainer,
): AgentService {
  if (service.checks?.length) return service;
  if (!service.routes?.length || hasOnlyTcpRoutes(service) || service.protocol !== 'tcp' || service.port === 0)
    return { ...service, unchecked: true };
  const probe = refusalProbe(service, container, createProbeNetwork(resolve));
  return { ...service, checks: [buildCheck(probe, { timeout: TIMEOUT_MS })] };
}
