import { createServer, type ListenOptions, type Server } from 'node:net';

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

/** On any address. Other errors do not count, because the program that will listen may have a capability that this one lacks. */
export async function isPortInUse(port: number): Promise<boolean> {
  const server = createServer().on('connection', (socket) => socket.destroy());
  const result = await startListening(server, { port }).catch((error: NodeJS.ErrnoException) => error.code);
  await new Promise((resolve) => server.close(resolve));
  return result === 'EADDRINUSE';
}
