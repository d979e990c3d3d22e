/** A service instance: `node instance.js PORT`. After SIGUSR2, its health check fails. */
import { createServer } from 'node:http';

/** Long enough that some requests are in flight when the process dies. */
const RESPONSE_MS = 20;

let healthy = true;
process.on('SIGUSR2', () => {
  healthy = false;
});

createServer((request, response) => {
  if (request.url === '/health') response.writeHead(healthy ? 200 : 503).end();
  else setTimeout(() => response.end('ok'), RESPONSE_MS);
}).listen(Number(process.argv[2]));
