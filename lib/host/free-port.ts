/** Chooses ports for servers that get theirs from somebody else. */
import { randomInt } from 'node:crypto';
import { createServer, type ListenOptions } from 'node:net';
import { startListening } from './listen.ts';

/** Below the kernel's range for outgoing connections, and above the ports that services usually have. */
const FIRST = 11_000;
const AFTER_LAST = 30_000;
const ATTEMPTS_MAX = 200;

const given = new Set<number>();

/**
 * Returns a TCP port that is free on all addresses of this host. No outgoing connection can take it before the server
 * listens, and processes that choose at the same time rarely choose the same port.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(FIRST, AFTER_LAST);
    if (given.has(port) || (await tryPort({ port })) === undefined) continue;
    given.add(port);
    return port;
  }
  throw new Error(`no free port found between ${FIRST} and ${AFTER_LAST - 1} after ${ATTEMPTS_MAX} attempts`);
}

/** Listens and closes again. Resolves with the port, or with undefined if it is not available. */
export async function tryPort(options: ListenOptions): Promise<number | undefined> {
  const server = createServer();
  const port = await startListening(server, options).catch(() => undefined);
  await new Promise((resolve) => server.close(resolve));
  return port;
}
