/**
 * Usage: node keep-alive-load.mjs LOG HOST URL...
 * Runs on a test host until SIGTERM. Its clients keep their connections open, and ask for responses that take up to two
 * seconds. Appends one line of JSON to LOG for each request.
 */
import { appendFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

/** One client for each entry. The application takes the query string as the time to wait. */
const RESPONSE_SECONDS = [0, 0, 0.3, 1, 2, 2];
const PAUSE_MS = 200;

const [log, host, ...urls] = process.argv.slice(2);
const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());

async function send(url, options) {
  const call = request(url, { ...options, headers: { host }, signal: AbortSignal.timeout(30_000) });
  const fail = (reason) => ({ failure: `${new Date().toISOString()} ${options.method} ${url}: ${reason}` });
  let response;
  try {
    response = await new Promise((resolve, reject) => call.end().on('response', resolve).on('error', reject));
    const body = (await text(response)).trim();
    return response.statusCode === 200 ? { answer: body } : fail(`status ${response.statusCode}`);
  } catch (error) {
    return { ...fail(error), wasIdle: response === undefined && call.reusedSocket && error.code === 'ECONNRESET' };
  }
}

async function runClient(url, seconds, method) {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  while (!stop.signal.aborted) {
    appendFileSync(log, `${JSON.stringify({ url, ...(await send(`${url}?${seconds}`, { agent, method })) })}\n`);
    await sleep(PAUSE_MS);
  }
  agent.destroy();
}

// No proxy repeats a POST, so a retry cannot hide its failure.
await Promise.all(
  urls.flatMap((url) => RESPONSE_SECONDS.map((seconds, at) => runClient(url, seconds, at % 2 === 0 ? 'POST' : 'GET'))),
);
