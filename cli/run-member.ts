/** `roster serve`: runs a member until it is stopped. */
import { GrpcStatus, RosterError } from '../core/errors.ts';
import { waitForAbort } from '../lib/async/wait.ts';
import { AuditLog } from '../server/config/audit-log.ts';
import { createLogger, type Logger } from '../server/config/log.ts';
import { readServeConfiguration, type ServeConfiguration } from '../server/config/serve-flags.ts';
import { onHangup, setUpService } from './lifecycle.ts';

/** Returns whether the member stopped on request or was removed, as opposed to failing. */
export async function runMember(args: string[]): Promise<boolean> {
  const { signal, manager } = await setUpService();
  const configuration = readServeConfiguration(args, process.env);
  const { flags, access } = configuration;
  const log = createLogger({ level: flags['log-level'], format: flags['log-format'], outputs: flags['log-outputs'] });
  logConfigWarnings(configuration, log);
  const audit = flags['audit-log'] === '' ? undefined : await AuditLog.open(flags['audit-log'], log);
  if (audit !== undefined) onHangup(manager, () => audit.reopen());
  const { startServer } = await import('../server/programs/serve/serve.ts');
  const { tuneV8 } = await import('./v8-settings.ts');
  const options = {
    access,
    ...(audit === undefined ? {} : { audit }),
    onProgress: (status: string) => manager.notifyProgress(status),
    onStatus: (status: string) => manager.status(status),
  };
  const server = await startServer(flags, log, signal, options).catch((error: unknown) => {
    // The server was stopped while waiting for other members.
    if (signal.aborted && error instanceof RosterError && error.status === GrpcStatus.CANCELLED) return undefined;
    throw error;
  });
  if (server === undefined) return true;
  tuneV8();
  void server.joined.then(() => manager.notifyReady(() => server.isAlive()));
  const reason = await Promise.race([server.ended, waitForAbort(signal).then(() => 'stopped' as const)]);
  manager.notifyStopping();
  if (reason === 'stopped') log.info('stopping; waiting for in-flight requests');
  await server.stop();
  await audit?.close();
  return reason === 'stopped' || reason === 'removed';
}

/** Logs the settings that may not have the effect that the operator expects. */
function logConfigWarnings({ ignored, older, warnings }: ServeConfiguration, log: Logger): void {
  for (const warning of warnings) log.warn(warning);
  if (older.length > 0) log.warn({ flags: older }, 'some flags have been renamed');
  if (ignored.length > 0) log.warn({ flags: ignored }, 'ignoring flags that have no effect in Roster');
}
