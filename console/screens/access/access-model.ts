/** The store's users and roles, and the API calls that modify them. */
import { signal } from '@preact/signals';
import { type PermissionType, type RangePermission, readAccess, type UsersAndRoles } from '../../store/access.ts';
import { prefixEnd, toDisplayText } from '../../store/bytes.ts';
import { type GatewayCall, PASSWORD_PLACEHOLDER } from '../../store/call-commands.ts';
import { rpc } from '../../store/session.ts';
import { t } from '../../text/text.ts';

export const ROOT = 'root';

export const access = signal<UsersAndRoles | undefined>(undefined);
export const failure = signal<unknown>(undefined);

export async function refresh(): Promise<void> {
  try {
    access.value = await readAccess();
    failure.value = undefined;
  } catch (error) {
    failure.value = error;
  }
}

const buildAuthCall = (path: string, request: object): GatewayCall => ({ path: `auth/${path}`, request });

/** Runs the calls sequentially, then reloads users and roles, even if a call fails. */
export async function runCalls(calls: readonly GatewayCall[]): Promise<void> {
  try {
    for (const { path, request } of calls) await rpc(path, request);
  } catch (error) {
    // Without quorum, the reload would delay the error until it too had timed out.
    void refresh();
    throw error;
  }
  await refresh();
}

/** Replaces passwords with a placeholder in calls that will be copied. */
export function redactPasswords(calls: readonly GatewayCall[]): readonly GatewayCall[] {
  return calls.map(({ path, request }) => ({
    path,
    request: 'password' in request ? { ...request, password: PASSWORD_PLACEHOLDER } : request,
  }));
}

export type ListedUser = UsersAndRoles['users'][number];
export type ListedRole = UsersAndRoles['roles'][number];

/** Returns the calls that give `user` these roles and, unless it is empty, this password. */
export function buildUserCalls(
  user: ListedUser | undefined,
  name: string,
  password: string,
  roles: readonly string[],
): readonly GatewayCall[] {
  const currentRoles = user?.roles ?? [];
  return [
    ...(user === undefined ? [buildAuthCall('user/add', { name, password })] : []),
    ...(user !== undefined && password !== '' ? [buildAuthCall('user/changepw', { name, password })] : []),
    ...currentRoles.filter((role) => !roles.includes(role)).map((role) => buildAuthCall('user/revoke', { name, role })),
    ...roles
      .filter((role) => !currentRoles.includes(role))
      .map((role) => buildAuthCall('user/grant', { user: name, role })),
  ];
}

/** Returns the calls that give `role` these permissions. */
export function buildRoleCalls(
  role: ListedRole | undefined,
  name: string,
  permissions: readonly RangePermission[],
): readonly GatewayCall[] {
  const currentPermissions = role?.permissions ?? [];
  const findByRange = (list: readonly RangePermission[], { key, end }: RangePermission) =>
    list.find((each) => each.key === key && each.end === end);
  return [
    ...(role === undefined ? [buildAuthCall('role/add', { name })] : []),
    ...currentPermissions
      .filter((each) => findByRange(permissions, each) === undefined)
      .map(({ key, end }) => buildAuthCall('role/revoke', { role: name, key: btoa(key), range_end: btoa(end) })),
    ...permissions
      .filter((each) => findByRange(currentPermissions, each)?.right !== each.right)
      .map(({ right, key, end }) =>
        buildAuthCall('role/grant', { name, perm: { permType: right, key: btoa(key), range_end: btoa(end) } }),
      ),
  ];
}

export const buildDeleteCall = (kind: 'user' | 'role', name: string): GatewayCall =>
  kind === 'user' ? buildAuthCall('user/delete', { name }) : buildAuthCall('role/delete', { role: name });

/** Returns the calls that enable authentication. `password` is for the `root` user, if it does not exist yet. */
export function buildEnableAuthCalls({ users, roles }: UsersAndRoles, password: string): readonly GatewayCall[] {
  const root = users.find(({ name }) => name === ROOT);
  return [
    ...(roles.some(({ name }) => name === ROOT) ? [] : [buildAuthCall('role/add', { name: ROOT })]),
    ...(root === undefined ? [buildAuthCall('user/add', { name: ROOT, password })] : []),
    ...(root?.roles.includes(ROOT) === true ? [] : [buildAuthCall('user/grant', { user: ROOT, role: ROOT })]),
    buildAuthCall('enable', {}),
  ];
}

export const DISABLE_AUTH_CALL = buildAuthCall('disable', {});

/** Formats a permission's key range. A trailing slash denotes a prefix. */
export function formatKeyRange({ key, end }: Pick<RangePermission, 'key' | 'end'>): string {
  const name = toDisplayText(key);
  if (end === '') return key.endsWith('/') ? t('{name} (exact key)', { name }) : name;
  if (end === '\0') return key === '\0' || key === '' ? t('all keys') : t('all keys from {name} onward', { name });
  if (end !== prefixEnd(key)) return `${name} … ${toDisplayText(end)}`;
  return key.endsWith('/') ? name : `${name}…`;
}

export const PERMISSION_LABELS: Readonly<Record<PermissionType, string>> = {
  READWRITE: 'Read/write',
  READ: 'Read',
  WRITE: 'Write',
};
