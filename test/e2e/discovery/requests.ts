/**
 * HTTP requests to the load balancer, used to discover which services respond and to generate steady load while
 * counting failures.
 */
import { readFile } from 'node:fs/promises';
import { get } from 'node:http';

/** Returns the body of `GET /` on a new connection, or undefined if the request fails. */
export function fetchRoot(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = get({ host: '127.0.0.1', port, path: '/', agent: false, timeout: 5000 }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
      response.on('end', () => resolve(response.statusCode === 200 ? text.trim() : undefined));
      response.on('error', () => resolve(undefined));
    });
    request.on('timeout', () => request.destroy());
    request.on('error', () => resolve(undefined));
  });
}

const REQUESTS_MIN = 6;

/**
 * Returns the names of the services that respond. Round-robin reaches all N services within N requests; this function
 * sends twice as many.
 */
async function findLiveUpstreams(port: number, expected: number): Promise<string[]> {
  const names = new Set<string>();
  const requestCount = Math.max(2 * (expected + 1), REQUESTS_MIN);
  for (let i = 0; i < requestCount; i++) names.add((await fetchRoot(port)) ?? '(failed)');
  return [...names].sort();
}

const CONVERGE_TIMEOUT_MS = 15_000;

/**
 * Waits until the upstreams file lists the expected number of servers and exactly the expected services respond. Both
 * are checked because nginx silently skips a dead server. Returns the milliseconds elapsed since `sinceMs`, or throws
 * on timeout.
 */
export async function waitForUpstreams(
  balancer: { port: number; upstreams: string },
  expected: readonly string[],
  sinceMs: number,
): Promise<number> {
  const expectedNames = [...(expected.length === 0 ? ['(failed)'] : expected)].sort().join();
  for (;;) {
    // Measure before sending the requests, which take time themselves.
    const ms = performance.now() - sinceMs;
    const listed = (await readFile(balancer.upstreams, 'utf8')).match(/server [^;]*:\d+;/g)?.length ?? 0;
    const found =
      listed === expected.length ? (await findLiveUpstreams(balancer.port, expected.length)).join() : undefined;
    if (found === expectedNames) return ms;
    if (ms > CONVERGE_TIMEOUT_MS) {
      throw new Error(`${listed} upstreams listed, ${found} answer after ${Math.round(ms)} ms, not ${expectedNames}`);
    }
    if (found === undefined) await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Sends requests continuously until `stop` is called, and counts them. */
export class LoadGenerator {
  requestCount = 0;
  failures = 0;
  #stopped = false;
  readonly #loops: Promise<void>[];

  constructor(port: number, concurrency: number) {
    this.#loops = Array.from({ length: concurrency }, async () => {
      while (!this.#stopped) {
        if ((await fetchRoot(port)) === undefined) this.failures++;
        this.requestCount++;
      }
    });
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#loops);
  }
}
