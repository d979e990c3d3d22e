/** The `auth enable|disable|status` and `user add|delete|get|list|passwd|grant-role|revoke-role` commands. */

import type { Command } from 'commander';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AuthStatusResponse } from '../../../core/wire/messages.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createDefaultTrueOption } from '../../input/arguments.ts';
import { createLineReader } from '../../input/lines.ts';
import { expectArguments } from '../../input/numbers.ts';
import { promptNewPassword } from '../../input/prompt.ts';
import { expectText } from '../../input/raw-input.ts';
import { applyChange } from '../../output/apply-change.ts';
import { formatFieldLine, formatHeaderFields } from '../../output/fields.ts';
import { printResponse } from '../../output/print.ts';
import { addPresetFlags, type PresetFlags, parsePresetFlags } from './preset-flags.ts';
import { preparePresetUser } from './preset-user.ts';
import { printRole } from './role.ts';

interface AddFlags extends PresetFlags {
  interactive: boolean;
  newUserPassword: string;
  password?: boolean;
  noPassword?: boolean;
}

export function addUserCommands(program: Command, context: Context): void {
  addAuthCommands(program, context);
  const user = program.command('user').description('Manages users and their roles');
  const interactiveOption = () =>
    createDefaultTrueOption('--interactive', 'prompt for the password; set to false to read it from standard input');
  addPresetFlags(user.command('add [args...]'))
    .usage('<user name or user:password> [options]')
    .description('Adds a new user')
    .addOption(interactiveOption())
    .option('--new-user-password <password>', 'password for the new user, instead of a prompt', '')
    .option('--no-password', 'create a user without password (CN based auth only)')
    .addHelpText(
      'after',
      `
For an existing user or join pool, --preset adds the role. Without scope flags,
the load-balancer preset keeps the scope of the user's renderer preset.

Examples:
  $ rosterctl user add alice --interactive=false < password
  $ rosterctl user add web-ci --preset publisher --prefix /config/web/
  $ rosterctl user add renderer --preset load-balancer`,
    )
    .action((args: string[], flags: AddFlags) => add(context, args, flags));
  user
    .command('delete [args...]')
    .usage('<user name>')
    .description('Deletes a user account')
    .action((args: string[]) => remove(context, args));
  user
    .command('get [args...]')
    .usage('<user name> [options]')
    .description('Shows the roles of a user')
    .option('--detail', 'show permissions of roles granted to the user')
    .action((args: string[], flags: { detail?: boolean }) => get(context, args, flags.detail === true));
  user
    .command('list [args...]')
    .usage('')
    .description('Lists all users')
    .action((args: string[]) => list(context, args));
  user
    .command('passwd [args...]')
    .usage('<user name> [options]')
    .description('Changes password of user')
    .addOption(interactiveOption())
    .action((args: string[], flags: { interactive: boolean }) => changePassword(context, args, flags.interactive));
  user
    .command('grant-role [args...]')
    .usage('<user name> <role name>')
    .description('Gives a user the permissions of a role')
    .action((args: string[]) => grantRole(context, args));
  user
    .command('revoke-role [args...]')
    .usage('<user name> <role name>')
    .description('Revokes a role from a user')
    .action((args: string[]) => revokeRole(context, args));
}

function addAuthCommands(program: Command, context: Context): void {
  const auth = program.command('auth').description('Enables or disables authentication and shows its status');
  auth
    .command('enable [args...]')
    .usage('')
    .description('Enables authentication')
    .action((args: string[]) => enableAuth(context, args));
  auth
    .command('disable [args...]')
    .usage('')
    .description('Disables authentication')
    .action(async (args: string[]) => {
      expectArguments(args, 0, 'auth disable command does not accept any arguments');
      const hasTokens = await hasActiveTokens(context);
      await context.client.call(rpcs.authDisable, {}, context.call);
      context.print('Authentication Disabled');
      if (hasTokens)
        context.warn('Warning: members with --client-cert-optional now reject clients that have only a token');
    });
  auth
    .command('status [args...]')
    .usage('')
    .description('Returns authentication status')
    .action((args: string[]) => showAuthStatus(context, args));
}

async function enableAuth(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 0, 'auth enable command does not accept any arguments');
  const { client, call } = context;
  try {
    await client.call(rpcs.authEnable, {}, call);
  } catch (error) {
    if (!(error instanceof RosterError) || error.code !== 'RootRoleNotExist') throw error;
    await client.call(rpcs.roleAdd, { name: 'root' }, call);
    await client.call(rpcs.userGrantRole, { user: 'root', role: 'root' }, call);
    await client.call(rpcs.authEnable, {}, call);
  }
  context.print('Authentication Enabled');
}

