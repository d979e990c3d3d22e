/**
 * The `config encrypt`, `decrypt` and `reencrypt` commands. Only applications with the key file can read encrypted
 * values.
 */
import type { Command } from 'commander';
import { addSecretKey, readSecretKeys } from '../../../client/secrets/key-file.ts';
import { readStreamWithLimit } from '../../../lib/async/limited-stream.ts';
import { containsCiphertext } from '../../../model/config/encrypted-value.ts';
import { CommandError, type Context, Exit, type Io } from '../../context/context.ts';
import { promptSecret } from '../../input/prompt.ts';

/** Maximum input size. Larger values do not fit in the store. */
const INPUT_BYTES_MAX = 8 * 2 ** 20;

interface EncryptFlags {
  secretKeyFile?: string;
  newKey?: string;
  renew?: boolean;
}

const KEY_FILE_OPTION = ['--secret-key-file <file>', 'path to the key file (required)'] as const;

const ENCRYPT_HELP = `
Reads the secret from standard input, or prompts for it on a terminal. The
store, the console and backups only ever see the encrypted value. To decrypt it,
applications pass the secretKeyFile option to client.config, and the renderer
(roster confd) uses --secret-key-file.

With -w json, prints {value}, or {file, key} for --new-key.
ETCDCTL_WRITE_OUT is ignored.

Examples:
  $ rosterctl config encrypt --secret-key-file team.key --new-key k1
  $ value=$(rosterctl config encrypt --secret-key-file team.key) &&
      rosterctl config publish /config/web/ password="$value" -m "Set password"`;

const DECRYPT_HELP = `
Reads standard input, or prompts for a value on a terminal. Prints the input
with every encrypted value replaced by its plaintext; with -w json, as {value}.

Example:
  $ rosterctl get /config/web/password --print-value-only |
      rosterctl config decrypt --secret-key-file team.key`;

const REENCRYPT_HELP = `
Distribute the new key file first. Keys keep their leases, and a concurrent
change is never overwritten. A prefix with releases gets a new release, and must
have no canary in progress. Earlier releases still need the old key.

Leaves alone {cipher} values, and values whose key is not in the key file. Exits
with 1 if a value cannot be decrypted or is managed by rosterctl apply; pipe the
files of such values through config encrypt --renew. With -w json, prints
{prefix, keys, failed, releases}.

If load balancers use the key file, also run rosterctl certificate reencrypt.

Example:
  $ rosterctl config reencrypt /config/web/ --secret-key-file team.key`;

export function addEncryptionCommands(config: Command, context: Context): void {
  // Ignore ETCDCTL_WRITE_OUT, because scripts that set it for other commands expect the bare value here.
  const isJson = (): boolean =>
    context.globals.format === 'json' && config.getOptionValueSourceWithGlobals('writeOut') === 'cli';
  config
    .command('encrypt')
    .description('Encrypts a secret with a key file')
    .option(...KEY_FILE_OPTION)
    .option(
      '--new-key <name>',
      'add a key to the key file, creating the file if needed; new values are encrypted with this key',
    )
    .option('--renew', 're-encrypt every encrypted value in the input with the newest key')
    .addHelpText('after', ENCRYPT_HELP)
    .action((flags: EncryptFlags) => run(context, 'encrypt', flags, isJson()));
  config
    .command('decrypt')
    .description('Decrypts encrypted values with a key file')
    .option(...KEY_FILE_OPTION)
    .addHelpText('after', DECRYPT_HELP)
    .action((flags: EncryptFlags) => run(context, 'decrypt', flags, isJson()));
  config
    .command('reencrypt')
    .description('Re-encrypts the secrets under a prefix with the newest key')
    .argument('<prefix>')
    .option(...KEY_FILE_OPTION)
    .option('--plan', 'list the keys without changing them; exit with 2 if there are any')
    .addHelpText('after', REENCRYPT_HELP)
    .action(async (prefix: string, flags: EncryptFlags & { plan?: true }) => {
      const { reencrypt } = await import('./reencrypt.ts');
      await reencrypt(context, prefix, await readSecretKeys(requireKeyFile(flags)), flags.plan === true);
    });
}

function requireKeyFile({ secretKeyFile }: EncryptFlags): string {
  if (secretKeyFile === undefined) throw new CommandError('--secret-key-file is required', Exit.BAD_ARGUMENTS);
  return secretKeyFile;
}

async function run(
  context: Context,
  command: 'encrypt' | 'decrypt',
  flags: EncryptFlags,
  isJson: boolean,
): Promise<void> {
  const { newKey, renew } = flags;
  const file = requireKeyFile(flags);
  if (newKey !== undefined && renew === true)
    throw new CommandError('--new-key and --renew cannot be used together', Exit.BAD_ARGUMENTS);
  if (newKey !== undefined) {
    await addSecretKey(file, newKey);
    const text = `Wrote ${file}. Copy it to each host that needs to decrypt secrets.\nNever put it in the store.`;
    context.print(isJson ? JSON.stringify({ file, key: newKey }) : text);
    return;
  }
  const keys = await readSecretKeys(file);
  const isEncrypting = command === 'encrypt' && renew !== true;
  const input = await readInput(context.io, isEncrypting ? 'Secret to encrypt: ' : 'Encrypted value: ');
  if (isEncrypting) {
    const value = keys.encrypt(parseSecret(input));
    context.print(isJson ? JSON.stringify({ value }) : value);
    return;
  }
  if (!containsCiphertext(input)) throw new CommandError('the input contains no encrypted values', Exit.ERROR);
  const output = command === 'decrypt' ? keys.decrypt(input) : keys.reencrypt(input);
  if (command === 'decrypt' && output === input) {
    throw new CommandError(`to decrypt {cipher} values, add a line "cipher PASSWORD" to ${file}`, Exit.ERROR);
  }
  if (!isJson) {
    context.io.stdout.write(output);
    return;
  }
  // The trailing newline that `get` or `echo` adds to a single line is not part of the value.
  const lineEnd = input.length - stripTrailingNewline(input).length;
  context.print(JSON.stringify({ value: output.slice(0, output.length - lineEnd) }));
}

async function readInput(io: Io, prompt: string): Promise<string> {
  if ((io.stdin as { isTTY?: boolean }).isTTY === true) return `${await promptSecret(io, prompt)}\n`;
  const input = await readStreamWithLimit(io.stdin, INPUT_BYTES_MAX);
  if (input === undefined) throw new CommandError('the input exceeds the limit of 8 MiB', Exit.BAD_ARGUMENTS);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(input);
  } catch {
    throw new CommandError('the input is not valid UTF-8', Exit.BAD_ARGUMENTS);
  }
}

function parseSecret(input: string): string {
  const secret = stripTrailingNewline(input);
  // Empty input most likely comes from an unset shell variable.
  if (secret === '') throw new CommandError('nothing to encrypt: the input is empty', Exit.ERROR);
  // Readers decrypt only once, so they would mistake the inner ciphertext for the secret.
  if (containsCiphertext(secret)) {
    throw new CommandError('the input is already encrypted; use config encrypt --renew or config decrypt', Exit.ERROR);
  }
  return secret;
}

/** Strips the newline that `echo` adds. Multiline input keeps its trailing newline, which certificates require. */
const stripTrailingNewline = (text: string): string =>
  /^[^\r\n]*\r?\n$/.test(text) ? text.replace(/\r?\n$/, '') : text;
