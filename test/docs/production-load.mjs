/**
 * Usage: node production-load.mjs CLIENT-LIBRARY CREDENTIAL-DIR PROXY-ADDRESS ENDPOINT...
 * Generates load from a test host. Logs acknowledged keys to /run/writes, and the result of each request to
 * /run/responses.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const WRITE_INTERVAL_MS = 20;
/** Each request costs a handshake. */
const REQUEST_INTERVAL_MS = 50;

const [library, directory, proxy, ...endpoints] = process.argv.slice(2);
const { Client, readTlsFiles, readTokenFile } = await import(library);
const tls = readTlsFiles({ ca: `${directory}/ca.pem` });
const client = new Client({ endpoints, tls, token: readTokenFile(`${directory}/token`) });
const site = { host: proxy, headers: { host: 'shop.example.com' }, ca: readFileSync(`${directory}/site-ca.pem`) };

async function write(i) {
  const key = `/load/${i}`;
  const response = await client.put(key, '').catch(() => undefined);
  if (response !== undefined) appendFileSync('/run/writes', `${key}\n`);
}

/** Uses a new connection, because a reloading nginx closes idle ones. */
async function request() {
  const response = new Promise((resolve, reject) => {
    get({ ...site, agent: false, signal: AbortSignal.timeout(30_000) }, resolve).on('error', reject);
  });
  appendFileSync('/run/responses', `${await response.then(text).catch(String)}\n`);
}

async function repeat(action, intervalMs) {
  for (let i = 0; ; i++) await Promise.all([action(i), sleep(intervalMs)]);
}

await Promise.all([repeat(write, WRITE_INTERVAL_MS), repeat(request, REQUEST_INTERVAL_MS)]);
