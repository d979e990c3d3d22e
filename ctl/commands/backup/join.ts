/** Lets `backup` connect as an enrolled host. */
import { prepareJoin } from '../../../client/enrollment/join.ts';
import type { AuthSettings, TlsSettings } from '../../../client/flags/connection.ts';
import { type JoinFlags, selectJoinFile } from '../../../client/flags/join-file.ts';
import { createMemberFallback, type FallbackFlags } from '../../../client/flags/store-flags.ts';
import { type Logger, silentLogger, toErrorMessage } from '../../../lib/log/log.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';

export interface BackupJoinFlags extends JoinFlags, FallbackFlags, AuthSettings, TlsSettings {
  readonly stateDir?: string;
}

/** Replaces the connection settings if there is a join file. Must precede the first use of the client. */
export function applyJoinFile(context: Context, flags: BackupJoinFlags): void {
  const { globals, io } = context;
  try {
    const joinFile = selectJoinFile(flags, io.env);
    if (joinFile === undefined) return;
    if (globals.contextRequest.isFlag) throw new Error('--join-file cannot be combined with --context');
    // The backup directory would not do, because it gets copied to other places. systemd separates paths with colons.
    const stateDir = flags.stateDir || io.env.STATE_DIRECTORY?.split(':')[0];
    if (!stateDir) throw new Error("--join-file requires --state-dir, a directory for the host's credential");
    const log = createWarningLogger(context);
    const { endpoints, tls, ...credentials } = prepareJoin({
      joinFile,
      stateDir,
      program: 'backup',
      endpoints: globals.contextRequest.hasEndpoints ? globals.endpoints : undefined,
      log,
    });
    const fallback = createMemberFallback({ endpoints, tls }, { ...flags, stateDir }, log);
    context.globals = { ...globals, endpoints, tls, credentials, fallback };
    context.savedContextName = undefined;
  } catch (error) {
    throw new CommandError(toErrorMessage(error), Exit.BAD_ARGUMENTS);
  }
}

function createWarningLogger(context: Context): Logger {
  return {
    ...silentLogger,
    warn: (fields, message) => context.warn(`Warning: ${[message, ...Object.values(fields).map(String)].join(': ')}`),
  };
}
