/** Finds the process that opened a connection, using Linux's /proc tables. */
import { readdir, readFile, readlink } from 'node:fs/promises';

/**
 * Returns the process in `pids` that owns the client side of the TCP connection from `localPort` to `remotePort` on
 * 127.0.0.1. Returns undefined if none does, or if the connection is gone.
 */
export async function socketOwner(
  localPort: number,
  remotePort: number,
  pids: readonly number[],
): Promise<number | undefined> {
  const inode = await inodeOf(localPort, remotePort);
  if (inode === undefined) return undefined;
  for (const pid of pids) if (await holds(pid, `socket:[${inode}]`)) return pid;
  return undefined;
}

/**
 * Each line of /proc/net/tcp has the form `sl local_address rem_address st tx:rx tr:tm retrnsmt uid timeout inode ...`,
 * with addresses in hexadecimal.
 */
async function inodeOf(localPort: number, remotePort: number): Promise<string | undefined> {
  const address = (port: number) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const table = await readFile('/proc/net/tcp', 'utf8');
  const at = table.indexOf(` ${address(localPort)} ${address(remotePort)} `);
  if (at < 0) return undefined;
  const inode = table.slice(at).trimStart().split(/\s+/, 9)[8];
  return inode === '0' ? undefined : inode;
}

async function holds(pid: number, target: string): Promise<boolean> {
  const folder = `/proc/${pid}/fd`;
  const names = await readdir(folder).catch(() => []);
  // A descriptor may be closed between readdir and readlink.
  const targets = await Promise.all(names.map((name) => readlink(`${folder}/${name}`).catch(() => '')));
  return targets.includes(target);
}
