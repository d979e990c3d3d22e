/** Looks up user and group IDs in /etc/passwd and /etc/group. */
import { readFileOrEmpty } from '../../lib/files/read-file.ts';

function lookupAccountId(file: string, name: string): number | undefined {
  for (const line of readFileOrEmpty(file).split('\n')) {
    const [entry, , id] = line.split(':');
    if (entry === name && id !== undefined && /^\d+$/.test(id)) return Number(id);
  }
  return undefined;
}

/** Returns the uid for a user name or numeric ID, or undefined if there is no such user. */
export function lookupUid(name: string): number | undefined {
  return /^\d+$/.test(name) ? Number(name) : lookupAccountId('/etc/passwd', name);
}

/** Returns the gid for a group name or numeric ID, or undefined if there is no such group. */
export function lookupGid(name: string): number | undefined {
  return /^\d+$/.test(name) ? Number(name) : lookupAccountId('/etc/group', name);
}
