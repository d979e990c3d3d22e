/** /v2/auth/roles (etcd: v2http.authHandler), built on the Auth RPCs. Each role change is a separate log entry. */

import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AdminError, type AdminRequest } from './admin.ts';
import {
  NO_PATTERNS,
  type Patterns,
  parsePattern,
  ROOT_PATTERNS,
  resolvePermissionType,
  toPatterns,
} from './patterns.ts';

export interface V2Role {
  readonly role: string;
  readonly permissions: {
    readonly kv: { readonly read: readonly string[] | null; readonly write: readonly string[] | null };
  };
}

type Outcome = Response | AdminError | RosterError;

export function toV2Role(role: string, { read, write }: Patterns): V2Role {
  const orNull = (list: readonly string[]) => (list.length === 0 ? null : list);
  return { role, permissions: { kv: { read: orNull(read), write: orNull(write) } } };
}

/** Returns the role's permissions, or undefined if there is no such role. The root role always exists. */
export async function fetchRolePatterns(
  request: AdminRequest,
  role: string,
): Promise<Patterns | undefined | RosterError> {
  if (role === ROOT_ROLE) return ROOT_PATTERNS;
  const response = await request.rpc(rpcs.roleGet, { role });
  if (!(response instanceof RosterError)) return toPatterns(response.perm);
  return response.code === 'RoleNotFound' ? undefined : response;
}

export async function listRoles(request: AdminRequest): Promise<Outcome> {
  const listed = await request.rpc(rpcs.roleList);
  if (listed instanceof RosterError) return listed;
  const roles: V2Role[] = [];
  for (const name of [...new Set([...listed.roles, ROOT_ROLE])].sort()) {
    const patterns = await fetchRolePatterns(request, name);
    if (patterns instanceof RosterError) return patterns;
    if (patterns !== undefined) roles.push(toV2Role(name, patterns));
  }
  return request.json({ roles });
}

export async function handleRole(request: AdminRequest, role: string): Promise<Outcome> {
  const existing = await fetchRolePatterns(request, role);
  if (existing instanceof RosterError) return existing;
  if (request.method === 'GET') {
    return existing === undefined ? roleNotFoundError(role) : request.json(toV2Role(role, existing));
  }
  return request.method === 'PUT' ? putRole(request, role, existing) : deleteRole(request, role, existing);
}

async function putRole(request: AdminRequest, role: string, existing: Patterns | undefined): Promise<Outcome> {
  const body = await request.body();
  if (body === undefined) return new AdminError(400, 'Invalid JSON in request body.');
  if (body.role !== role) return new AdminError(400, 'Role JSON name does not match the name in the URL');
  const [permissions, grant, revoke] = [body.permissions, body.grant, body.revoke].map(parsePatterns);
  if (permissions === undefined || grant === undefined || revoke === undefined) {
    return new AdminError(
      400,
      'patterns must start with a slash: /a matches one key, /a* matches all keys with that prefix',
    );
  }
  if (isEmpty(grant) && isEmpty(revoke)) return createRole(request, role, existing, permissions);
  if (!isEmpty(permissions)) return new AdminError(400, 'Role JSON contains both permissions and grant/revoke');
  return updateRole(request, role, existing, grant, revoke);
}

async function createRole(
  request: AdminRequest,
  role: string,
  existing: Patterns | undefined,
  permissions: Patterns,
): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRoleImmutableError();
  if (existing !== undefined) return new AdminError(409, `auth: Role ${role} already exists.`);
  const added = await request.rpc(rpcs.roleAdd, { name: role });
  if (added instanceof RosterError) return added;
  const error = await applyPermissionChanges(request, role, NO_PATTERNS, permissions);
  return error ?? request.json(toV2Role(role, permissions), 201);
}

async function updateRole(
  request: AdminRequest,
  role: string,
  existing: Patterns | undefined,
  grant: Patterns,
  revoke: Patterns,
): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRoleImmutableError();
  if (existing === undefined) return roleNotFoundError(role);
  for (const kind of ['read', 'write'] as const) {
    const duplicate = grant[kind].find((pattern) => existing[kind].includes(pattern));
    if (duplicate !== undefined) return new AdminError(409, `auth: Granting duplicate ${kind} permission ${duplicate}`);
  }
  const merged = {
    read: mergePatterns(existing.read, grant.read, revoke.read),
    write: mergePatterns(existing.write, grant.write, revoke.write),
  };
  if (merged.read.join() === existing.read.join() && merged.write.join() === existing.write.join()) {
    return new AdminError(400, 'auth: Role not updated. Use grant/revoke to update the role.');
  }
  const error = await applyPermissionChanges(request, role, existing, merged);
  return error ?? request.json(toV2Role(role, merged));
}

/** Changes the role's permissions from `from` to `to`, pattern by pattern. */
async function applyPermissionChanges(
  request: AdminRequest,
  role: string,
  from: Patterns,
  to: Patterns,
): Promise<RosterError | undefined> {
  for (const pattern of new Set([...from.read, ...from.write, ...to.read, ...to.write])) {
    const permType = resolvePermissionType(pattern, to);
    if (permType === resolvePermissionType(pattern, from)) continue;
    const range = parsePattern(pattern)!;
    const result =
      permType === undefined
        ? await request.rpc(rpcs.roleRevokePermission, { role, ...range })
        : await request.rpc(rpcs.roleGrantPermission, { name: role, perm: { permType, ...range } });
    if (result instanceof RosterError) return result;
  }
  return undefined;
}

async function deleteRole(request: AdminRequest, role: string, existing: Patterns | undefined): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRoleImmutableError();
  if (existing === undefined) return new AdminError(404, `auth: Role ${role} doesn't exist.`);
  const result = await request.rpc(rpcs.roleDelete, { role });
  return result instanceof RosterError ? result : request.emptySuccess();
}

function mergePatterns(existing: readonly string[], grant: readonly string[], revoke: readonly string[]): string[] {
  return [...new Set([...existing, ...grant])].filter((pattern) => !revoke.includes(pattern)).sort();
}

function rootRoleImmutableError(): AdminError {
  return new AdminError(403, 'auth: Cannot modify role root: is root role.');
}

export function roleNotFoundError(role: string): AdminError {
  return new AdminError(404, `auth: Role ${role} does not exist.`);
}

function isEmpty({ read, write }: Patterns): boolean {
  return read.length === 0 && write.length === 0;
}

/** Reads `{"kv":{"read":[],"write":[]}}`. Returns undefined if a pattern is invalid. */
function parsePatterns(value: unknown): Patterns | undefined {
  const kv = (value as { kv?: { read?: unknown; write?: unknown } } | undefined)?.kv;
  const read = parsePatternList(kv?.read);
  const write = parsePatternList(kv?.write);
  return read === undefined || write === undefined ? undefined : { read, write };
}

function parsePatternList(value: unknown): string[] | undefined {
  if (value === undefined || value === null) return [];
  if (
    !Array.isArray(value) ||
    !value.every((pattern) => typeof pattern === 'string' && parsePattern(pattern) !== undefined)
  ) {
    return undefined;
  }
  return [...new Set(value as string[])].map((pattern) => (pattern === '*' ? '/*' : pattern)).sort();
}
