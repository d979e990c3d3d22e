/** The structured log: pino with etcd's keys (level, ts, msg), written to standard error or to --log-outputs. */
import { openSync } from 'node:fs';
import pino, { type Logger } from 'pino';
import type { LogFormat, LogLevel } from '../../core/util/log-options.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import type { Flag } from '../../lib/flags/table.ts';

export type { Logger };

export interface LogOptions {
  level: LogLevel;
  format: LogFormat;
  /** See --log-outputs; default: standard error. */
  outputs?: readonly string[];
}

const STDOUT = 1;
const STDERR = 2;
const DESCRIPTORS: ReadonlyMap<string, number> = new Map([
  ['default', STDERR],
  ['stderr', STDERR],
  ['stdout', STDOUT],
  // systemd forwards a service's standard error to the journal.
  ['systemd/journal', STDERR],
]);
const FILE_MODE = 0o600;

export const logOutputs: Flag<readonly string[]> = {
  initial: ['default'],
  help: "comma-separated log destinations: 'stderr', 'stdout', or file paths",
  takes: 'LIST',
  parse(value) {
    const outputs = value.split(',').map((part) => part.trim());
    if (outputs.includes(''))
      throw new UsageError("must be a comma-separated list of 'stderr', 'stdout', or file paths");
    if (outputs.includes('default') && outputs.length > 1) {
      throw new UsageError('multi logoutput for "default" is not supported yet: use stderr');
    }
    return [...new Set(outputs)];
  },
};

/** Throws a UsageError if an output cannot be opened. */
export function createLogger(options: LogOptions): Logger {
  const level = options.level === 'panic' ? 'fatal' : options.level;
  const settings: pino.LoggerOptions = {
    level,
    base: null,
    timestamp: () => `,"ts":"${new Date().toISOString()}"`,
    formatters: { level: (label) => ({ level: label }) },
    serializers: { error: pino.stdSerializers.err },
  };
  const descriptors = [...new Set((options.outputs ?? ['default']).map(openOutput))];
  // Asynchronous, because a slow terminal must not block the event loop. The buffer is flushed at exit.
  const destinations = descriptors.map((dest) => pino.destination({ dest, sync: false }));
  const write = (line: string) => {
    for (const destination of destinations) destination.write(line);
  };
  if (options.format === 'console') return pino(settings, { write: (line: string) => write(formatConsoleLine(line)) });
  return destinations.length === 1 ? pino(settings, destinations[0]!) : pino(settings, { write });
}

function openOutput(output: string): number {
  const known = DESCRIPTORS.get(output);
  if (known !== undefined) return known;
  try {
    return openSync(output, 'a', FILE_MODE);
  } catch (error) {
    throw new UsageError(`--log-outputs: ${(error as Error).message}`);
  }
}

/** `2026-01-31T12:00:00.000Z info message key=value` */
function formatConsoleLine(line: string): string {
  const { level, ts, msg, ...rest } = JSON.parse(line) as Record<string, unknown>;
  const fields = Object.entries(rest).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  return `${String(ts)} ${String(level)} ${String(msg)}${fields.join('')}\n`;
}
