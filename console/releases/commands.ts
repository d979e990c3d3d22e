/** The `rosterctl` equivalents of the console's release actions. */
import { type Bytes, fromText } from '../store/bytes.ts';
import { type Commands, quoted, rosterctl } from '../store/commands.ts';

/** The other languages have no release commands. */
export const ONLY_ROSTERCTL = ['rosterctl'] as const;

export const publishCommands = (prefix: Bytes, message: string): Commands =>
  configCommands('publish', prefix, ...messageFlag(message));

export const promoteCommands = (prefix: Bytes, force: boolean): Commands =>
  configCommands('promote', prefix, ...forceFlag(force));

export const abortCommands = (prefix: Bytes): Commands => configCommands('abort', prefix);

export const resumeCommands = (prefix: Bytes): Commands => configCommands('resume', prefix);

export const rollbackCommands = (prefix: Bytes, release: number, message: string, force: boolean): Commands =>
  configCommands('rollback', prefix, '--to', String(release), ...messageFlag(message), ...forceFlag(force));

/** Republishes an aborted canary, which `config rollback` rejects. */
export const copyCommands = (prefix: Bytes, release: number, message: string, force: boolean): Commands =>
  configCommands('publish', `${prefix}@${release}`, ...messageFlag(message), ...forceFlag(force));

const messageFlag = (message: string): string[] => (message === '' ? [] : ['-m', quoted(fromText(message))]);
const forceFlag = (force: boolean): string[] => (force ? ['--force'] : []);

function configCommands(command: string, prefix: Bytes, ...flags: string[]): Commands {
  return { rosterctl: rosterctl('config', command, quoted(prefix), ...flags), curl: '', TypeScript: '' };
}
