/**
 * Drains the agent's instances when their host is about to shut down. The agent keeps running until its stop signal,
 * because the applications may need its DNS server and its API while they stop.
 */
import type { Signals } from '../../../lib/process/stop-requests.ts';
import type { RunningAgent } from '../../agent/agent.ts';
import { DEFAULT_DRAIN_MS, type ReleaseDeps, waitForRelease } from '../../agent/release-wait.ts';

/** Sent by roster-registrator-shutdown.service. */
const SHUTDOWN_SIGNAL: NodeJS.Signals = 'SIGPWR';

export class HostShutdown {
  readonly #signals: Signals;
  readonly #listener: () => void;
  #drained: Promise<void> | undefined;

  constructor(signals: Signals, deps: ReleaseDeps & { agent: Pick<RunningAgent, 'drain'> }, onDrained?: () => void) {
    const drain = async (): Promise<void> => {
      deps.log.info({ signal: SHUTDOWN_SIGNAL }, 'the host is shutting down');
      deps.agent.drain();
      if (deps.agent.services().size > 0) await waitForRelease(deps, DEFAULT_DRAIN_MS, new AbortController().signal);
      onDrained?.();
    };
    this.#signals = signals;
    this.#listener = () => {
      this.#drained ??= drain();
    };
    signals.on(SHUTDOWN_SIGNAL, this.#listener);
  }

  /** Resolves to whether the host is shutting down, once the drain has ended. */
  async close(): Promise<boolean> {
    await this.#drained;
    this.#signals.off(SHUTDOWN_SIGNAL, this.#listener);
    return this.#drained !== undefined;
  }
}
