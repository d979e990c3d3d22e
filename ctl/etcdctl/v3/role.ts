/** The `role add|delete|get|list|grant-permission|revoke-permission` commands. */
import type { Command } from 'commander';
import { rpcs } from '../../../core/rpc/table.ts';
import { prefixEnd } from '../../../core/util/bytes.ts';
import { AuthRoleGetResponse, type Permission, PermissionType } from '../../../core/wire/messages.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { expectArguments } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';
import { applyChange } from '../../output/apply-change.ts';
import { formatFieldLine, formatHeaderFields, formatKeyField } from '../../output/fields.ts';
import { printResponse } from '../../output/print.ts';

interface RangeFlags {
  prefix?: boolean;
  fromKey?: boolean;
}

export function addRoleCommands(program: Command, context: Context): void {
  const role = program.command('role').description('Manages roles and their permissions');
  role
    .command('add [args...]')
    .usage('<role name>')
    .description('Adds a new role')
    .action((args: string[]) => {
      expectArguments(args, 1, 'role add command requires role name as its argument');
      return applyChange(context, rpcs.roleAdd, { name: args[0]! }, `Role ${args[0]} created`);
    });
  role
    .command('delete [args...]')
    .usage('<role name>')
    .description('Deletes a role, even if users have it')
    .action((args: string[]) => {
      expectArguments(args, 1, 'role delete command requires role name as its argument');
      return applyChange(context, rpcs.roleDelete, { role: args[0]! }, `Role ${args[0]} deleted`);
    });
  role
    .command('get [args...]')
    .usage('<role name>')
    .description('Shows the permissions of a role')
    .action(async (args: string[]) => {
      expectArguments(args, 1, 'role get command requires role name as its argument');
      printRole(context, args[0]!, await context.client.call(rpcs.roleGet, { role: args[0]! }, context.call));
    });
  role
    .command('list [args...]')
    .usage('')
    .description('Lists all roles')
    .action((args: string[]) => list(context, args));
  allowBinaryArgs(role.command('grant-permission [args...]'), { args: [2, 4] })
    .usage('[options] <role> <type> <key> [endkey]')
    .description('Gives a role access to a key or range')
    .option('--prefix', 'grant a prefix permission')
    .option('--from-key', 'grant a permission of keys that are greater than or equal to the given key')
    .addHelpText('after', '\nExample:\n  $ rosterctl role grant-permission app readwrite /app/ --prefix')
    .action((args: string[], flags: RangeFlags) => grantPermission(context, args, flags));
  allowBinaryArgs(role.command('revoke-permission [args...]'), { args: [1, 3] })
    .usage('[options] <role name> <key> [endkey]')
    .description('Revokes access to a key or range')
    .option('--prefix', 'revoke a prefix permission')
    .option('--from-key', 'revoke a permission of keys that are greater than or equal to the given key')
    .action((args: string[], flags: RangeFlags) => revokePermission(context, args, flags));
}

async function list(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 0, 'role list command requires no arguments');
  const message = await context.client.call(rpcs.roleList, {}, context.call);
  printResponse(context, {
    type: rpcs.roleList.response,
    message,
    simple: () => {
      for (const role of message.roles) context.print(role);
    },
    fields: () => [
      ...formatHeaderFields(message.header),
      `"Roles" :${message.roles.map((role) => ` ${goQuote(role)}`).join('')}`,
    ],
  });
}

const PERMISSION_TYPES = PermissionType.values;

export function printRole(context: Context, role: string, message: AuthRoleGetResponse): void {
  printResponse(context, {
    type: AuthRoleGetResponse,
    message,
    simple: () => {
      context.print(`Role ${role}`);
      context.print('KV Read:');
      for (const perm of message.perm)
        if (perm.permType !== PERMISSION_TYPES.WRITE) context.print(formatPermissionRange(perm));
      context.print('KV Write:');
      for (const perm of message.perm)
        if (perm.permType !== PERMISSION_TYPES.READ) context.print(formatPermissionRange(perm));
    },
    fields: () => [
      ...formatHeaderFields(message.header),
      ...message.perm.flatMap(({ permType, key, range_end }) => [
        formatFieldLine('PermType', ` ${Object.keys(PERMISSION_TYPES)[permType]}`),
        formatKeyField('Key', key),
        formatKeyField('RangeEnd', range_end),
      ]),
    ],
  });
}

function formatPermissionRange({ key, range_end: end }: Permission): string {
  const text = byteStringToText(key);
  if (end === '') return `\t${text}`;
  const range = end === '\0' ? `[${text}, <open ended>` : `[${text}, ${byteStringToText(end)})`;
  return `\t${range}${prefixEnd(key) === end ? ` (prefix ${text})` : ''}`;
}

const CONFLICTING_FLAGS_MESSAGE = '--from-key and --prefix flags are mutually exclusive';

function parsePermissionRange(args: readonly string[], flags: RangeFlags): { key: string; end: string } {
  const usageError = (text: string) => new CommandError(text, Exit.BAD_ARGUMENTS);
  const [key, end] = args as [string, string | undefined];
  if (end === undefined) {
    if (flags.fromKey && flags.prefix) throw usageError(CONFLICTING_FLAGS_MESSAGE);
    const bytes = textToByteString(key);
    if (flags.prefix) return bytes === '' ? { key: '\0', end: '\0' } : { key: bytes, end: prefixEnd(bytes) };
    if (flags.fromKey) return { key: bytes === '' ? '\0' : bytes, end: '\0' };
    return { key: bytes, end: '' };
  }
  if (flags.prefix) throw usageError('unexpected endkey argument with --prefix flag');
  if (flags.fromKey) throw usageError('unexpected endkey argument with --from-key flag');
  return { key: textToByteString(key), end: textToByteString(end) };
}

async function grantPermission(context: Context, args: readonly string[], flags: RangeFlags): Promise<void> {
  if (args.length < 3 || args.length > 4) {
    const text = 'role grant command requires role name, permission type, and key [endkey] as its argument';
    throw new CommandError(text, Exit.BAD_ARGUMENTS);
  }
  const [name, type] = args as [string, string];
  const permType = Object.entries(PERMISSION_TYPES).find(([word]) => word === type.toUpperCase())?.[1];
  if (permType === undefined) throw new CommandError(`invalid permission type: ${type}`, Exit.BAD_ARGUMENTS);
  const { key, end } = parsePermissionRange(args.slice(2), flags);
  const perm = { permType, key, range_end: end };
  await applyChange(context, rpcs.roleGrantPermission, { name, perm }, `Role ${name} updated`);
  if (end !== '' || !/[*/]$/.test(key)) return;
  const prefix = byteStringToText(key.replace(/\*$/, ''));
  context.warn(
    `hint: this permission covers a single key; to cover the whole prefix, grant ${prefix || "''"} --prefix`,
  );
}

async function revokePermission(context: Context, args: readonly string[], flags: RangeFlags): Promise<void> {
  if (args.length < 2 || args.length > 3) {
    const text = 'role revoke-permission command requires role name and key [endkey] as its argument';
    throw new CommandError(text, Exit.BAD_ARGUMENTS);
  }
  const role = args[0]!;
  const { key, end } = parsePermissionRange(args.slice(1), flags);
  const [from, to] = [byteStringToText(key), byteStringToText(end)];
  const target = end === '' ? `key ${from}` : `range [${from}, ${end === '\0' ? '<open ended>' : `${to})`}`;
  const confirmation = `Permission of ${target} is revoked from role ${role}`;
  await applyChange(context, rpcs.roleRevokePermission, { role, key, range_end: end }, confirmation);
}
