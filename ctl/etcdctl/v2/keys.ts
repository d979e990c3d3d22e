/** The v2 commands for keys and directories: set, mk, mkdir, setdir, update, updatedir, get, ls, rm, rmdir. */
import { trimEncryptedLine } from '../../../model/config/encrypted-value.ts';
import { buffer } from 'node:stream/consumers';
import type { Command } from 'commander';
import { bytesToText } from '../../../lib/text/byte-text.ts';
import type { Context } from '../../context/context.ts';
import { parseInteger } from '../../input/go-text.ts';
import { expectText } from '../../input/raw-input.ts';
import { getStore } from './current-store.ts';
import { badArgumentsError } from './exit.ts';
import {
  callKeys,
  createIsDirectoryError,
  keyPath,
  printEvent,
  printUnlessPlainDirectory,
  type V2JsonNode,
} from './keys-api.ts';

interface WriteFlags {
  ttl: string;
  swapWithValue?: string;
  swapWithIndex: string;
  inOrder?: boolean;
}

interface ListFlags {
  sort?: boolean;
  recursive?: boolean;
  p?: boolean;
  quorum?: boolean;
}

interface RemoveFlags {
  dir?: boolean;
  recursive?: boolean;
  withValue?: string;
  withIndex: string;
}

const TTL_OPTION = ['--ttl <seconds>', 'key time-to-live in seconds', '0'] as const;
const QUORUM_OPTION = ['-q, --quorum', 'require quorum for get request'] as const;

export function addKeyCommands(program: Command, context: Context): void {
  addWriteCommands(program, context);
  addDirectoryCommands(program, context);
  const subcommand = (name: string, usage: string, description: string) =>
    program.command(`${name} [args...]`).usage(usage).description(description);
  subcommand('get', '<key>', 'Retrieves the value of a key')
    .option('--sort', 'returns result in sorted order')
    .option(...QUORUM_OPTION)
    .action((args: string[], flags: ListFlags) => get(context, args, flags));
  subcommand('ls', '[key]', 'Retrieves a directory')
    .option('--sort', 'returns result in sorted order')
    .option('-r, --recursive', 'returns all key names recursively for the given path')
    .option('-p', 'append slash (/) to directories')
    .option(...QUORUM_OPTION)
    .action((args: string[], flags: ListFlags) => ls(context, args, flags));
  subcommand('rm', '<key>', 'Removes a key or a directory')
    .option('--dir', 'removes the key if it is an empty directory or a key-value pair')
    .option('-r, --recursive', 'removes the key and all child keys (if it is a directory)')
    .option('--with-value <value>', 'fail unless the key has this value')
    .option('--with-index <index>', 'fail unless the key was last modified at this index', '0')
    .action((args: string[], flags: RemoveFlags) => rm(context, args, flags));
  subcommand('rmdir', '<key>', 'Removes the key if it is an empty directory or a key-value pair').action(
    (args: string[]) => rm(context, args, { dir: true, withIndex: '0' }),
  );
}

function addWriteCommands(program: Command, context: Context): void {
  program
    .command('set [args...]')
    .usage('<key> <value>')
    .description('Sets the value of a key')
    .option(...TTL_OPTION)
    .option('--swap-with-value <value>', 'fail unless the key has this value')
    .option('--swap-with-index <index>', 'fail unless the key was last modified at this index', '0')
    .addHelpText('after', '\nExamples:\n  $ rosterctl set /app/port 8080 --ttl 60\n  $ rosterctl set -- /app/offset -1')
    .action(async (args: string[], flags: WriteFlags) => {
      const query = {
        ...(flags.swapWithValue && { prevValue: flags.swapWithValue }),
        ...nonZeroParam('prevIndex', flags.swapWithIndex),
      };
      await write(context, 'PUT', args, flags.ttl, query);
    });
  program
    .command('mk [args...]')
    .usage('<key> <value>')
    .description('Makes a new key with a given value')
    .option('--in-order', 'create in-order key under directory <key>')
    .option(...TTL_OPTION)
    .action(async (args: string[], flags: WriteFlags) => {
      if (flags.inOrder) await write(context, 'POST', args, flags.ttl, {});
      else await write(context, 'PUT', args, flags.ttl, { prevExist: 'false' });
    });
  program
    .command('update [args...]')
    .usage('<key> <value>')
    .description('Updates an existing key with a given value')
    .option(...TTL_OPTION)
    .action((args: string[], flags: WriteFlags) => write(context, 'PUT', args, flags.ttl, { prevExist: 'true' }));
}

