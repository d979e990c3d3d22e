/** What the console does with releases, as `rosterctl` does it. */
import { type Bytes, fromText } from '../store/bytes.ts';
import { type Commands, quoted, rosterctl } from '../store/commands.ts';

/** The other languages have no command for it. */
export const ONLY_ROSTERCTL = ['rosterctl'] as const;

/** `release`: an earlier one, or the canary; undefined: the keys as they are. */
export function publishCommands(prefix: Bytes, release: number | undefined, message = '', force = false): Commands {
  const place = release === undefined ? prefix : `${prefix}@${release}`;
  const reason = message === '' ? [] : ['-m', quoted(fromText(message))];
  const words = ['config', 'publish', quoted(place), ...reason, ...(force ? ['--force'] : [])];
  return { rosterctl: rosterctl(...words), curl: '', TypeScript: '' };
}
