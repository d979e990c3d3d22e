/** Keeps incoming connections from exhausting this process's file descriptors. */
import type { Server, Socket } from 'node:net';
import { readFileOrEmpty } from '../files/read-file.ts';

/** The remainder is reserved for health checks, files and connections to the cluster. */
const CONNECTIONS_SHARE = 0.75;

let openConnections = 0;

/** Returns 0 on systems other than Linux. */
export function readDescriptorLimit(): number {
  const soft = /^Max open files\s+(\S+)/m.exec(readFileOrEmpty('/proc/self/limits'))?.[1];
  return soft === undefined || !/^\d+$/.test(soft) ? 0 : Number(soft);
}

/** Returns the total connection limit for all servers passed to {@link shareConnectionBudget}. */
export function readConnectionBudget(): number {
  return Math.floor(readDescriptorLimit() * CONNECTIONS_SHARE) || Number.POSITIVE_INFINITY;
}

/** Closes the connections that exceed the budget. */
export function shareConnectionBudget(server: Server): void {
  const budget = readConnectionBudget();
  server.on('connection', (socket: Socket) => {
    socket.once('close', () => openConnections--);
    if (++openConnections > budget) socket.destroy();
  });
}
