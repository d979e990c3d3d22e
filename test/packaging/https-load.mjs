/**
 * Usage: node https-load.mjs CA-FILE ADDRESS,... HOST,...
 * Sends verified HTTPS requests from a test host, and never retries one. The application must respond with the request's
 * host. Prints each failure, and on SIGTERM writes the totals to /run/load.json.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { Agent, get } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';

const REQUEST_TIMEOUT_MS = 30_000;
/** For each load balancer. */
const HANDSHAKE_INTERVAL_MS = 100;
const KEPT_ALIVE_INTERVAL_MS = 200;
const KEPT_ALIVE_HOSTS = 5;

const [[caFile], addresses, hosts] = process.argv.slice(2).map((list) => list.split(','));
const secureContext = createSecureContext({ ca: readFileSync(caFile) });
const keptAlive = new Agent({ keepAlive: true, maxCachedSessions: 0 });
const totals = { handshakes: 0, keptAliveRequests: 0, failures: 0, leastValidityMs: Number.POSITIVE_INFINITY };
const reached = new Set();
const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());

function recordHandshake(socket) {
  const validityMs = Date.parse(socket.getPeerX509Certificate().validTo) - Date.now();
  totals.handshakes++;
  totals.leastValidityMs = Math.min(totals.leastValidityMs, validityMs);
}

async function request(address, host, agent) {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const options = { host: address, servername: host, headers: { host }, secureContext, agent, signal };
  const response = await new Promise((resolve, reject) => {
    const call = get(options, (message) => {
      if (call.reusedSocket) totals.keptAliveRequests++;
      else recordHandshake(message.socket);
      resolve(message);
    }).on('error', reject);
  });
  const body = await text(response);
  if (response.statusCode !== 200 || body !== host) throw new Error(`status ${response.statusCode}: ${body}`);
  reached.add(`${host} ${address}`);
}

async function repeat(address, names, agent, intervalMs) {
  for (let i = 0; !stop.signal.aborted; i++) {
    const host = names[i % names.length];
    const done = request(address, host, agent).catch((error) => {
      totals.failures++;
      process.stdout.write(`${host} on ${address}, ${agent ? 'kept-alive' : 'new'} connection: ${error}\n`);
    });
    await Promise.all([done, sleep(intervalMs)]);
  }
}

await Promise.all(
  addresses.flatMap((address) => [
    repeat(address, hosts, false, HANDSHAKE_INTERVAL_MS),
    repeat(address, hosts.slice(0, KEPT_ALIVE_HOSTS), keptAlive, KEPT_ALIVE_INTERVAL_MS),
  ]),
);
keptAlive.destroy();
writeFileSync('/run/load.json', JSON.stringify({ ...totals, reached: reached.size }));
