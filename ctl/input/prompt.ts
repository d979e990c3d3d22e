/** Terminal prompts, with hidden input for passwords. Without a terminal, prompts fail instead of blocking. */
import { createInterface } from 'node:readline';
import { readHiddenLine } from '../../lib/cli/hidden-input.ts';
import { REPLACEMENT_CHARACTER } from '../../lib/cli/raw-process.ts';
import { CommandError, type Context, Exit, type Io } from '../context/context.ts';

/** Reads a line without echoing it. Rejects with a CommandError if there is no terminal. */
export async function promptSecret(io: Io, question: string): Promise<string> {
  if ((io.stdin as { isTTY?: boolean }).isTTY !== true) {
    const message =
      'failed to ask password: standard input is not a terminal (pass user:password or --interactive=false)';
    throw new CommandError(message, Exit.BAD_ARGUMENTS);
  }
  const line = await readHiddenLine(io, question);
  if (line === undefined) throw new CommandError('no password was entered', Exit.INTERRUPTED);
  if (line.includes(REPLACEMENT_CHARACTER))
    throw new CommandError('the password is not valid UTF-8', Exit.BAD_ARGUMENTS);
  return line;
}

/** Prompts for a new password and its confirmation. */
export async function promptNewPassword(io: Io, user: string): Promise<string> {
  const first = await promptSecret(io, `Password of ${user}: `);
  if (first === '') throw new CommandError('empty password', Exit.BAD_ARGUMENTS);
  const second = await promptSecret(io, `Type password of ${user} again for confirmation: `);
  if (first !== second) throw new CommandError('given passwords are different', Exit.BAD_ARGUMENTS);
  return first;
}

/**
 * Asks whether to perform `action`, such as "Apply this change", and names the saved context that it would affect.
 * Returns whether the user typed y or yes, or undefined if there is no terminal.
 */
export async function confirm({ io, savedContextName }: Context, action: string): Promise<boolean | undefined> {
  const place = savedContextName === undefined ? '' : ` in context "${savedContextName}"`;
  const line = await promptLine(io, `${action}${place}? [y/N] `);
  return line === undefined ? undefined : /^\s*y(?:es)?\s*$/i.test(line);
}

/** Reads a line. Returns '' if the user enters nothing, or undefined if there is no terminal. */
export function promptLine(io: Io, question: string): Promise<string | undefined> {
  if ((io.stdin as { isTTY?: boolean }).isTTY !== true) return Promise.resolve(undefined);
  const reader = createInterface({ input: io.stdin, output: io.stderr, terminal: true });
  return new Promise((resolve) => {
    reader.once('close', () => resolve(''));
    reader.once('SIGINT', () => {
      io.stderr.write('\n');
      reader.close();
    });
    reader.question(question, (line) => {
      resolve(line);
      reader.close();
    });
  });
}
