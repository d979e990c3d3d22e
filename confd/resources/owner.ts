/** Looks up the numbers of users and groups in /etc/passwd and /etc/group. */
import { readFileOrEmpty } from '../../lib/host/read-file.ts';

function lookup(file: string, name: string): number | undefined {
  for (const line of readFileOrEmpty(file).split('\n')) {
    const [entry, , id] = line.split(':');
    if (entry === name && id !== undefined && /^\d+$/.test(id)) return Number(id);
  }
  return undefined;
}

/** Returns the uid for the name or number of a user, or undefined if there is no such user. */
export function userId(name: string): number | undefined {
  return /^\d+$/.test(name) ? Number(name) : lookup('/etc/passwd', name);
}

/** Returns the gid for the name or number of a group, or undefined if there is no such group. */
export function groupId(name: string): number | undefined {
  return /^\d+$/.test(name) ? Number(name) : lookup('/etc/group', name);
}
