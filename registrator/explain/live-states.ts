/** Queries the running agent for its services' states, which depend on health checks and on other instances. */
import type { AgentService } from '../service/service.ts';

const TIMEOUT_MS = 2_000;

/** Service states, keyed by `<name>/<id>`. */
export type LiveStates = ReadonlyMap<string, Pick<AgentService, 'state' | 'held' | 'delayedUntil'>>;

/** Resolves to undefined if no agent responds at the `--listen` address. */
export async function fetchLiveStates({ host, port }: { host: string; port: number }): Promise<LiveStates | undefined> {
  try {
    const urlHost = host.includes(':') ? `[${host}]` : host;
    const response = await fetch(`http://${urlHost}:${port}/services`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const services = (await response.json()) as AgentService[];
    return new Map(services.map((service) => [`${service.name}/${service.id}`, service]));
  } catch {
    return undefined;
  }
}

/** Returns a human-readable description of a service's state. */
export function describeLiveState(states: LiveStates, service: Pick<AgentService, 'name' | 'id'>): string {
  const live = states.get(`${service.name}/${service.id}`);
  if (live === undefined) return 'the running agent has no record of this instance';
  if (!live.held && live.delayedUntil !== undefined) {
    return `the running agent is delaying the readmission of this flapping instance until ${live.delayedUntil}`;
  }
  if (!live.held) return `the running agent reports this instance as ${live.state}`;
  return (
    'the running agent is keeping this unhealthy instance registered because too many instances are failing at ' +
    'once (--max-withdrawn)'
  );
}
