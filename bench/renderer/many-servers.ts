/**
 * Runs many small HTTP servers in one process, for load balancer benchmarks. Sends their ports to the parent process.
 * Each server responds with its own port. The only argument is the number of servers.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const count = Number(process.argv[2]);
const ports = await Promise.all(
  Array.from(
    { length: count },
    () =>
      new Promise<number>((resolve) => {
        const server = createServer((request, response) => void response.end(String(request.socket.localPort)));
        // Longer than any benchmark, so that a server never closes a connection that the load balancer is about to use.
        server.keepAliveTimeout = 600_000;
        server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port));
      }),
  ),
);
process.send?.(ports);
process.once('disconnect', () => process.exit());
