/**
 * Usage: node production-load.mjs CLIENT-LIBRARY CREDENTIAL-DIR PROXY-URL ENDPOINT...
 * Generates load from a test host. Logs acknowledged keys to /run/writes, and the result of each request to
 * /run/responses.
 */
import { appendFileSync } from 'node:fs';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const INTERVAL_MS = 20;

const [library, directory, url, ...endpoints] = process.argv.slice(2);
const { Client, readTlsFiles, readTokenFile } = await import(library);
const tls = readTlsFiles({ ca: `${directory}/ca.pem` });
const client = new Client({ endpoints, tls, token: readTokenFile(`${directory}/token`) });

async function write(i) {
  const key = `/load/${i}`;
  const response = await client.put(key, '').catch(() => undefined);
  if (response !== undefined) appendFileSync('/run/writes', `${key}\n`);
}

/** Uses a new connection, because a reloading nginx closes idle ones. */
async function request() {
  const response = new Promise((resolve, reject) => {
    get(url, { agent: false, signal: AbortSignal.timeout(30_000) }, resolve).on('error', reject);
  });
  appendFileSync('/run/responses', `${await response.then(text).catch(String)}\n`);
}

async function repeat(action) {
  for (let i = 0; ; i++) await Promise.all([action(i), sleep(INTERVAL_MS)]);
}

await Promise.all([repeat(write), repeat(request)]);
