/** Chooses the user of the workers of an HAProxy that the renderer runs. Only its master process needs to stay root. */
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';

/** The conventional ID of `nobody` and its group. HAProxy accepts it without an entry in /etc/passwd. */
const NOBODY = 65_534;
/** CAP_SETGID and CAP_SETUID. */
const SET_IDS = 0xc0n;
/** These sections have `user` and `group` lines of their own. */
const OTHER_SECTION = /^\s*(?:userlist|program)\s/m;

export interface IdentityHost {
  readonly uid: number | undefined;
  /** Returns '' for a missing file. */
  read(path: string): string;
}

/** Returns lines for the `global` section. The user's own choice in `globalInclude` stands. */
export function formatWorkerIdentity(
  globalInclude: string,
  host: IdentityHost = { uid: process.geteuid?.(), read: readFileOrEmpty },
): string {
  const [global = ''] = globalInclude.split(OTHER_SECTION);
  if (host.uid !== 0 || /^\s*(?:user|uid)\s/m.test(global)) return '';
  const [, uid = NOBODY, gid = NOBODY] = /^haproxy:[^:]*:(\d+):(\d+):/m.exec(host.read('/etc/passwd')) ?? [];
  if (!canBecome(Number(uid), Number(gid), host)) return '';
  return `\n  uid ${uid}${/^\s*(?:group|gid)\s/m.test(global) ? '' : `\n  gid ${gid}`}`;
}

/** HAProxy exits if it cannot change its user, as in a container that lacks the capabilities, or maps only root. */
function canBecome(uid: number, gid: number, host: IdentityHost): boolean {
  const [, capabilities = 'ff'] = /^CapEff:\s*(\w+)/m.exec(host.read('/proc/self/status')) ?? [];
  const isMapped = (id: number, file: string): boolean => {
    const ranges = [...host.read(file).matchAll(/(\d+) +\d+ +(\d+)/g)];
    return (
      ranges.length === 0 ||
      ranges.some(([, first, count]) => id >= Number(first) && id - Number(first) < Number(count))
    );
  };
  const hasCapabilities = (BigInt(`0x${capabilities}`) & SET_IDS) === SET_IDS;
  return hasCapabilities && isMapped(uid, '/proc/self/uid_map') && isMapped(gid, '/proc/self/gid_map');
}