function addDirectoryCommands(program: Command, context: Context): void {
  for (const [name, text, query] of [
    ['mkdir', 'Makes a new directory', { prevExist: 'false' }],
    ['setdir', 'Creates a new directory, or updates the TTL of an existing one', {}],
    ['updatedir', 'Updates an existing directory', { prevExist: 'true' }],
  ] as const) {
    program
      .command(`${name} [args...]`)
      .usage('<key>')
      .description(text)
      .option(...TTL_OPTION)
      .action(async (args: string[], flags: WriteFlags) => {
        const call = {
          method: 'PUT' as const,
          path: keyPath(requireKey(args)),
          query: { dir: 'true', ...query },
          form: nonZeroParam('ttl', flags.ttl),
        };
        printUnlessPlainDirectory(context, await callKeys(context, call));
      });
  }
}

function requireKey(args: readonly string[]): string {
  if (args[0] === undefined) throw badArgumentsError('key required');
  return args[0];
}

/** Parses `text` as an integer and returns it as a request parameter. Omits the parameter if the value is 0. */
function nonZeroParam(name: string, text: string): Record<string, string> {
  const value = parseInteger(text);
  if (typeof value !== 'bigint') throw badArgumentsError(`invalid value "${text}" for ${name}: ${value.complaint}`);
  return value === 0n ? {} : { [name]: String(value) };
}

async function write(
  context: Context,
  method: 'PUT' | 'POST',
  args: readonly string[],
  ttl: string,
  query: Record<string, string>,
): Promise<void> {
  const key = requireKey(args);
  const value = args[1] ?? expectText(bytesToText(trimEncryptedLine(await buffer(context.io.stdin))));
  if (args[1] === undefined && value === '') throw badArgumentsError('value required');
  const form = { value, ...nonZeroParam('ttl', ttl) };
  printEvent(context, await callKeys(context, { method, path: keyPath(key), query, form }));
}

async function get(context: Context, args: readonly string[], flags: ListFlags): Promise<void> {
  const key = requireKey(args);
  const query = { sorted: String(flags.sort === true), quorum: String(flags.quorum === true), recursive: 'false' };
  const event = await callKeys(context, { method: 'GET', path: keyPath(key), query });
  if (event.node.dir === true) throw createIsDirectoryError(event.node.key ?? key);
  printEvent(context, event);
}

async function ls(context: Context, args: readonly string[], flags: ListFlags): Promise<void> {
  const query = {
    sorted: String(flags.sort === true),
    quorum: String(flags.quorum === true),
    recursive: String(flags.recursive === true),
  };
  const event = await callKeys(context, { method: 'GET', path: keyPath(args[0] ?? '/'), query });
  if (getStore(context).settings.output !== 'simple') {
    printEvent(context, event);
    return;
  }
  if (event.node.dir !== true) context.print(event.node.key ?? '');
  for (const node of event.node.nodes ?? []) printTree(context, node, flags.p === true);
}

function printTree(context: Context, node: V2JsonNode, slash: boolean): void {
  context.print(`${node.key}${slash && node.dir === true ? '/' : ''}`);
  for (const child of node.nodes ?? []) printTree(context, child, slash);
}

async function rm(context: Context, args: readonly string[], flags: RemoveFlags): Promise<void> {
  const query = {
    ...(flags.dir && { dir: 'true' }),
    ...(flags.recursive && { recursive: 'true' }),
    ...(flags.withValue && { prevValue: flags.withValue }),
    ...nonZeroParam('prevIndex', flags.withIndex),
  };
  const event = await callKeys(context, { method: 'DELETE', path: keyPath(requireKey(args)), query });
  printUnlessPlainDirectory(context, event);
}
