/** Fleet layout. Service size stays constant as the fleet grows, so the work per agent does too. */
import { join } from 'node:path';
import type { AgentService } from '../../registrator/service/service.ts';

export const INSTANCES_PER_AGENT = 10;
export const INSTANCES_PER_SERVICE = 10;
/** Every agent reads this service, as it would a database. The first agent runs one of its instances. */
export const POPULAR_SERVICE = 'service-0-0';
export const TTL_SECONDS = 15;
export const PASSWORD = 'fleet-password';

/** `password`: all agents share one user. `passwords`: each agent has its own user. `token`: they enroll. */
export const AUTH_METHODS = ['certificate', 'password', 'passwords', 'token'] as const;

export interface FleetPlan {
  readonly agents: number;
  /** How many agents are starting at any time during the cold start. */
  readonly starting: number;
  readonly auth: (typeof AUTH_METHODS)[number];
  /** Holds the certificates, member data and agent state. */
  readonly directory: string;
}

export const formatHostname = (agent: number): string => `host-${agent}`;
export const resolveStateDir = ({ directory }: FleetPlan, agent: number): string =>
  join(directory, 'hosts', formatHostname(agent));
export const resolveJoinFile = ({ directory }: FleetPlan): string => join(directory, 'agent.token');
export const resolveUsername = ({ auth }: FleetPlan, agent: number): string =>
  auth === 'passwords' ? formatHostname(agent) : 'agent';

export function buildInstances(agent: number, weight = 1): AgentService[] {
  return Array.from({ length: INSTANCES_PER_AGENT }, (_, index) => {
    const name = `service-${Math.floor(agent / INSTANCES_PER_SERVICE)}-${index}`;
    const port = 8_000 + index;
    const attrs = { weight: String(index === 0 ? weight : 1) };
    const ip = `127.1.${agent >> 8}.${agent & 255}`;
    return {
      name,
      id: `${formatHostname(agent)}:${name}:${port}`,
      ip,
      port,
      protocol: 'tcp',
      state: 'up',
      tags: [],
      attrs,
      origin: 'bench',
    };
  });
}
