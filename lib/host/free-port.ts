/** Chooses ports for servers that get theirs from somebody else. */
import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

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
    if (given.has(port) || !(await isFree(port))) continue;
    given.add(port);
    return port;
  }
  throw new Error(`no free port found between ${FIRST} and ${AFTER_LAST - 1} after ${ATTEMPTS_MAX} attempts`);
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, () => server.close(() => resolve(true)));
  });
}
