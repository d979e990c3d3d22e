/**
 * Reads users, roles, and the auth status from a snapshot file, which is the only place where etcd exposes password
 * hashes.
 */
import { BUCKETS } from '../../../core/mvcc/backend.ts';
import { decode } from '../../../core/wire/binary.ts';
import { Role, User } from '../../../core/wire/messages.ts';
import { SnapshotFile } from './file.ts';

export interface SnapshotAuth {
  enabled: boolean;
  users: User[];
  roles: Role[];
}

/** Throws a RosterError if the file is damaged. */
export async function readSnapshotAuth(path: string): Promise<SnapshotAuth> {
  const auth: SnapshotAuth = { enabled: false, users: [], roles: [] };
  const file = await SnapshotFile.open(path);
  try {
    for (let rows = await file.readRows(); rows !== undefined; rows = await file.readRows()) {
      for (const { bucket, key, value } of rows) {
        const name = BUCKETS[bucket];
        if (name === 'auth' && key === 'authEnabled') auth.enabled = value[0] === 1;
        else if (name === 'authUsers') auth.users.push(decode(User, value));
        else if (name === 'authRoles') auth.roles.push(decode(Role, value));
      }
    }
  } finally {
    await file.close();
  }
  return auth;
}
