/** Converts connection settings to client options, using rosterctl's exit codes and password prompt. */

import {
  type AuthSettings,
  type ConnectionSettings,
  loadCredentials,
  loadTls,
  selectAuthMethod,
  splitUser,
} from '../../client/flags/connection.ts';
import type { Credentials } from '../../client/transport/login.ts';
import type { TlsOptions } from '../../client/transport/tls.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { CommandError, Exit, type Io } from '../context/context.ts';

/** Prompts on the terminal with `question` if no password was provided. */
export async function readCredentials(io: Io, settings: AuthSettings, prompt: string): Promise<Credentials> {
  const login = asCommandError(() => selectAuthMethod(settings));
  if (login.kind === 'password-missing') return readUserAndPassword(io, login.user, prompt);
  return asCommandError(() => loadCredentials(login));
}

/** Splits `NAME:PASSWORD`, prompting with `question` if the password is omitted. */
export async function readUserAndPassword(
  io: Io,
  text: string,
  question: string,
): Promise<{ user: string; password: string }> {
  const pair = splitUser(text);
  if (pair !== undefined) return pair;
  const { promptSecret: askSecret } = await import('../input/prompt.ts');
  return { user: text, password: await askSecret(io, question) };
}

/** `prefix` is prepended to the flag names in error messages, as in `--dest-cert`. */
export function loadTlsOptions(
  settings: ConnectionSettings,
  { prefix = '', forceTls = false } = {},
): TlsOptions | undefined {
  const labels = { ca: `--${prefix}cacert`, cert: `--${prefix}cert`, key: `--${prefix}key` };
  return asCommandError(() => loadTls(settings, { labels, forceTls }));
}

function asCommandError<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new CommandError(toErrorMessage(error), error instanceof UsageError ? Exit.BAD_ARGUMENTS : Exit.ERROR);
  }
}
