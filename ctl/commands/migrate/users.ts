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
import { shellWord } from '../../../core/util/shell-words.ts';
import type { Permission, User } from '../../../core/wire/messages.ts';
import type { SnapshotAuth } from '../../../server/storage/snapshot/auth.ts';
import { count, type Migration, Progress } from './migration.ts';
import type { Side } from './side.ts';

/** Returns undefined if the source has no users or roles. */
export async function authOf({ context, from }: Migration): Promise<SnapshotAuth | undefined> {
  const { users } = await from.client.call(rpcs.userList, {}, from.call);
  const { roles } = await from.client.call(rpcs.roleList, {}, from.call);
  if (users.length + roles.length === 0) return undefined;
  const folder = await mkdtemp(join(tmpdir(), 'rosterctl-migrate-'));
  const progress = new Progress(context, 'reading users from a snapshot');
  try {
    const path = join(folder, 'snapshot.db');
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
    const { snapshotAuth } = await import('../../../server/storage/snapshot/auth.ts');
    return await snapshotAuth(path);
  } finally {
    progress.end();
    await rm(folder, { recursive: true, force: true });
  }
}

/**
 * Copies the users and roles and prints a summary. Returns false if the target does not accept password hashes, in
 * which case the copied users cannot log in.
 */
export async function copyUsers(migration: Migration, auth: SnapshotAuth): Promise<boolean> {
  const { context, to } = migration;
  const present = await to.client.call(rpcs.userList, {}, to.call);
  for (const { name, keyPermission } of auth.roles) await copyRole(to, name, keyPermission);
  const takesHashes = await hashesFit(to);
  const without: string[] = [];
  for (const user of auth.users) {
    await copyUser(to, user, present.users.includes(user.name), takesHashes);
    if (!takesHashes && user.options?.no_password !== true) without.push(user.name);
  }
  context.print(`Copied ${count(auth.users.length, 'user')} and ${count(auth.roles.length, 'role')}.`);
  if (without.length > 0) {
    context.warn(`${to.name} cannot import password hashes (requires etcd 3.5 or later).`);
    context.warn(
      `hint: set new passwords on the target (rosterctl user passwd NAME) for ${without.map(shellWord).join(', ')}`,
    );
  }
  const others = present.users.filter((name) => !auth.users.some((user) => user.name === name));
  if (others.length > 0)
    context.warn(`kept ${count(others.length, 'user')} found only on ${to.name}: ${others.join(', ')}`);
  return takesHashes;
}

async function copyRole(to: Side, name: string, wanted: readonly Permission[]): Promise<void> {
  await unlessThere(to.client.call(rpcs.roleAdd, { name }, to.call), 'RoleAlreadyExist');
  // The root role has every permission implicitly, so there is no list to copy.
  if (name === 'root') return;
  const { perm } = await to.client.call(rpcs.roleGet, { role: name }, to.call);
  const same = (a: Permission, b: Permission) => a.key === b.key && a.range_end === b.range_end;
  for (const old of perm.filter((one) => !wanted.some((other) => same(one, other)))) {
    const { key, range_end } = old;
    await to.client.call(rpcs.roleRevokePermission, { role: name, key, range_end }, to.call);
  }
  for (const one of wanted) await to.client.call(rpcs.roleGrantPermission, { name, perm: one }, to.call);
}

async function copyUser(to: Side, { name, password, roles, options }: User, there: boolean, takesHashes: boolean) {
  const { client, call } = to;
  if (!there) {
    // Use a random password so that nobody can log in before the hash is set.
    const request = { name, password: randomBytes(24).toString('base64'), options, hashedPassword: '' };
    await client.call(rpcs.userAdd, request, call);
  }
  if (takesHashes && options?.no_password !== true) {
    await client.call(rpcs.userChangePassword, { name, password: '', hashedPassword: toBase64(password) }, call);
  }
  const has = (await client.call(rpcs.userGet, { name }, call)).roles;
  for (const role of has.filter((one) => !roles.includes(one))) {
    await client.call(rpcs.userRevokeRole, { name, role }, call);
  }
  for (const role of roles.filter((one) => !has.includes(one))) {
    await client.call(rpcs.userGrantRole, { user: name, role }, call);
  }
}

/** Whether the cluster accepts a hash in place of a password. Older members would set an empty password. */
async function hashesFit({ client, name, call }: Side): Promise<boolean> {
  const versions = await Promise.all(name.split(',').map((endpoint) => client.status(endpoint.trim(), call)));
  return versions.every(({ version }) => {
    const [major = 0, minor = 0] = version.split('.').map(Number);
    return major > 3 || (major === 3 && minor >= 5);
  });
}

async function unlessThere(call: Promise<unknown>, code: RosterError['code']): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof RosterError) || error.code !== code) throw error;
  }
}
