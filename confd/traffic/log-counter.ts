/**
 * Counts the requests that nginx or Caddy logs to a file. Unlike a socket or a pipe, a file needs no reader, so the proxy
 * neither waits nor logs errors while the renderer is stopped.
 */
import { createLatency, type Latency, observeLatency } from '../../model/traffic/latency.ts';
import type { FailureKind } from '../../model/traffic/records.ts';
import { parseCaddyLine } from './caddy-lines.ts';
import { type BackendCounts, NO_ATTEMPTS, NO_RESPONSES, type RequestCounter, STATUS_CLASSES } from './counts.ts';
import { type Addition, CountsTail } from './counts-tail.ts';
import { LogLeases } from './log-leases.ts';
import { CANCELED_STATUS, type LineParser, type LoggedRequest } from './logged-request.ts';
import { parseNginxLine } from './nginx-lines.ts';

interface Totals extends BackendCounts {
  readonly responses: Record<(typeof STATUS_CLASSES)[number], number>;
  successes: number;
  seconds: number;
  readonly latency: Latency;
  readonly servers: Map<
    string,
    {
      requests: number;
      failures: Record<FailureKind, number>;
      canceled?: number;
      unfinished?: number;
      isUnreachable: boolean;
    }
  >;
}

export class LogCounter implements RequestCounter {
  readonly listsIdle = false;
  readonly #tail: CountsTail;
  readonly #parse: LineParser;
  /** Undefined for Caddy, which limits the file's size itself. */
  readonly #leases: LogLeases | undefined;

  constructor(proxy: 'nginx' | 'caddy', path: string) {
    this.#tail = new CountsTail(path, proxy === 'nginx');
    this.#parse = proxy === 'nginx' ? parseNginxLine : parseCaddyLine;
    this.#leases = proxy === 'nginx' ? new LogLeases(path) : undefined;
  }

  async read(findService: (endpoint: string) => string | undefined): Promise<Map<string, BackendCounts>> {
    try {
      const addition = this.#tail.read();
      this.#leases?.renew(Date.now());
      return this.#count(addition, findService);
    } catch (error) {
      // nginx must not keep writing to a deleted file, which nothing would empty.
      this.close();
      throw error;
    }
  }

  close(): void {
    this.#leases?.release();
    this.#tail.close();
  }

  #count({ text, bytes }: Addition, findService: (endpoint: string) => string | undefined): Map<string, Totals> {
    const backends = new Map<string, Totals>();
    const scale = bytes / text.length;
    for (const line of text.split('\n')) {
      const request = this.#parse(line);
      if (request === undefined) continue;
      const name = request.route || findService(request.attempts[0]?.endpoint ?? '');
      if (name === undefined) continue;
      if (!backends.has(name))
        backends.set(name, {
          responses: { ...NO_RESPONSES },
          successes: 0,
          seconds: 0,
          latency: createLatency(),
          servers: new Map(),
          scale,
        });
      add(backends.get(name)!, request);
    }
    return backends;
  }
}

function add(totals: Totals, { status, seconds, attempts, canceledAt, unfinishedAt }: LoggedRequest): void {
  const statusClass = STATUS_CLASSES[Math.floor(status / 100) - 1];
  if (statusClass === undefined) return;
  totals.responses[statusClass]++;
  // A canceled request lists no attempt, although the proxy has not rejected it.
  if (status < 500 && (attempts.length > 0 || status === CANCELED_STATUS)) totals.successes++;
  totals.seconds += seconds;
  if (statusClass !== '1xx') observeLatency(totals.latency, seconds);
  const findServer = (endpoint: string) =>
    totals.servers.getOrInsertComputed(endpoint, () => ({ ...NO_ATTEMPTS, failures: { ...NO_ATTEMPTS.failures } }));
  if (canceledAt !== undefined) findServer(canceledAt).canceled = (findServer(canceledAt).canceled ?? 0) + 1;
  if (unfinishedAt !== undefined) findServer(unfinishedAt).unfinished = (findServer(unfinishedAt).unfinished ?? 0) + 1;
  for (const { endpoint, failure } of attempts) {
    const server = findServer(endpoint);
    server.requests++;
    if (failure !== undefined) server.failures[failure]++;
  }
}
