/** Shared by the commands: the environment that callers and tests can replace, and usage errors. */
import type { LogFormat, LogLevel } from '../../core/util/log-options.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, silentLogger } from '../../lib/host/log.ts';
import type { ServiceChange } from '../service.ts';

export { UsageError } from '../../core/util/usage-error.ts';

/** The environment of a command. Every part is optional. */
export interface CliContext {
  env?: Environment;
  /** Source of signals; default: `process`. */
  signals?: Pick<NodeJS.EventEmitter, 'on' | 'off'>;
  /** Opens the log with the level and format of the flags. If absent, nothing is logged. */
  openLog?: (options: { level: LogLevel; format: LogFormat }) => Logger;
  /** Replaces `openLog`. */
  log?: Logger;
  write?: (text: string) => void;
  writeError?: (text: string) => void;
  /** Standard streams of a wrapped command; default: `inherit`. */
  stdio?: 'inherit' | 'ignore';
  onChange?: (change: ServiceChange) => void;
  /** Called when the services found at the start are registered. */
  onReady?: () => void;
  /** Called when the agent has stopped for a restart, and the next process is waiting for this one to exit. */
  onHandedOver?: () => void;
}

export interface LogFlags {
  logLevel: LogLevel | 'silent';
  logFormat: LogFormat;
}

export function makeLog(context: CliContext, { logLevel: level, logFormat: format }: LogFlags): Logger {
  if (context.log !== undefined) return context.log;
  return level === 'silent' ? silentLogger : (context.openLog?.({ level, format }) ?? silentLogger);
}
