/** The `rosterctl` equivalents of the console's release actions. */
import { type Bytes, fromText } from '../store/bytes.ts';
import { type Commands, formatRosterctlCommand, quoteForShell } from '../store/commands.ts';

/** The other languages have no release commands. */
export const ROSTERCTL_ONLY = ['rosterctl'] as const;

export const buildPublishCommands = (prefix: Bytes, message: string): Commands =>
  buildConfigCommands('publish', prefix, ...formatMessageFlag(message));

/** Publishes new values for keys under `prefix`; an undefined value deletes the key. */
export function buildEditCommands(
  prefix: Bytes,
  edits: readonly { readonly key: Bytes; readonly value: Bytes | undefined }[],
  message: string,
  canary: string | undefined,
): Commands {
  const named = edits.map(({ key, value }) => ({ name: key.slice(prefix.length), value }));
  const puts = named.filter(({ value }) => value !== undefined);
  // NAME=VALUE would publish another key.
  if (puts.some(({ name }) => name.includes('=')))
    return { rosterctl: '# rosterctl config publish cannot set a name that contains "="', curl: '', TypeScript: '' };
  return buildConfigCommands(
    'publish',
    prefix,
    ...named.flatMap(({ name, value }) => (value === undefined ? ['--delete', quoteForShell(name)] : [])),
    ...(canary === undefined ? [] : ['--canary', quoteForShell(fromText(canary))]),
    ...formatMessageFlag(message),
    ...(puts.some(({ name }) => name.startsWith('-')) ? ['--'] : []),
    ...puts.map(({ name, value }) => quoteForShell(`${name}=${value}`)),
  );
}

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
