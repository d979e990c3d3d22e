/** Finds the process that opened a connection, using Linux's /proc tables. */
import { readdir, readFile, readlink } from 'node:fs/promises';

/**
 * Returns the process in `pids` that owns the client side of the TCP connection from `localPort` to `remotePort` on
 * 127.0.0.1. Returns undefined if none does, or if the connection is gone.
 */
export async function findSocketOwner(
  localPort: number,
  remotePort: number,
  pids: readonly number[],
): Promise<number | undefined> {
  const inode = await findSocketInode(localPort, remotePort);
  if (inode === undefined) return undefined;
  for (const pid of pids) if (await hasOpenDescriptor(pid, `socket:[${inode}]`)) return pid;
  return undefined;
}

/**
 * Each line of /proc/net/tcp has the form `sl local_address rem_address st tx:rx tr:tm retrnsmt uid timeout inode ...`,
 * with addresses in hexadecimal.
 */
async function findSocketInode(localPort: number, remotePort: number): Promise<string | undefined> {
  const formatAddress = (port: number) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const table = await readFile('/proc/net/tcp', 'utf8');
  const offset = table.indexOf(` ${formatAddress(localPort)} ${formatAddress(remotePort)} `);
  if (offset < 0) return undefined;
  const inode = table.slice(offset).trimStart().split(/\s+/, 9)[8];
  return inode === '0' ? undefined : inode;
}

async function hasOpenDescriptor(pid: number, target: string): Promise<boolean> {
  const fdDir = `/proc/${pid}/fd`;
  const names = await readdir(fdDir).catch(() => []);
  // A descriptor may be closed between readdir and readlink.
  const targets = await Promise.all(names.map((name) => readlink(`${fdDir}/${name}`).catch(() => '')));
  return targets.includes(target);
}
