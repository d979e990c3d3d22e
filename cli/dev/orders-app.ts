/** The application of the demo's orders service. Its health check does not use the connection pool, but its requests do. */
import { createServer } from 'node:http';
import { startListening } from '../../lib/net/listen.ts';

export const HEALTH_PATH = '/health';
export const CONNECTIONS_MAX = 100;
const PARENT_CHECK_INTERVAL_MS = 2_000;

/** `roster registrator exec` sets `PORT`, and passes the key `pool` as `POOL`. */
export async function runOrdersApp({ PORT: port, POOL: pool, DEMO_PID: demoPid }: NodeJS.ProcessEnv): Promise<void> {
  // This process has its own session, so nothing else stops it if the demo is killed.
  setInterval(() => process.ppid === Number(demoPid) || process.exit(), PARENT_CHECK_INTERVAL_MS).unref();
  const server = createServer(({ url }, response) => {
    if (url === HEALTH_PATH || Number(pool) > 0) response.end('ok\n');
    else response.writeHead(500).end('no database connection is available\n');
  });
  server.maxConnections = CONNECTIONS_MAX;
  await startListening(server, { host: '127.0.0.1', port: Number(port) });
}
