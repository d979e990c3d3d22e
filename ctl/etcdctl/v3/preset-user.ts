/**
 * Users with a role preset. The auth API has no transactions, so each step is idempotent and an interrupted command can
 * be rerun. Nothing is revoked, because running applications may depend on existing permissions.
 */
import { prefixRange } from '../../../client/kv/key.ts';
import { BACKUP_ROLE } from '../../../core/auth/permit.ts';
import { type ErrorCode, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type AuthUserAddRequest, type Permission, PermissionType } from '../../../core/wire/messages.ts';
import { BASE_PRESETS, type Grant, listAddedGrants, type Preset } from '../../../model/access/presets.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import type { ScopedPreset } from './preset-flags.ts';
import { inferScope } from './preset-scope.ts';

const { READ, WRITE, READWRITE } = PermissionType.values;
const PERMISSION_TYPES = { read: READ, write: WRITE, readwrite: READWRITE };

export function formatPresetRole(preset: Preset, user: string): string {
  return preset === 'backup' ? BACKUP_ROLE : `roster:${preset}:${user}`;
}

/**
 * Creates the user and the role, which the caller then grants. `describeUser` may prompt for a password, and is called
 * only for a new user.
 */
export async function preparePresetUser(
  context: Context,
  name: string,
  { preset, grants, hasScope }: ScopedPreset,
  describeUser: () => Promise<Partial<AuthUserAddRequest>>,
): Promise<{ role: string; outcome: string }> {
  const { client, call } = context;
  const role = formatPresetRole(preset, name);
  const existing = await client.call(rpcs.userGet, { name }, call).catch(ignoreErrorCode('UserNotFound'));
  if (existing === undefined && role !== BACKUP_ROLE) await checkLeftoverRole(context, role, grants);
  if (existing === undefined) await client.call(rpcs.userAdd, await describeUser(), call);
  else context.warn(`User ${name} already exists, and keeps its password and roles`);
  const inherited = hasScope ? undefined : await inheritScope(context, name, preset, existing?.roles ?? []);
  await ensureRole(context, role, inherited ?? grants.map(toPermission));
  const outcome = existing === undefined ? `User ${name} created with role ${role}` : `User ${name} has role ${role}`;
  return { role, outcome };
}

/** Without this, upgrading a renderer that is limited to some services or nodes would give it access to all. */
async function inheritScope(
  context: Context,
  name: string,
  preset: Preset,
  roles: readonly string[],
): Promise<Permission[] | undefined> {
  const base = BASE_PRESETS[preset];
  const role = base && formatPresetRole(base, name);
  if (role === undefined || !roles.includes(role)) return undefined;
  const { perm } = await context.client.call(rpcs.roleGet, { role }, context.call);
  context.warn(`The new role has the same scope as ${role}`);
  return [...perm, ...listAddedGrants(preset, inferScope(perm) ?? { service: [] }).map(toPermission)];
}

/** A role outlives its user, and a new user with the same name must not inherit a wider scope. */
async function checkLeftoverRole({ client, call }: Context, role: string, grants: readonly Grant[]): Promise<void> {
  const leftover = await client.call(rpcs.roleGet, { role }, call).catch(ignoreErrorCode('RoleNotFound'));
  const desired = grants.map(toPermission);
  if (leftover === undefined || leftover.perm.every((perm) => isCoveredBy(perm, desired))) return;
  throw new CommandError(`role ${role} exists with other permissions; delete it first`, Exit.ERROR);
}

async function ensureRole(context: Context, role: string, desired: readonly Permission[]): Promise<void> {
  const { client, call } = context;
  await client.call(rpcs.roleAdd, { name: role }, call).catch(ignoreErrorCode('RoleAlreadyExist'));
  const { perm: granted } = await client.call(rpcs.roleGet, { role }, call);
  for (const perm of desired) {
    if (!isCoveredBy(perm, granted)) await client.call(rpcs.roleGrantPermission, { name: role, perm }, call);
  }
  if (granted.every((perm) => isCoveredBy(perm, desired))) return;
  context.warn(`Warning: role ${role} keeps its earlier, additional permissions`);
  context.warn('hint: to remove them, delete the role and repeat this command');
}

function toPermission({ prefix, access }: Grant): Permission {
  return { permType: PERMISSION_TYPES[access], ...prefixRange(prefix) };
}

function isCoveredBy({ key, range_end, permType }: Permission, list: readonly Permission[]): boolean {
  return list.some(
    (other) =>
      other.key === key &&
      other.range_end === range_end &&
      (other.permType === permType || other.permType === READWRITE),
  );
}

function ignoreErrorCode(code: ErrorCode): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof RosterError && error.code === code) return undefined;
    throw error;
  };
}
