import type { ListenOptions, Server } from 'node:net';

/** Resolves with the port, or with 0 for a Unix socket. */
export function startListening(server: Server, options: ListenOptions): Promise<number> {
  return new Promise((resolve, reject) => {
    // Never removed, because a failed accept (too many open files) must not crash the process.
    server.on('error', reject);
    server.listen(options, () => {
      const address = server.address();
      resolve(typeof address === 'string' ? 0 : address!.port);
    });
  });
}
