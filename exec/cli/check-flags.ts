/** Health check flags for a wrapped command, shared by `roster exec` and `roster registrator exec`. */
import { type Command, InvalidArgumentError } from 'commander';
import { CHECK_DEFAULTS, CHECK_INTERVAL_MIN_MS } from '../../health-checks/check.ts';
import type { CommandCheckDefinition } from '../../health-checks/definition.ts';
import { parseDurationFlag } from '../../lib/cli/values.ts';

export interface CheckFlags {
  checkHttp?: string;
  checkGrpc?: true;
  checkCmd?: string;
  checkInterval?: number;
  checkTimeout?: number;
}

export function addCheckFlags(command: Command): Command {
  return command
    .optionsGroup('Health checks:')
    .option('--check-http <target>', 'check this HTTP path, such as /health, or this http(s) URL', parseHttpTarget)
    .option('--check-grpc', 'check the gRPC health service')
    .option(
      '--check-cmd <command>',
      "run this shell command with the wrapped command's environment; the check passes if it exits with status 0",
      parseShellCommand,
    )
    .option(
      '--check-interval <time>',
      `time between health checks (default: ${CHECK_DEFAULTS.intervalMs}ms)`,
      parseCheckDuration,
    )
    .option(
      '--check-timeout <time>',
      `time after which a health check fails (default: ${CHECK_DEFAULTS.timeoutMs / 1_000}s)`,
      parseCheckDuration,
    );
}

function parseHttpTarget(text: string): string {
  if (text.startsWith('/') || (/^https?:\/\//.test(text) && URL.canParse(text))) return text;
  throw new InvalidArgumentError('Expected a path, such as /health, or an http(s) URL.');
}

/** An empty command always succeeds, and is usually an unset shell variable. */
function parseShellCommand(text: string): string {
  if (text.trim() !== '') return text;
  throw new InvalidArgumentError('Expected a command, such as "redis-cli -e ping".');
}

function parseCheckDuration(text: string): number {
  const ms = parseDurationFlag(text);
  if (ms < CHECK_INTERVAL_MIN_MS) throw new InvalidArgumentError(`Expected at least ${CHECK_INTERVAL_MIN_MS}ms.`);
  return ms;
}

export function parseCheckFlags(flags: CheckFlags, command: Command): CommandCheckDefinition[] {
  const { checkHttp: http, checkGrpc: grpc, checkCmd: shell, checkInterval: interval, checkTimeout: timeout } = flags;
  const checks: CommandCheckDefinition[] = [];
  if (http !== undefined) checks.push({ http, interval, timeout });
  if (grpc !== undefined) checks.push({ grpc, interval, timeout });
  if (shell !== undefined) checks.push({ shell, interval, timeout });
  if (checks.length === 0 && (interval ?? timeout) !== undefined) {
    command.error('error: --check-interval and --check-timeout require --check-http, --check-grpc or --check-cmd');
  }
  return checks;
}

/** Names what decides the command's health. Omits what can contain a secret: a command, and parts of a URL. */
export function describeHealthCheck(
  { checkHttp, checkGrpc, checkCmd }: CheckFlags,
  port: number | undefined,
): string | undefined {
  const path =
    checkHttp && (checkHttp.startsWith('/') ? checkHttp.replace(/[?#].*/s, '') : new URL(checkHttp).pathname);
  const checks = [...(path ? [`--check-http ${path}`] : []), ...(checkGrpc ? ['--check-grpc'] : [])];
  if (checkCmd !== undefined) checks.push('--check-cmd');
  if (checks.length > 0) return checks.join(', ');
  return port === undefined ? undefined : `--port ${port}`;
}
