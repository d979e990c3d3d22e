/** Picks free ports for servers that must be assigned a port. */
import { randomInt } from 'node:crypto';
import { createServer, type ListenOptions } from 'node:net';
import { startListening } from './listen.ts';

/** Below the kernel's ephemeral port range and above the ports that services commonly use. */
const PORT_RANGE_START = 11_000;
const PORT_RANGE_END = 30_000;
const ATTEMPTS_MAX = 200;

const allocatedPorts = new Set<number>();

/**
 * Returns a TCP port that is free on all of this host's addresses. No outgoing connection can take it before the server
 * listens, and concurrent processes rarely pick the same port.
 */
export async function findFreePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(PORT_RANGE_START, PORT_RANGE_END);
    if (allocatedPorts.has(port) || (await tryPort({ port })) === undefined) continue;
    allocatedPorts.add(port);
    return port;
  }
  throw new Error(
    `no free port found between ${PORT_RANGE_START} and ${PORT_RANGE_END - 1} after ${ATTEMPTS_MAX} attempts`,
  );
}

/** Binds and then releases a port. Resolves with the port, or with undefined if it is unavailable. */
export async function tryPort(options: ListenOptions): Promise<number | undefined> {
  const server = createServer();
  const port = await startListening(server, options).catch(() => undefined);
  await new Promise((resolve) => server.close(resolve));
  return port;
}
