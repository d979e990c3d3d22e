/**
 * Shared by the agent's commands and `roster exec`: dependencies that callers and tests can override, and usage error
 * handling.
 */
import { type Command, CommanderError, Option } from 'commander';
import { LOG_FORMATS, LOG_LEVELS, type LogFormat, type LogLevel } from '../../core/util/log-options.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';

/** A command's injectable dependencies. All fields are optional. */
export interface CliContext {
  env?: Environment;
  /** Source of signals; default: `process`. */
  signals?: Pick<NodeJS.EventEmitter, 'on' | 'off'>;
  /** Creates a logger with the level and format from the flags. If omitted, nothing is logged. */
  openLog?: (options: { level: LogLevel; format: LogFormat }) => Logger;
  /** Takes precedence over `openLog`. */
  log?: Logger;
  write?: (text: string) => void;
  writeError?: (text: string) => void;
  /** Standard streams of a wrapped command; default: `inherit`. */
  stdio?: 'inherit' | 'ignore';
  /** Inherited file descriptors to pass on to a wrapped command. */
  descriptors?: readonly number[];
  /** Called when startup is complete: the services are registered, or the command is configured. */
  onReady?: () => void;
}

export interface LogFlags {
  logLevel: LogLevel | 'silent';
  logFormat: LogFormat;
}

export function createCliLogger(context: CliContext, { logLevel: level, logFormat: format }: LogFlags): Logger {
  if (context.log !== undefined) return context.log;
  return level === 'silent' ? silentLogger : (context.openLog?.({ level, format }) ?? silentLogger);
}

export function addLogFlags(command: Command): Command {
  return command
    .optionsGroup('Operation:')
    .addOption(
      new Option('--log-level <level>', 'minimum log level').choices([...LOG_LEVELS, 'silent']).default('info'),
    )
    .addOption(
      new Option('--log-format <format>', 'log format; console is human-readable').choices(LOG_FORMATS).default('json'),
    );
}

export function redirectCommandOutput(command: Command, context: CliContext): void {
  command.exitOverride().configureOutput({
    ...(context.write === undefined ? {} : { writeOut: context.write }),
    ...(context.writeError === undefined ? {} : { writeErr: context.writeError }),
  });
}

/** Reports a usage error and returns the exit status. Rethrows any other error. */
export function reportUsageError(error: unknown, context: CliContext): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
  if (!(error instanceof UsageError)) throw error;
  (context.writeError ?? ((text) => process.stderr.write(text)))(`error: ${error.message}\n`);
  return 2;
}
