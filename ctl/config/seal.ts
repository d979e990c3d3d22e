/** config seal: texts that only programs with a key file can read. It needs no store. */
import type { Command } from 'commander';
import { addSecretKey, readSecretKeys } from '../../client/sealed/key-file.ts';
import { isSealed } from '../../model/config/sealed-text.ts';
import { CommandError, type Context, Exit, type Io } from '../context.ts';
import { readLimited } from '../limited-input.ts';
import { askSecret } from '../prompt.ts';

/** Limit on the input: larger values do not fit into the store. */
const INPUT_BYTES_MAX = 8 * 2 ** 20;

interface SealFlags {
  secretKeyFile?: string;
  newKey?: string;
  open?: boolean;
  renew?: boolean;
}

export function addSealCommand(config: Command, context: Context): void {
  config
    .command('seal')
    .description('Seals a secret for programs that have the key file')
    .option('--secret-key-file <file>', 'the file with the keys')
    .option('--new-key <name>', 'add a new key to the file, which seals from then on')
    .option('--open', 'open all sealed texts in the input')
    .option('--renew', 'seal all sealed texts in the input again, with the newest key')
    .addHelpText(
      'after',
      `
Reads the secret from standard input, or asks for it. The store, its console and
its backups only have the sealed text. Programs open it with the option
secretKeyFile of client.config, and roster confd with --secret-key-file.

Examples:
  $ rosterctl config seal --secret-key-file team.key --new-key k1
  $ sealed=$(rosterctl config seal --secret-key-file team.key) &&
      rosterctl config publish /config/web/ password="$sealed" -m "For db1"`,
    )
    .action(async (flags: SealFlags) => {
      const { secretKeyFile: file, newKey, open, renew } = flags;
      if (file === undefined) throw new CommandError('config seal needs --secret-key-file', Exit.BAD_ARGUMENTS);
      if ([newKey, open, renew].filter((flag) => flag !== undefined).length > 1) {
        throw new CommandError('give only one of --new-key, --open and --renew', Exit.BAD_ARGUMENTS);
      }
      if (newKey !== undefined) {
        await addSecretKey(file, newKey);
        context.print(`Wrote ${file}. Copy it to the machines that may read secrets,\nand never into the store.`);
        return;
      }
      const keys = await readSecretKeys(file);
      const seals = open === undefined && renew === undefined;
      const input = await secretFrom(context.io, seals ? 'Text to seal: ' : 'Sealed text: ');
      if (seals) {
        context.print(keys.seal(secretOf(input)));
        return;
      }
      if (!isSealed(input)) throw new CommandError('there is no sealed text in the input', Exit.ERROR);
      const output = open === true ? keys.open(input) : keys.renew(input);
      if (open === true && output === input) {
        throw new CommandError(`to open {cipher} texts, add a line "cipher PASSWORD" to ${file}`, Exit.ERROR);
      }
      context.io.stdout.write(output);
    });
}

async function secretFrom(io: Io, question: string): Promise<string> {
  if ((io.stdin as { isTTY?: boolean }).isTTY === true) return `${await askSecret(io, question)}\n`;
  const input = await readLimited(io.stdin, INPUT_BYTES_MAX);
  if (input === undefined) throw new CommandError('the input has more than 8 MiB', Exit.BAD_ARGUMENTS);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(input);
  } catch {
    throw new CommandError('the input is not UTF-8 text', Exit.BAD_ARGUMENTS);
  }
}

function secretOf(input: string): string {
  const secret = withoutLineEnd(input);
  // Most likely a variable that is not set.
  if (secret === '') throw new CommandError('there is nothing to seal: the input is empty', Exit.ERROR);
  // Readers open a text once, and would take the inner one for the secret.
  if (isSealed(secret)) throw new CommandError('the input is sealed already: use --renew or --open', Exit.ERROR);
  return secret;
}

/** `echo` adds a line end; a text of several lines keeps its last one, as a certificate needs. */
const withoutLineEnd = (text: string): string => (/^[^\r\n]*\r?\n$/.test(text) ? text.replace(/\r?\n$/, '') : text);
