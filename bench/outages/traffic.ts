/** Open-loop HTTP traffic through one proxy. */
import { connect } from 'node:net';

export const REQUESTS_PER_SECOND = 50;
export const DEADLINE_MS = 5_000;
/** The shorter of the proxies' connect timeouts, so a request that waited for a lost host counts as slow. */
export const SLOW_MS = 500;

export interface RequestOutcome {
  /** Both times are from `performance.now()`. */
  readonly sentMs: number;
  readonly endedMs: number;
  readonly ok: boolean;
}

/** Sends a request on a new connection. Uses a plain socket, which takes much less CPU time than the HTTP client. */
export function sendRequest(host: string, port: number, site?: string): Promise<RequestOutcome> {
  const sentMs = performance.now();
  return new Promise((resolve) => {
    let response = '';
    const socket = connect(port, host).setEncoding('latin1');
    const deadline = setTimeout(() => socket.destroy(), DEADLINE_MS);
    socket.on('data', (chunk: string) => {
      response += chunk;
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      clearTimeout(deadline);
      resolve({ sentMs, endedMs: performance.now(), ok: /^HTTP\/1\.\d 200 .*\r\n\r\nok$/s.test(response) });
    });
    socket.write(`GET / HTTP/1.0\r\n${site === undefined ? '' : `Host: ${site}\r\n`}\r\n`);
  });
}

/** Returns a function that stops the traffic and waits for all outcomes. */
export function startTraffic(
  host: string,
  port: number,
  { perSecond = REQUESTS_PER_SECOND, site }: { perSecond?: number; site?: string } = {},
): () => Promise<RequestOutcome[]> {
  const startMs = performance.now();
  const requests: Promise<RequestOutcome>[] = [];
  const timer = setInterval(() => {
    const due = Math.floor(((performance.now() - startMs) * perSecond) / 1000);
    while (requests.length < due) requests.push(sendRequest(host, port, site));
  }, 1000 / perSecond);
  return () => {
    clearInterval(timer);
    return Promise.all(requests);
  };
}
