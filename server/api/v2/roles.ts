/** /v2/auth/roles (etcd: v2http.authHandler), built on the Auth RPCs. Each role change is a separate log entry. */

import { ROOT_ROLE } from '../../../core/auth/permit.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { type AdminRequest, HttpRefusal } from './admin.ts';
import { NO_PATTERNS, type Patterns, patternsOf, ROOT_PATTERNS, rangeOf, typeOf } from './patterns.ts';

export interface ShownRole {
  readonly role: string;
  readonly permissions: {
    readonly kv: { readonly read: readonly string[] | null; readonly write: readonly string[] | null };
  };
}

type Outcome = Response | HttpRefusal | RosterError;

export function shownRole(role: string, { read, write }: Patterns): ShownRole {
  const orNull = (list: readonly string[]) => (list.length === 0 ? null : list);
  return { role, permissions: { kv: { read: orNull(read), write: orNull(write) } } };
}

/** Returns the role's permissions, or undefined if there is no such role. The root role always exists. */
export async function patternsOfRole(request: AdminRequest, role: string): Promise<Patterns | undefined | RosterError> {
  if (role === ROOT_ROLE) return ROOT_PATTERNS;
  const got = await request.rpc(rpcs.roleGet, { role });
  if (!(got instanceof RosterError)) return patternsOf(got.perm);
  return got.code === 'RoleNotFound' ? undefined : got;
}

export async function listRoles(request: AdminRequest): Promise<Outcome> {
  const listed = await request.rpc(rpcs.roleList);
  if (listed instanceof RosterError) return listed;
  const roles: ShownRole[] = [];
  for (const name of [...new Set([...listed.roles, ROOT_ROLE])].sort()) {
    const patterns = await patternsOfRole(request, name);
    if (patterns instanceof RosterError) return patterns;
    if (patterns !== undefined) roles.push(shownRole(name, patterns));
  }
  return request.json({ roles });
}

export async function ofRole(request: AdminRequest, role: string): Promise<Outcome> {
  const known = await patternsOfRole(request, role);
  if (known instanceof RosterError) return known;
  if (request.method === 'GET') {
    return known === undefined ? noSuchRole(role) : request.json(shownRole(role, known));
  }
  return request.method === 'PUT' ? put(request, role, known) : remove(request, role, known);
}

async function put(request: AdminRequest, role: string, known: Patterns | undefined): Promise<Outcome> {
  const body = await request.body();
  if (body === undefined) return new HttpRefusal(400, 'Invalid JSON in request body.');
  if (body.role !== role) return new HttpRefusal(400, 'Role JSON name does not match the name in the URL');
  const [given, grant, revoke] = [body.permissions, body.grant, body.revoke].map(readPatterns);
  if (given === undefined || grant === undefined || revoke === undefined) {
    return new HttpRefusal(
      400,
      'patterns must start with a slash: /a matches one key, /a* matches all keys with that prefix',
    );
  }
  if (isEmpty(grant) && isEmpty(revoke)) return create(request, role, known, given);
  if (!isEmpty(given)) return new HttpRefusal(400, 'Role JSON contains both permissions and grant/revoke');
  return update(request, role, known, grant, revoke);
}

async function create(
  request: AdminRequest,
  role: string,
  known: Patterns | undefined,
  given: Patterns,
): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRole();
  if (known !== undefined) return new HttpRefusal(409, `auth: Role ${role} already exists.`);
  const added = await request.rpc(rpcs.roleAdd, { name: role });
  if (added instanceof RosterError) return added;
  const refusal = await change(request, role, NO_PATTERNS, given);
  return refusal ?? request.json(shownRole(role, given), 201);
}

async function update(
  request: AdminRequest,
  role: string,
  known: Patterns | undefined,
  grant: Patterns,
  revoke: Patterns,
): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRole();
  if (known === undefined) return noSuchRole(role);
  for (const kind of ['read', 'write'] as const) {
    const twice = grant[kind].find((pattern) => known[kind].includes(pattern));
    if (twice !== undefined) return new HttpRefusal(409, `auth: Granting duplicate ${kind} permission ${twice}`);
  }
  const merged = {
    read: merge(known.read, grant.read, revoke.read),
    write: merge(known.write, grant.write, revoke.write),
  };
  if (merged.read.join() === known.read.join() && merged.write.join() === known.write.join()) {
    return new HttpRefusal(400, 'auth: Role not updated. Use grant/revoke to update the role.');
  }
  const refusal = await change(request, role, known, merged);
  return refusal ?? request.json(shownRole(role, merged));
}

/** Changes the role's permissions from `from` to `to`, pattern by pattern. */
async function change(
  request: AdminRequest,
  role: string,
  from: Patterns,
  to: Patterns,
): Promise<RosterError | undefined> {
  for (const pattern of new Set([...from.read, ...from.write, ...to.read, ...to.write])) {
    const permType = typeOf(pattern, to);
    if (permType === typeOf(pattern, from)) continue;
    const range = rangeOf(pattern)!;
    const result =
      permType === undefined
        ? await request.rpc(rpcs.roleRevokePermission, { role, ...range })
        : await request.rpc(rpcs.roleGrantPermission, { name: role, perm: { permType, ...range } });
    if (result instanceof RosterError) return result;
  }
  return undefined;
}

async function remove(request: AdminRequest, role: string, known: Patterns | undefined): Promise<Outcome> {
  if (role === ROOT_ROLE) return rootRole();
  if (known === undefined) return new HttpRefusal(404, `auth: Role ${role} doesn't exist.`);
  const result = await request.rpc(rpcs.roleDelete, { role });
  return result instanceof RosterError ? result : request.done();
}

function merge(known: readonly string[], grant: readonly string[], revoke: readonly string[]): string[] {
  return [...new Set([...known, ...grant])].filter((pattern) => !revoke.includes(pattern)).sort();
}

function rootRole(): HttpRefusal {
  return new HttpRefusal(403, 'auth: Cannot modify role root: is root role.');
}

export function noSuchRole(role: string): HttpRefusal {
  return new HttpRefusal(404, `auth: Role ${role} does not exist.`);
}

function isEmpty({ read, write }: Patterns): boolean {
  return read.length === 0 && write.length === 0;
}

/** Reads `{"kv":{"read":[],"write":[]}}`. Returns undefined if a pattern is invalid. */
function readPatterns(value: unknown): Patterns | undefined {
  const kv = (value as { kv?: { read?: unknown; write?: unknown } } | undefined)?.kv;
  const read = readList(kv?.read);
  const write = readList(kv?.write);
  return read === undefined || write === undefined ? undefined : { read, write };
}

function readList(value: unknown): string[] | undefined {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value) || !value.every((each) => typeof each === 'string' && rangeOf(each) !== undefined)) {
    return undefined;
  }
  return [...new Set(value as string[])].map((each) => (each === '*' ? '/*' : each)).sort();
}
