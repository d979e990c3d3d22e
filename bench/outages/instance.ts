/**
 * A service instance: `node instance.js PORT [--configured]`. Its health check fails after SIGUSR2. With
 * `--configured`, it reads its pool setting, takes 3 s to start, and completes in-flight requests after SIGTERM.
 */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { sleep } from '../../lib/async/wait.ts';

/** Long enough that some requests are in flight when the process dies. */
const RESPONSE_MS = 20;
const START_MS = 3_000;

let healthy = true;
process.on('SIGUSR2', () => {
  healthy = false;
});

const pool = process.argv[3] === '--configured' ? (process.env.POOL ?? readFileSync('pool', 'utf8')) : undefined;
const server = createServer((request, response) => {
  if (request.url === '/health') response.writeHead(healthy ? 200 : 503).end(pool);
  else setTimeout(() => response.end('ok'), RESPONSE_MS);
});
if (pool !== undefined) {
  await sleep(START_MS);
  if (Number.isNaN(Number(pool))) throw new Error(`invalid pool size: ${pool}`);
  process.on('SIGTERM', () => server.close(() => process.exit()));
}
server.listen(Number(process.argv[2]));
