// Usage: node program.cjs DIRECTORY NAME PORT START_MS
// Serves its pool setting, read from $POOL or from a file. If faults/POOL exists, the process crashes or hangs at
// startup instead, or fails every fifth request, or answers none, other than those for /pool.
// A request for /crash ends it.
const { appendFileSync, existsSync, readFileSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:http');

const [directory, name, port, startMs] = process.argv.slice(2);
const pool = process.env.POOL ?? readFileSync(`${directory}/${name}/pool`, 'utf8');
const faultFile = `${directory}/faults/${pool}`;
const fault = existsSync(faultFile) ? readFileSync(faultFile, 'utf8') : undefined;
const record = (event) => appendFileSync(`${directory}/events`, `${name} ${event}\n`);

let requestCount = 0;
const server = createServer((request, response) => {
  if (request.url === '/pool') return response.end(pool);
  if (request.url === '/crash') process.exit(3);
  if (fault === 'stalling') return;
  if (fault === 'failing' && ++requestCount === 1) writeFileSync(`${directory}/first-request`, `${Date.now()}`);
  if (fault === 'broken' || (fault === 'failing' && requestCount % 5 === 0)) response.writeHead(500).end();
  else setTimeout(() => response.end('ok'), 20);
});
process.on('SIGTERM', () => (fault === 'stalling' ? process.exit() : server.close(() => process.exit())));
process.on('SIGQUIT', () => process.exit(record('SIGQUIT')));
process.on('SIGHUP', () => record('SIGHUP'));
record(pool);
setTimeout(() => {
  if (fault === 'crashing') process.exit(3);
  if (fault === 'hanging') setTimeout(() => {}, 600_000);
  else server.listen(Number(port), '127.0.0.1', () => record('listening'));
}, Number(startMs));
