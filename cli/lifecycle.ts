/** How a command starts, reloads and stops: its signal handlers, and its notifications to the service manager. */
import { listStopSignals, onStopRequest, signalToExitCode } from '../lib/process/stop-requests.ts';
import { ServiceManager } from './service-manager/service-manager.ts';

/** For a service, SIGHUP means reload the configuration. In a terminal, it means that the terminal has closed. */
export function onHangup(manager: ServiceManager, reload: () => Promise<void> | void): void {
  if (!process.stderr.isTTY) process.on('SIGHUP', () => void manager.reload(reload));
}

export const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;

export function connectServiceManager(): Promise<ServiceManager> {
  return ServiceManager.connect(process.env, (message) => void process.stderr.write(`roster: ${message}\n`));
}

/** Sets up a long-running command, which notifies the service manager when it is ready and when it is stopping. */
export async function setUpService(): Promise<{ signal: AbortSignal; manager: ServiceManager; onReady: () => void }> {
  const signal = createStopSignal();
  const manager = await connectServiceManager();
  signal.addEventListener('abort', () => manager.notifyStopping(), { once: true });
  return { signal, manager, onReady: () => manager.notifyReady() };
}

/**
 * Exits on SIGTERM or SIGINT until the returned function is called. Without a handler, PID 1 in a container ignores
 * these signals.
 */
export function exitOnSignals(): () => void {
  const end = (name: NodeJS.Signals) => process.exit(signalToExitCode(name));
  for (const name of STOP_SIGNALS) process.on(name, end);
  return () => {
    for (const name of STOP_SIGNALS) process.off(name, end);
  };
}

const stopController = new AbortController();

/** For a command that would otherwise run forever after its reader has exited, as in `roster dev | head`. */
export function stopWhenOutputCloses(): void {
  process.stdout.once('error', () => stopController.abort());
}

/** Returns a signal that is aborted by the first stop request. A second request exits the process immediately. */
export function createStopSignal(names = listStopSignals()): AbortSignal {
  const stop = (count: number, name: NodeJS.Signals) => {
    if (count > 1) process.exit(signalToExitCode(name));
    stopController.abort();
  };
  onStopRequest(stop, { names });
  return stopController.signal;
}
