/** The `rosterctl` equivalents of the console's release actions. */
import { type Bytes, fromText } from '../store/bytes.ts';
import { type Commands, formatRosterctlCommand, quoteForShell } from '../store/commands.ts';

/** The other languages have no release commands. */
export const ROSTERCTL_ONLY = ['rosterctl'] as const;

export const buildPublishCommands = (prefix: Bytes, message: string): Commands =>
  buildConfigCommands('publish', prefix, ...formatMessageFlag(message));

export const buildPromoteCommands = (prefix: Bytes, force: boolean): Commands =>
  buildConfigCommands('promote', prefix, ...formatForceFlag(force));

export const buildAbortCommands = (prefix: Bytes): Commands => buildConfigCommands('abort', prefix);

export const buildPauseCommands = (prefix: Bytes): Commands => buildConfigCommands('pause', prefix);

export const buildResumeCommands = (prefix: Bytes, force: boolean): Commands =>
  buildConfigCommands('resume', prefix, ...formatForceFlag(force));

export const buildRollbackCommands = (prefix: Bytes, release: number, message: string, force: boolean): Commands =>
  buildConfigCommands(
    'rollback',
    prefix,
    '--to',
    String(release),
    ...formatMessageFlag(message),
    ...formatForceFlag(force),
  );

/** Republishes an aborted canary, which `config rollback` rejects. */
export const buildRepublishCommands = (prefix: Bytes, release: number, message: string, force: boolean): Commands =>
  buildConfigCommands('publish', `${prefix}@${release}`, ...formatMessageFlag(message), ...formatForceFlag(force));

const formatMessageFlag = (message: string): string[] =>
  message === '' ? [] : ['-m', quoteForShell(fromText(message))];
const formatForceFlag = (force: boolean): string[] => (force ? ['--force'] : []);

function buildConfigCommands(command: string, prefix: Bytes, ...flags: string[]): Commands {
  return {
    rosterctl: formatRosterctlCommand('config', command, quoteForShell(prefix), ...flags),
    curl: '',
    TypeScript: '',
  };
}
