/** Users, roles, and permissions. */
import { type Bytes, fromText, prefixEnd } from './bytes.ts';
import { rpc } from './session.ts';

export type PermissionType = 'READ' | 'WRITE' | 'READWRITE';

export interface RangePermission {
  readonly right: PermissionType;
  readonly key: Bytes;
  /** End of the range. An empty string matches only `key`; '\0' matches all keys from `key` onward. */
  readonly end: Bytes;
}

export interface UsersAndRoles {
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
  readonly roles: readonly { readonly name: string; readonly permissions: readonly RangePermission[] }[];
}

interface WirePermission {
  readonly permType?: PermissionType;
  readonly key?: string;
  readonly range_end?: string;
}

export async function readAccess(): Promise<UsersAndRoles> {
  const [{ users = [] }, { roles = [] }] = await Promise.all([
    rpc<{ users?: readonly string[] }>('auth/user/list'),
    rpc<{ roles?: readonly string[] }>('auth/role/list'),
  ]);
  return {
    users: await readEach(users, async (name) => {
      const { roles: own = [] } = await rpc<{ roles?: string[] }>('auth/user/get', { name });
      return { name, roles: own };
    }),
    roles: await readEach(roles, async (name) => {
      const { perm = [] } = await rpc<{ perm?: readonly WirePermission[] }>('auth/role/get', { role: name });
      return { name, permissions: perm.map(decodePermission) };
    }),
  };
}

/** Maximum number of concurrent requests. A cluster can have thousands of users. */
const CONCURRENCY = 6;

/** Returns the results in the same order as `names`. */
async function readEach<T>(names: readonly string[], read: (name: string) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  let next = 0;
  const readNext = async (): Promise<void> => {
    for (let i = next++; i < names.length; i = next++) results[i] = await read(names[i]!);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, readNext));
  return results;
}

function decodePermission({ permType = 'READ', key = '', range_end = '' }: WirePermission): RangePermission {
  return { right: permType, key: atob(key), end: atob(range_end) };
}

interface PermittedKeys {
  readonly key: Bytes;
  readonly end: Bytes;
}

export const keyRange = (text: string): PermittedKeys => ({ key: fromText(text), end: '' });

/** Returns the range of all keys with the prefix `text`. */
export function prefixRange(text: string): PermittedKeys {
  const prefix = fromText(text);
  return prefix === '' ? { key: '\0', end: '\0' } : { key: prefix, end: prefixEnd(prefix) };
}

/** Returns the role that grants `right` on `key`, or undefined if none does. The `root` role grants everything. */
export function findGrantingRole(
  { users, roles }: UsersAndRoles,
  user: string,
  right: 'READ' | 'WRITE',
  key: Bytes,
): string | undefined {
  const userRoles = users.find(({ name }) => name === user)?.roles ?? [];
  if (userRoles.includes('root')) return 'root';
  const covers = (permission: RangePermission) =>
    (permission.right === 'READWRITE' || permission.right === right) &&
    (permission.end === ''
      ? permission.key === key
      : key >= permission.key && (permission.end === '\0' || key < permission.end));
  return roles.find(({ name, permissions }) => userRoles.includes(name) && permissions.some(covers))?.name;
}
