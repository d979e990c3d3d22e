/** The v2 `user`, `role` and `auth` commands. */
import type { Command } from 'commander';
import { readUserAndPassword } from '../../connection/credentials.ts';
import { type Context, PlainError } from '../../context/context.ts';
import { promptSecret } from '../../input/prompt.ts';
import { extractErrorMessage, parseJsonResponse, type V2HttpRequest } from './client.ts';
import { getStore } from './current-store.ts';
import { V2ExitCode } from './exit.ts';

interface Role {
  role: string;
  permissions: { kv: { read: string[] | null; write: string[] | null } };
}

interface User {
  user: string;
  roles: (Role | string)[] | null;
}

export function addAuthCommands(program: Command, context: Context): void {
  const user = program.command('user').description('Manages users and their roles');
  const subcommand = (parent: Command, name: string, usage: string, description: string) =>
    parent.command(`${name} [args...]`).usage(usage).description(description);
  subcommand(user, 'add', '<user>', 'Adds a new user').action((args: string[]) => addUser(context, args));
  subcommand(user, 'get', '<user>', 'Gets details for a user').action((args: string[]) => getUser(context, args));
  subcommand(user, 'list', '', 'Lists all current users').action((args: string[]) => listUsers(context, args));
  subcommand(user, 'remove', '<user>', 'Removes a user account').action((args: string[]) => removeUser(context, args));
  for (const verb of ['grant', 'revoke'] as const) {
    subcommand(
      user,
      verb,
      '--roles <list> <user>',
      verb === 'grant' ? 'Grants roles to a user' : 'Revokes roles from a user',
    )
      .option(
        '--roles <list>',
        'list of roles to grant or revoke',
        (text, all: string[]) => [...all, ...text.split(',')],
        [],
      )
      .action((args: string[], flags: { roles: string[] }) => changeRoles(context, verb, args, flags.roles));
  }
  subcommand(user, 'passwd', '<user>', 'Changes the password of a user').action((args: string[]) =>
    changePassword(context, args),
  );
  addRoleCommands(program, context);
  const auth = program.command('auth').description('Enables or disables authentication');
  auth
    .command('enable')
    .description('Enables authentication')
    .action(() => toggleAuth(context, 'PUT', 'Authentication Enabled'));
  auth
    .command('disable')
    .description('Disables authentication')
    .action(() => toggleAuth(context, 'DELETE', 'Authentication Disabled'));
}

const usageError = (text: string) => new PlainError(text, V2ExitCode.BAD_ARGUMENTS);

/** Calls /v2/auth and returns the parsed response body. Throws if the request fails. */
async function callAuth(context: Context, request: V2HttpRequest): Promise<unknown> {
  const reply = await getStore(context).call(request);
  if (reply.status !== 200 && reply.status !== 201) throw usageError(extractErrorMessage(reply));
  return reply.text.trim() === '' ? undefined : parseJsonResponse(reply);
}

async function toggleAuth(context: Context, method: 'PUT' | 'DELETE', message: string): Promise<void> {
  await callAuth(context, { method, path: '/v2/auth/enable' });
  context.print(message);
}

const userPath = (name: string) => `/v2/auth/users/${encodeURIComponent(name)}`;
const rolePath = (name: string) => `/v2/auth/roles/${encodeURIComponent(name)}`;

function requireName(args: readonly string[], label: string): string {
  if (args.length !== 1) throw usageError(`Please provide a ${label}`);
  return args[0]!;
}

async function exists(context: Context, path: string): Promise<boolean> {
  return (await getStore(context).call({ method: 'GET', path })).status === 200;
}

async function addUser(context: Context, args: readonly string[]): Promise<void> {
  const text = requireName(args, 'username');
  const name = text.split(':')[0]!;
  if (await exists(context, userPath(name))) throw usageError(`User ${name} already exists`);
  const { user, password } = await readUserAndPassword(context.io, text, 'New password: ');
  await callAuth(context, { method: 'PUT', path: userPath(user), body: { user, password } });
  context.print(`User ${user} created`);
}

async function getUser(context: Context, args: readonly string[]): Promise<void> {
  const name = requireName(args, 'username');
  const { user, roles } = (await callAuth(context, { method: 'GET', path: userPath(name) })) as User;
  context.print(`User: ${user}`);
  const names = (roles ?? []).map((role) => (typeof role === 'string' ? role : role.role));
  context.print(`Roles: ${names.map((role) => ` ${role}`).join('')}`);
}

async function listUsers(context: Context, args: readonly string[]): Promise<void> {
  if (args.length > 0) throw usageError('No arguments accepted');
  const { users } = (await callAuth(context, { method: 'GET', path: '/v2/auth/users' })) as { users: User[] | null };
  for (const { user } of users ?? []) context.print(user);
}