async function showAuthStatus(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 0, 'auth status command does not accept any arguments');
  const message = await context.client.call(rpcs.authStatus, {}, context.call);
  const { header, enabled, authRevision } = message;
  printResponse(context, {
    type: AuthStatusResponse,
    message,
    simple: () => {
      context.print(`Authentication Status: ${enabled}`);
      context.print(`AuthRevision: ${authRevision}`);
    },
    fields: () => [
      ...formatHeaderFields(header),
      formatFieldLine('Enabled', enabled),
      formatFieldLine('AuthRevision', authRevision),
    ],
  });
}

async function add(context: Context, args: readonly string[], flags: AddFlags): Promise<void> {
  expectArguments(args, 1, 'user add command requires user name as its argument');
  const preset = parsePresetFlags(flags);
  const { name, password } = parseNewUser(args[0]!, flags);
  const describeUser = async () => ({
    name,
    password: password ?? (await readPassword(context, name, flags.interactive)),
    options: { no_password: flags.password === false },
  });
  if (preset === undefined) return applyChange(context, rpcs.userAdd, await describeUser(), `User ${name} created`);
  const { role, outcome } = await preparePresetUser(context, name, preset, describeUser);
  await applyChange(context, rpcs.userGrantRole, { user: name, role }, outcome);
}

function parseNewUser(text: string, flags: AddFlags): { name: string; password?: string } {
  if (flags.password === false) return { name: text, password: '' };
  if (flags.newUserPassword !== '') return { name: text, password: flags.newUserPassword };
  const colon = text.indexOf(':');
  if (colon === -1) return { name: text };
  if (colon === 0) throw new CommandError('empty user name is not allowed', Exit.BAD_ARGUMENTS);
  return { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

async function readPassword(context: Context, user: string, interactive: boolean): Promise<string> {
  if (interactive) return promptNewPassword(context.io, user);
  const lines = createLineReader(context.io.stdin);
  // Reads one word, like Go's Scanf.
  const word = (await lines.next())?.trim().split(/\s/)[0] ?? '';
  lines.close();
  return expectText(word);
}

async function remove(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'user delete command requires user name as its argument');
  await applyChange(context, rpcs.userDelete, { name: args[0]! }, `User ${args[0]} deleted`);
}

async function get(context: Context, args: readonly string[], detail: boolean): Promise<void> {
  expectArguments(args, 1, 'user get command requires user name as its argument');
  const name = args[0]!;
  const message = await context.client.call(rpcs.userGet, { name }, context.call);
  if (!detail) {
    printResponse(context, {
      type: rpcs.userGet.response,
      message,
      simple: () => {
        context.print(`User: ${name}`);
        context.print(`Roles:${message.roles.map((role) => ` ${role}`).join('')}`);
      },
    });
    return;
  }
  context.print(`User: ${name}`);
  for (const role of message.roles) {
    context.print('');
    printRole(context, role, await context.client.call(rpcs.roleGet, { role }, context.call));
  }
}

async function list(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 0, 'user list command requires no arguments');
  const message = await context.client.call(rpcs.userList, {}, context.call);
  printResponse(context, {
    type: rpcs.userList.response,
    message,
    simple: () => {
      for (const user of message.users) context.print(user);
    },
  });
}

async function changePassword(context: Context, args: readonly string[], interactive: boolean): Promise<void> {
  expectArguments(args, 1, 'user passwd command requires user name as its argument');
  const name = args[0]!;
  const password = await readPassword(context, name, interactive);
  const verify = () => verifyPassword(context, name, password);
  await applyChange(context, rpcs.userChangePassword, { name, password }, 'Password updated', verify);
}

/**
 * Like etcd, the cluster accepts but ignores a new password for a user created without one. The only way to detect this
 * is to authenticate.
 */
async function verifyPassword(context: Context, name: string, password: string): Promise<void> {
  // Use a separate client, because the password change may have invalidated this command's own credentials.
  const client = context.createClient({ credentials: {} });
  try {
    await client.call(rpcs.authenticate, { name, password }, context.call);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (error.code !== 'AuthFailed' && !error.message.includes('no password user')) {
      context.warn(`Warning: cannot test the password, which a --no-password user ignores: ${error.message}`);
      return;
    }
    const failure = new CommandError(`the password of user ${JSON.stringify(name)} has no effect`);
    failure.hint = 'a user that was added with --no-password cannot get one; delete the user and add it again';
    throw failure;
  } finally {
    client.close();
  }
}

async function grantRole(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 2, 'user grant command requires user name and role name as its argument');
  const [user, role] = args as [string, string];
  await applyChange(context, rpcs.userGrantRole, { user, role }, `Role ${role} is granted to user ${user}`);
}

async function revokeRole(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 2, 'user revoke-role requires user name and role name as its argument');
  const [name, role] = args as [string, string];
  await applyChange(context, rpcs.userRevokeRole, { name, role }, `Role ${role} is revoked from user ${name}`);
}

async function hasActiveTokens({ client, call }: Context): Promise<boolean> {
  // If this fails for another reason than an older store, the next call reports it.
  const credentials = await new CredentialCalls(client).list(call).catch(() => []);
  return credentials.some(({ revoked_ms }) => revoked_ms === 0);
}
