/** Requests that modify an instance wait until the change is in the store, so that scripts can rely on it. */
import { setImmediate } from 'node:timers/promises';
import type { RunningAgent } from './agent.ts';

/** Maximum time to wait for the store. */
export const STORE_WAIT_MS = 5_000;

/**
 * Resolves to false if the change is still pending. Returns immediately during a known outage, while the agent keeps
 * retrying.
 */
export async function waitForStore(agent: RunningAgent, service?: string): Promise<boolean> {
  // A heartbeat takes effect through a probe, which only reads memory and so completes within this event loop turn.
  await setImmediate();
  return agent.writes.trouble === '' && agent.flush(STORE_WAIT_MS, service);
}
