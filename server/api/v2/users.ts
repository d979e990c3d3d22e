/** /v2/auth/users (etcd: v2http.authHandler), built on the Auth RPCs. Each user change is a separate log entry. */

import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { AdminError, type AdminRequest } from './admin.ts';
import { fetchRolePatterns, roleNotFoundError, toV2Role, type V2Role } from './roles.ts';

/** The v2 API automatically grants the root role when it creates a user with this name. */
export const ROOT_USER = 'root';

type Outcome = Response | AdminError | RosterError;

interface UserBody {
  readonly user: string;
  readonly password: string;
  readonly roles: readonly string[];
  readonly grant: readonly string[];
  readonly revoke: readonly string[];
}

export async function listUsers(request: AdminRequest): Promise<Outcome> {
  const listed = await request.rpc(rpcs.userList);
  if (listed instanceof RosterError) return listed;
  const users: object[] = [];
  for (const user of listed.users) {
    const roles = await fetchUserRoles(request, user);
    if (roles instanceof RosterError) return roles;
    if (roles !== undefined) users.push(await buildV2User(request, user, roles));
  }
  return request.json({ users: users.length === 0 ? null : users });
}

export async function handleUser(request: AdminRequest, user: string): Promise<Outcome> {
  const roles = await fetchUserRoles(request, user);
  if (roles instanceof RosterError) return roles;
  if (request.method === 'GET') {
    return roles === undefined ? userNotFoundError(user) : request.json(await buildV2User(request, user, roles));
  }
  return request.method === 'PUT' ? putUser(request, user, roles) : deleteUser(request, user, roles);
}

/** Returns the names of the user's roles, or undefined if there is no such user. */
async function fetchUserRoles(
  request: AdminRequest,
  name: string,
): Promise<readonly string[] | undefined | RosterError> {
  const response = await request.rpc(rpcs.userGet, { name });
  if (!(response instanceof RosterError)) return response.roles;
  return response.code === 'UserNotFound' ? undefined : response;
}

/** Omits roles that have since been deleted. */
async function buildV2User(request: AdminRequest, user: string, names: readonly string[]): Promise<object> {
  const roles: V2Role[] = [];
  for (const name of names) {
    const patterns = await fetchRolePatterns(request, name);
    if (patterns !== undefined && !(patterns instanceof RosterError)) roles.push(toV2Role(name, patterns));
  }
  return roles.length === 0 ? { user } : { user, roles };
}

async function putUser(
  request: AdminRequest,
  user: string,
  currentRoles: readonly string[] | undefined,
): Promise<Outcome> {
  const body = parseUserBody(await request.body());
  if (body === undefined) return new AdminError(400, 'Invalid JSON in request body.');
  if (body.user !== user) return new AdminError(400, 'User JSON name does not match the name in the URL');
  const { roles, grant, revoke } = body;
  if (grant.length === 0 && revoke.length === 0) {
    if (currentRoles === undefined) return createUser(request, body);
    if (roles.length > 0) return new AdminError(409, `auth: User ${user} already exists.`);
  } else if (roles.length > 0) return new AdminError(400, 'User JSON contains both roles and grant/revoke');
  return currentRoles === undefined ? userNotFoundError(user) : updateUser(request, body, currentRoles);
}

async function createUser(request: AdminRequest, { user, password, roles }: UserBody): Promise<Outcome> {
  if (password === '') return new AdminError(400, `auth: Cannot create user ${user} with an empty password`);
  const rolesToGrant = user === ROOT_USER ? [...new Set([...roles, ROOT_ROLE])] : roles;
  const missing = await checkRolesExist(request, rolesToGrant);
  if (missing !== undefined) return missing;
  const added = await request.rpc(rpcs.userAdd, { name: user, password, options: undefined, hashedPassword: '' });
  if (added instanceof RosterError) return added;
  const error = await grantRoles(request, user, rolesToGrant);
  if (error !== undefined) return error;
  // etcd responds with 200 if the user is created with roles.
  return request.json({ user, roles: rolesToGrant.length === 0 ? null : rolesToGrant }, roles.length === 0 ? 201 : 200);
}

async function updateUser(request: AdminRequest, body: UserBody, currentRoles: readonly string[]): Promise<Outcome> {
  const { user, password, grant, revoke } = body;
  const duplicate = grant.find((role) => currentRoles.includes(role));
  if (duplicate !== undefined)
    return new AdminError(409, `auth: Granting duplicate role ${duplicate} for user ${user}`);
  const missing = await checkRolesExist(request, grant);
  if (missing !== undefined) return missing;
  const revoked = revoke.filter((role) => currentRoles.includes(role));
  if (password === '' && grant.length === 0 && revoked.length === 0) {
    return new AdminError(400, 'auth: User not updated. Use grant/revoke/password to update the user.');
  }
  if (password !== '') {
    const changed = await request.rpc(rpcs.userChangePassword, { name: user, password, hashedPassword: '' });
    if (changed instanceof RosterError) return changed;
  }
  const error = await grantRoles(request, user, grant);
  if (error !== undefined) return error;
  for (const role of revoked) {
    const result = await request.rpc(rpcs.userRevokeRole, { name: user, role });
    if (result instanceof RosterError) return result;
  }
  const roles = [...currentRoles.filter((role) => !revoked.includes(role)), ...grant];
  return request.json({ user, roles });
}

async function deleteUser(
  request: AdminRequest,
  user: string,
  currentRoles: readonly string[] | undefined,
): Promise<Outcome> {
  if (currentRoles === undefined) return new AdminError(404, `auth: User ${user} does not exist`);
  const result = await request.rpc(rpcs.userDelete, { name: user });
  if (result instanceof RosterError && result.code === 'InvalidAuthMgmt') {
    return new AdminError(403, 'auth: Cannot delete root user while auth is enabled.');
  }
  return result instanceof RosterError ? result : request.emptySuccess();
}

/**
 * Needed because v3 allows granting a role that does not exist, and would apply its permissions once the role is
 * created.
 */
async function checkRolesExist(
  request: AdminRequest,
  roles: readonly string[],
): Promise<AdminError | RosterError | undefined> {
  for (const role of roles) {
    const patterns = await fetchRolePatterns(request, role);
    if (patterns instanceof RosterError) return patterns;
    if (patterns === undefined) return roleNotFoundError(role);
  }
  return undefined;
}

async function grantRoles(
  request: AdminRequest,
  user: string,
  roles: readonly string[],
): Promise<RosterError | undefined> {
  for (const role of roles) {
    if (role === ROOT_ROLE) {
      const added = await request.rpc(rpcs.roleAdd, { name: ROOT_ROLE });
      if (added instanceof RosterError && added.code !== 'RoleAlreadyExist') return added;
    }
    const result = await request.rpc(rpcs.userGrantRole, { user, role });
    if (result instanceof RosterError) return result;
  }
  return undefined;
}

function userNotFoundError(user: string): AdminError {
  return new AdminError(404, `auth: User ${user} does not exist.`);
}

function parseUserBody(body: Record<string, unknown> | undefined): UserBody | undefined {
  if (body === undefined) return undefined;
  const { user, password = '' } = body;
  const [roles, grant, revoke] = [body.roles, body.grant, body.revoke].map(parseNames);
  if (typeof user !== 'string' || typeof password !== 'string') return undefined;
  if (roles === undefined || grant === undefined || revoke === undefined) return undefined;
  return { user, password, roles, grant, revoke };
}

function parseNames(value: unknown): readonly string[] | undefined {
  if (value === undefined || value === null) return [];
  return Array.isArray(value) && value.every((name) => typeof name === 'string') ? [...new Set(value)] : undefined;
}
