/** /v2/auth/users (etcd: v2http.authHandler), built on the Auth RPCs. Each user change is a separate log entry. */

import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type AdminRequest, HttpRefusal } from './admin.ts';
import { noSuchRole, patternsOfRole, type ShownRole, shownRole } from './roles.ts';

/** The v2 API automatically grants the root role when it creates a user with this name. */
export const ROOT_USER = 'root';

type Outcome = Response | HttpRefusal | RosterError;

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
    const roles = await rolesOf(request, user);
    if (roles instanceof RosterError) return roles;
    if (roles !== undefined) users.push(await withRoles(request, user, roles));
  }
  return request.json({ users: users.length === 0 ? null : users });
}

export async function ofUser(request: AdminRequest, user: string): Promise<Outcome> {
  const roles = await rolesOf(request, user);
  if (roles instanceof RosterError) return roles;
  if (request.method === 'GET') {
    return roles === undefined ? noSuchUser(user) : request.json(await withRoles(request, user, roles));
  }
  return request.method === 'PUT' ? put(request, user, roles) : remove(request, user, roles);
}

/** Returns the names of the user's roles, or undefined if there is no such user. */
async function rolesOf(request: AdminRequest, name: string): Promise<readonly string[] | undefined | RosterError> {
  const got = await request.rpc(rpcs.userGet, { name });
  if (!(got instanceof RosterError)) return got.roles;
  return got.code === 'UserNotFound' ? undefined : got;
}

/** Omits roles that have since been deleted. */
async function withRoles(request: AdminRequest, user: string, names: readonly string[]): Promise<object> {
  const roles: ShownRole[] = [];
  for (const name of names) {
    const patterns = await patternsOfRole(request, name);
    if (patterns !== undefined && !(patterns instanceof RosterError)) roles.push(shownRole(name, patterns));
  }
  return roles.length === 0 ? { user } : { user, roles };
}

async function put(request: AdminRequest, user: string, known: readonly string[] | undefined): Promise<Outcome> {
  const body = readUser(await request.body());
  if (body === undefined) return new HttpRefusal(400, 'Invalid JSON in request body.');
  if (body.user !== user) return new HttpRefusal(400, 'User JSON name does not match the name in the URL');
  const { roles, grant, revoke } = body;
  if (grant.length === 0 && revoke.length === 0) {
    if (known === undefined) return create(request, body);
    if (roles.length > 0) return new HttpRefusal(409, `auth: User ${user} already exists.`);
  } else if (roles.length > 0) return new HttpRefusal(400, 'User JSON contains both roles and grant/revoke');
  return known === undefined ? noSuchUser(user) : update(request, body, known);
}

async function create(request: AdminRequest, { user, password, roles }: UserBody): Promise<Outcome> {
  if (password === '') return new HttpRefusal(400, `auth: Cannot create user ${user} with an empty password`);
  const wanted = user === ROOT_USER ? [...new Set([...roles, ROOT_ROLE])] : roles;
  const missing = await firstMissing(request, wanted);
  if (missing !== undefined) return missing;
  const added = await request.rpc(rpcs.userAdd, { name: user, password, options: undefined, hashedPassword: '' });
  if (added instanceof RosterError) return added;
  const refusal = await grantAll(request, user, wanted);
  if (refusal !== undefined) return refusal;
  // etcd responds with 200 if the user is created with roles.
  return request.json({ user, roles: wanted.length === 0 ? null : wanted }, roles.length === 0 ? 201 : 200);
}

async function update(request: AdminRequest, body: UserBody, known: readonly string[]): Promise<Outcome> {
  const { user, password, grant, revoke } = body;
  const twice = grant.find((role) => known.includes(role));
  if (twice !== undefined) return new HttpRefusal(409, `auth: Granting duplicate role ${twice} for user ${user}`);
  const missing = await firstMissing(request, grant);
  if (missing !== undefined) return missing;
  const revoked = revoke.filter((role) => known.includes(role));
  if (password === '' && grant.length === 0 && revoked.length === 0) {
    return new HttpRefusal(400, 'auth: User not updated. Use grant/revoke/password to update the user.');
  }
  if (password !== '') {
    const changed = await request.rpc(rpcs.userChangePassword, { name: user, password, hashedPassword: '' });
    if (changed instanceof RosterError) return changed;
  }
  const refusal = await grantAll(request, user, grant);
  if (refusal !== undefined) return refusal;
  for (const role of revoked) {
    const result = await request.rpc(rpcs.userRevokeRole, { name: user, role });
    if (result instanceof RosterError) return result;
  }
  const roles = [...known.filter((role) => !revoked.includes(role)), ...grant];
  return request.json({ user, roles });
}

async function remove(request: AdminRequest, user: string, known: readonly string[] | undefined): Promise<Outcome> {
  if (known === undefined) return new HttpRefusal(404, `auth: User ${user} does not exist`);
  const result = await request.rpc(rpcs.userDelete, { name: user });
  if (result instanceof RosterError && result.code === 'InvalidAuthMgmt') {
    return new HttpRefusal(403, 'auth: Cannot delete root user while auth is enabled.');
  }
  return result instanceof RosterError ? result : request.done();
}

/**
 * Needed because v3 allows granting a role that does not exist, and would apply its permissions once the role is
 * created.
 */
async function firstMissing(
  request: AdminRequest,
  roles: readonly string[],
): Promise<HttpRefusal | RosterError | undefined> {
  for (const role of roles) {
    const patterns = await patternsOfRole(request, role);
    if (patterns instanceof RosterError) return patterns;
    if (patterns === undefined) return noSuchRole(role);
  }
  return undefined;
}

async function grantAll(
  request: AdminRequest,
  user: string,
  roles: readonly string[],
): Promise<RosterError | undefined> {
  for (const role of roles) {
    if (role === ROOT_ROLE) {
      const made = await request.rpc(rpcs.roleAdd, { name: ROOT_ROLE });
      if (made instanceof RosterError && made.code !== 'RoleAlreadyExist') return made;
    }
    const result = await request.rpc(rpcs.userGrantRole, { user, role });
    if (result instanceof RosterError) return result;
  }
  return undefined;
}

function noSuchUser(user: string): HttpRefusal {
  return new HttpRefusal(404, `auth: User ${user} does not exist.`);
}

function readUser(body: Record<string, unknown> | undefined): UserBody | undefined {
  if (body === undefined) return undefined;
  const { user, password = '' } = body;
  const [roles, grant, revoke] = [body.roles, body.grant, body.revoke].map(names);
  if (typeof user !== 'string' || typeof password !== 'string') return undefined;
  if (roles === undefined || grant === undefined || revoke === undefined) return undefined;
  return { user, password, roles, grant, revoke };
}

function names(value: unknown): readonly string[] | undefined {
  if (value === undefined || value === null) return [];
  return Array.isArray(value) && value.every((each) => typeof each === 'string') ? [...new Set(value)] : undefined;
}
