import { UsageError } from '../../core/util/usage-error.ts';
import { readHiddenLine } from '../../lib/cli/hidden-input.ts';
import { REPLACEMENT_CHARACTER } from '../../lib/cli/raw-process.ts';

/** Far more than bcrypt accepts. */
const INPUT_LENGTH_MAX = 4096;

/** Prompts twice on a terminal, and otherwise reads the first line of standard input. Throws a UsageError. */
export async function readNewPassword(user: string): Promise<string> {
  const password = process.stdin.isTTY ? await promptTwice(user) : await readFirstLine();
  if (!password) throw new UsageError('no password was entered');
  if (password.includes(REPLACEMENT_CHARACTER)) throw new UsageError('the password is not valid UTF-8');
  return password;
}

async function promptTwice(user: string): Promise<string | undefined> {
  const password = await readHiddenLine(process, `New password for ${user}: `);
  if (password && password !== (await readHiddenLine(process, 'Repeat the password: '))) {
    throw new UsageError('the passwords do not match');
  }
  return password;
}

async function readFirstLine(): Promise<string> {
  let text = '';
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    text += chunk;
    if (text.includes('\n') || text.length > INPUT_LENGTH_MAX) break;
  }
  return text.split(/\r?\n/)[0]!;
}
