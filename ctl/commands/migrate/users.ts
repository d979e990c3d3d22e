/**
 * Copies users and their password hashes, roles, and the auth enabled state. These are read from a snapshot of the
 * source, which is the only way to get the hashes. Users and roles on the target are added or updated but never
 * deleted.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { toBase64 } from '../../../core/util/bytes.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import type { Permission, User } from '../../../core/wire/messages.ts';
import type { SnapshotAuth } from '../../../server/storage/snapshot/auth.ts';
import { formatCount, type Migration, ProgressReporter } from './migration.ts';
import type { MigrationSide } from './side.ts';

/** Returns undefined if the source has no users or roles. */
export async function readSourceAuth({ context, from }: Migration): Promise<SnapshotAuth | undefined> {
  const { users } = await from.client.call(rpcs.userList, {}, from.call);
  const { roles } = await from.client.call(rpcs.roleList, {}, from.call);
  if (users.length + roles.length === 0) return undefined;
  const directory = await mkdtemp(join(tmpdir(), 'rosterctl-migrate-'));
  const progress = new ProgressReporter(context, 'reading users from a snapshot');
  try {
    const path = join(directory, 'snapshot.db');
    const file = await open(path, 'wx', 0o600);
    try {
      let bytes = 0;
      for await (const { blob, remaining_bytes } of from.client.answers(rpcs.snapshot, {}, from.call)) {
        await file.write(blob);
        bytes += blob.length;
        progress.show(bytes, bytes + Number(remaining_bytes), 'byte');
      }
    } finally {
      await file.close();
    }
    const { readSnapshotAuth: snapshotAuth } = await import('../../../server/storage/snapshot/auth.ts');
    return await snapshotAuth(path);
  } finally {
    progress.end();
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Copies the users and roles and prints a summary. Returns false if the target does not accept password hashes, in
 * which case the copied users cannot log in.
 */
export async function copyUsers(migration: Migration, auth: SnapshotAuth): Promise<boolean> {
  const { context, to } = migration;
  const existing = await to.client.call(rpcs.userList, {}, to.call);
  for (const { name, keyPermission } of auth.roles) await copyRole(to, name, keyPermission);
  const acceptsHashes = await supportsPasswordHashes(to);
  const missingPasswords: string[] = [];
  for (const user of auth.users) {
    await copyUser(to, user, existing.users.includes(user.name), acceptsHashes);
    if (!acceptsHashes && user.options?.no_password !== true) missingPasswords.push(user.name);
  }
  context.print(`Copied ${formatCount(auth.users.length, 'user')} and ${formatCount(auth.roles.length, 'role')}.`);
  if (missingPasswords.length > 0) {
    context.warn(`${to.name} cannot import password hashes (requires etcd 3.5 or later).`);
    context.warn(
      `hint: set new passwords on the target (rosterctl user passwd NAME) for ${missingPasswords.map(quoteShellWord).join(', ')}`,
    );
  }
  const targetOnly = existing.users.filter((name) => !auth.users.some((user) => user.name === name));
  if (targetOnly.length > 0)
    context.warn(`kept ${formatCount(targetOnly.length, 'user')} found only on ${to.name}: ${targetOnly.join(', ')}`);
  return acceptsHashes;
}

async function copyRole(to: MigrationSide, name: string, permissions: readonly Permission[]): Promise<void> {
  await ignoreErrorCode(to.client.call(rpcs.roleAdd, { name }, to.call), 'RoleAlreadyExist');
  // The root role has every permission implicitly, so there is no list to copy.
  if (name === 'root') return;
  const { perm } = await to.client.call(rpcs.roleGet, { role: name }, to.call);
  const isSameRange = (a: Permission, b: Permission) => a.key === b.key && a.range_end === b.range_end;
  for (const old of perm.filter((one) => !permissions.some((other) => isSameRange(one, other)))) {
    const { key, range_end } = old;
    await to.client.call(rpcs.roleRevokePermission, { role: name, key, range_end }, to.call);
  }
  for (const permission of permissions)
    await to.client.call(rpcs.roleGrantPermission, { name, perm: permission }, to.call);
}

async function copyUser(
  to: MigrationSide,
  { name, password, roles, options }: User,
  exists: boolean,
  acceptsHashes: boolean,
) {
  const { client, call } = to;
  if (!exists) {
    // Use a random password so that nobody can log in before the hash is set.
    const request = { name, password: randomBytes(24).toString('base64'), options, hashedPassword: '' };
    await client.call(rpcs.userAdd, request, call);
  }
  if (acceptsHashes && options?.no_password !== true) {
    await client.call(rpcs.userChangePassword, { name, password: '', hashedPassword: toBase64(password) }, call);
  }
  const currentRoles = (await client.call(rpcs.userGet, { name }, call)).roles;
  for (const role of currentRoles.filter((one) => !roles.includes(one))) {
    await client.call(rpcs.userRevokeRole, { name, role }, call);
  }
  for (const role of roles.filter((one) => !currentRoles.includes(one))) {
    await client.call(rpcs.userGrantRole, { user: name, role }, call);
  }
}

/** Whether the cluster accepts a hash in place of a password. etcd before 3.5 would set an empty password. */
async function supportsPasswordHashes({ client, name, call }: MigrationSide): Promise<boolean> {
  const versions = await Promise.all(name.split(',').map((endpoint) => client.status(endpoint.trim(), call)));
  return versions.every(({ version }) => {
    const [major = 0, minor = 0] = version.split('.').map(Number);
    return major > 3 || (major === 3 && minor >= 5);
  });
}

async function ignoreErrorCode(call: Promise<unknown>, code: RosterError['code']): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof RosterError) || error.code !== code) throw error;
  }
}
