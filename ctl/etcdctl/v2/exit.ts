/** Exit codes and errors for the v2 commands. As in etcdctl, error messages have two spaces after the colon. */
import { CommandError } from '../../context/context.ts';

export const V2ExitCode = {
  OK: 0,
  BAD_ARGUMENTS: 1,
  BAD_CONNECTION: 2,
  BAD_AUTH: 3,
  SERVER_ERROR: 4,
  UNHEALTHY: 5,
} as const;

/** Creates an error in etcdctl's format. */
export const v2Error = (message: string, exitCode: number): CommandError => new CommandError(` ${message}`, exitCode);
export const badArgumentsError = (message: string): CommandError => v2Error(message, V2ExitCode.BAD_ARGUMENTS);
