/** A request that changes an instance returns once the store has the change, so that a script can rely on it. */
import { setImmediate } from 'node:timers/promises';
import type { RunningAgent } from './agent.ts';

/** Limit on the wait for the store, in milliseconds. */
export const STORE_WAIT_MS = 5_000;

/** Resolves with false if the change is still pending. Does not wait during a known outage; the agent keeps retrying. */
export async function waitForStore(agent: RunningAgent, service?: string): Promise<boolean> {
  // A heartbeat changes its instance only through a probe, which reads memory and so ends within this turn.
  await setImmediate();
  return agent.writes.trouble === '' && agent.flush(STORE_WAIT_MS, service);
}
