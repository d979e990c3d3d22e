/** Works out how a container ended while the agent was not watching the engine. */
import type { ContainerInspect, EngineEvent } from '../../../lib/docker/engine.ts';

export const PAST_EVENTS = ['start', 'kill', 'stop', 'die'];

/** SIGHUP, SIGUSR1 and SIGUSR2 ask for a reload. Podman does not say which signal it has sent. */
const RELOAD_SIGNALS = ['1', '10', '12'];
/** Docker's status for a container that it has lost, as in a power failure. */
const LOST_STATUS = 255;

export function readExitCode({ Actor: actor }: EngineEvent): number | undefined {
  const text = actor?.Attributes?.exitCode ?? actor?.Attributes?.containerExitCode;
  return text === undefined ? undefined : Number(text);
}

const isStopRequest = ({ Action: action, Actor: actor }: EngineEvent): boolean =>
  action === 'stop' || (action === 'kill' && !RELOAD_SIGNALS.includes(actor?.Attributes?.signal ?? ''));

/**
 * Returns the exit status only if there is evidence that nobody asked for the exit. The engine keeps few events, and a
 * container that is stopped can exit with any status.
 */
export function findUnrequestedStatus(
  events: readonly EngineEvent[],
  container: ContainerInspect | undefined,
): number | undefined {
  const lastRun = events.slice(events.findLastIndex(({ Action: action }) => action === 'start') + 1);
  if (lastRun.some(isStopRequest)) return undefined;
  const death = lastRun.findLast(({ Action: action }) => action === 'die');
  const { ExitCode: status, OOMKilled: ranOutOfMemory } = container?.State ?? {};
  if (death !== undefined) return status ?? readExitCode(death);
  return ranOutOfMemory || status === LOST_STATUS ? status : undefined;
}