async function removeUser(context: Context, args: readonly string[]): Promise<void> {
  const name = requireName(args, 'username');
  await callAuth(context, { method: 'DELETE', path: userPath(name) });
  context.print(`User ${name} removed`);
}

async function changeRoles(
  context: Context,
  verb: 'grant' | 'revoke',
  args: readonly string[],
  roles: readonly string[],
): Promise<void> {
  if (roles.length === 0) throw usageError('No roles specified; please use `--roles`');
  const user = requireName(args, 'username');
  await callAuth(context, { method: 'GET', path: userPath(user) });
  await callAuth(context, { method: 'PUT', path: userPath(user), body: { user, [verb]: roles } });
  context.print(`User ${user} updated`);
}

async function changePassword(context: Context, args: readonly string[]): Promise<void> {
  const user = requireName(args, 'username');
  await callAuth(context, { method: 'GET', path: userPath(user) });
  const password = await promptSecret(context.io, 'New password: ');
  await callAuth(context, { method: 'PUT', path: userPath(user), body: { user, password } });
  context.print('Password updated');
}

interface PermissionFlags {
  path: string;
  read?: boolean;
  write?: boolean;
  readwrite?: boolean;
}

function addRoleCommands(program: Command, context: Context): void {
  const role = program.command('role').description('Manages roles and their permissions');
  const subcommand = (name: string, usage: string, description: string) =>
    role.command(`${name} [args...]`).usage(usage).description(description);
  subcommand('add', '<role>', 'Adds a new role').action(async (args: string[]) => {
    const name = requireName(args, 'role name');
    if (await exists(context, rolePath(name))) throw usageError(`Role ${name} already exists`);
    const body = { role: name, permissions: { kv: { read: null, write: null } } };
    await callAuth(context, { method: 'PUT', path: rolePath(name), body });
    context.print(`Role ${name} created`);
  });
  subcommand('get', '<role>', 'Gets details for a role').action((args: string[]) => getRole(context, args));
  subcommand('list', '', 'Lists all roles').action(async (args: string[]) => {
    if (args.length > 0) throw usageError('No arguments accepted');
    const { roles } = (await callAuth(context, { method: 'GET', path: '/v2/auth/roles' })) as { roles: Role[] | null };
    for (const found of roles ?? []) context.print(found.role);
  });
  subcommand('remove', '<role>', 'Removes a role and revokes it from all users').action(async (args: string[]) => {
    const name = requireName(args, 'role name');
    await callAuth(context, { method: 'DELETE', path: rolePath(name) });
    context.print(`Role ${name} removed`);
  });
  for (const verb of ['grant', 'revoke'] as const) {
    const description = verb === 'grant' ? 'Grants a role access to a path' : "Revokes a role's access to a path";
    subcommand(verb, '--path <path> --read|--write|--readwrite <role>', description)
      .option('--path <path>', 'key path that the permission applies to; can end with the * wildcard', '')
      .option('--read', 'read-only access')
      .option('--write', 'write-only access')
      .option('--readwrite', 'read-write access')
      .action((args: string[], flags: PermissionFlags) => changePermission(context, verb, args, flags));
  }
}

async function getRole(context: Context, args: readonly string[]): Promise<void> {
  const { role, permissions } = (await callAuth(context, {
    method: 'GET',
    path: rolePath(requireName(args, 'role name')),
  })) as Role;
  context.print(`Role: ${role}`);
  context.print('KV Read:');
  for (const path of permissions.kv.read ?? []) context.print(`\t${path}`);
  context.print('KV Write:');
  for (const path of permissions.kv.write ?? []) context.print(`\t${path}`);
}

/** Like Go's path.Clean, but keeps a trailing slash. */
function canonicalizePath(path: string): string {
  const segments = path.split('/').filter((segment) => segment !== '' && segment !== '.');
  return `/${segments.join('/')}${path.endsWith('/') && segments.length > 0 ? '/' : ''}`;
}

async function changePermission(
  context: Context,
  verb: 'grant' | 'revoke',
  args: readonly string[],
  { path, read, write, readwrite }: PermissionFlags,
): Promise<void> {
  if (path === '') throw usageError('No path specified; please use `--path`');
  if (canonicalizePath(path) !== path)
    throw usageError(`Not canonical path; please use \`--path=${canonicalizePath(path)}\``);
  if ([read, write, readwrite].filter(Boolean).length !== 1) {
    throw usageError('Please specify exactly one of --read, --write or --readwrite');
  }
  const role = requireName(args, 'role name');
  await callAuth(context, { method: 'GET', path: rolePath(role) });
  const kv = { read: write ? null : [path], write: read ? null : [path] };
  await callAuth(context, { method: 'PUT', path: rolePath(role), body: { role, [verb]: { kv } } });
  context.print(`Role ${role} updated`);
}
