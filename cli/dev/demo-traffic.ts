/**
 * Stands in for nginx and its clients, so that the demo needs only Node.js. It sends requests to the instances that a
 * rendered file lists for one route, and logs each outcome in the format of nginx's counts file.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { DRAW_RANGE } from '../../confd/routes/canary-view.ts';
import { sleep } from '../../lib/async/wait.ts';

/** Enough for a finding within the minimum of ten seconds. */
export const REQUESTS_PER_SECOND = 8;
const TIMEOUT_MS = 2_000;

export interface TrafficOptions {
  readonly route: string;
  /** Each line has a route, followed by its endpoints. A line for its canaries has their threshold too. */
  readonly routesFile: string;
  readonly countsFile: string;
}

/** Sends one request at a time until `signal` is aborted. */
export async function sendTraffic(
  { route, routesFile, countsFile }: TrafficOptions,
  signal: AbortSignal,
): Promise<void> {
  const agent = new Agent({ keepAlive: true });
  for (let turn = 0; !signal.aborted; turn++) {
    const ports = chooseSide(readLines(routesFile), route);
    const port = ports[turn % ports.length];
    if (port !== undefined) {
      const startMs = performance.now();
      const status = await requestStatus(port, agent);
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(3);
      // The last two fields are the bytes sent and the time until the header. nginx logs a failed connection as 502.
      const attempt = status === undefined ? '502|0|-' : `${status}|1|${seconds}`;
      appendFileSync(countsFile, `${route}|${status ?? 502}|${seconds}|127.0.0.1:${port}|${attempt}\n`);
    }
    await sleep(1_000 / REQUESTS_PER_SECOND, signal);
  }
  agent.destroy();
}

function chooseSide(lines: readonly string[], route: string): number[] {
  const findLine = (name: string): string => lines.find((each) => each.startsWith(`${name} `)) ?? '';
  const split = findLine(`canary:${route}`);
  const canaries = listPorts(split);
  if (Math.random() * DRAW_RANGE < Number(split.split(' ')[1])) return canaries;
  return listPorts(findLine(route)).filter((port) => !canaries.includes(port));
}

/** Ignores other addresses, so that the demo never sends a request to another host. */
const listPorts = (line: string): number[] =>
  [...line.matchAll(/ 127\.0\.0\.1:(\d+)/g)].map(([, port]) => Number(port));

function readLines(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n');
  } catch {
    // The renderer has yet to write the file, or to restore it.
    return [];
  }
}

/** Resolves to undefined if there is no response. */
function requestStatus(port: number, agent: Agent): Promise<number | undefined> {
  return new Promise((resolve) => {
    const request = get({ host: '127.0.0.1', port, path: '/orders', agent, timeout: TIMEOUT_MS });
    request.on('response', (response) => resolve(response.resume().statusCode));
    request.on('timeout', () => request.destroy()).on('error', () => resolve(undefined));
  });
}
