/**
 * Detects remote file systems, which are unsuitable: the database is memory-mapped, the log relies on synced writes,
 * and processes on other machines cannot be locked out.
 */
import fs from 'node:fs';

/** Remote file systems by statfs(2) f_type. */
const REMOTE_FILE_SYSTEMS: ReadonlyMap<number, string> = new Map([
  [0x6969, 'NFS'],
  [0xff534d42, 'CIFS'],
  [0xfe534d42, 'SMB'],
  [0x517b, 'SMB'],
  [0x01021997, '9p'],
  [0x65735546, 'FUSE'],
  [0x00c36400, 'CephFS'],
  [0x0bd00bd0, 'Lustre'],
  [0x19830326, 'BeeGFS'],
  [0x47504653, 'GPFS'],
  [0x5346414f, 'AFS'],
  [0x786f4256, 'a VirtualBox shared folder'],
]);

/** Returns the name of the remote file system with this type, or undefined for a local or unknown type. */
export function identifyRemoteFileSystem(type: number): string | undefined {
  // Some systems return the type as a signed 32-bit number.
  return REMOTE_FILE_SYSTEMS.get(type >>> 0);
}

/** Returns a warning if `path` is on a remote file system. */
export function checkRemoteFileSystem(path: string): string | undefined {
  let name: string | undefined;
  try {
    name = identifyRemoteFileSystem(fs.statfsSync(path).type);
  } catch {
    return undefined;
  }
  if (name === undefined) return undefined;
  return `${path} is on ${name}; use a local file system for the log and database. On a network file system, writes can be slow or lost, and the directory cannot be locked against members on other hosts`;
}
