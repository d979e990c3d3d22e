/** Users and passwords from flags, files, or from a question on the terminal. */
import type { Credentials } from '../client/login.ts';
import { readPasswordFile } from '../lib/host/credential-files.ts';
import { messageOf } from '../lib/host/log.ts';
import { CommandError, Exit, type Io } from './context.ts';

/** The values of `--user NAME:PASSWORD`, `--password` and `--password-file`; '' for a flag that is not set. */
export interface LoginFlags {
  readonly user: string;
  readonly password: string;
  readonly passwordFile: string;
}

export async function credentialsOf(io: Io, flags: LoginFlags, question: string): Promise<Credentials> {
  const { user, password, passwordFile } = flags;
  if (passwordFile !== '') {
    if (user === '' || user.includes(':') || password !== '') {
      throw new CommandError('a password file needs a user name, and no other password', Exit.BAD_ARGUMENTS);
    }
    return { user, password: fromFiles(() => readPasswordFile(passwordFile)) };
  }
  if (user === '') return {};
  return password === '' ? userAndPassword(io, user, question) : { user, password };
}

/** Turns the error of an unusable credential file into a CommandError. */
export function fromFiles<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new CommandError(messageOf(error));
  }
}

/** Splits `NAME:PASSWORD`; asks `question` if there is no password. */
export async function userAndPassword(
  io: Io,
  text: string,
  question: string,
): Promise<{ user: string; password: string }> {
  const colon = text.indexOf(':');
  if (colon !== -1) return { user: text.slice(0, colon), password: text.slice(colon + 1) };
  const { askSecret } = await import('./prompt.ts');
  return { user: text, password: await askSecret(io, question) };
}
