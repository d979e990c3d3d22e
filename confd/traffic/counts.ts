/** What a proxy has counted during one tick. It holds no URL, header or client address. */
import type { Latency } from '../../model/traffic/latency.ts';
import type { Attempts } from '../../model/traffic/route-watch.ts';

export const STATUS_CLASSES = ['1xx', '2xx', '3xx', '4xx', '5xx'] as const;
export type StatusCounts = Readonly<Record<(typeof STATUS_CLASSES)[number], number>>;

export const NO_RESPONSES: StatusCounts = { '1xx': 0, '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 };
export const NO_ATTEMPTS: Attempts = {
  requests: 0,
  failures: { status: 0, connection: 0, response: 0 },
  isUnreachable: false,
};

export interface BackendCounts {
  /** The responses that clients received. */
  readonly responses: StatusCounts;
  /**
   * Those below 500, without the ones that the proxy sent without trying an instance. A snippet's 401 says nothing about the
   * instances, and would hide their failures.
   */
  readonly successes: number;
  /** The summed durations of all responses. Omitted if the proxy does not provide them. */
  readonly seconds?: number;
  /** Omitted likewise. It leaves out upgraded connections, whose duration is not a latency. */
  readonly latency?: Latency;
  /** By endpoint. */
  readonly servers: ReadonlyMap<string, Attempts>;
  /** Above 1 if only a sample was counted. Totals are multiplied by it, but findings rest on the sample. */
  readonly scale?: number;
}

/** Where the counts come from: HAProxy's runtime socket, or the file to which nginx or Caddy logs. */
export interface CountSource {
  readonly proxy: 'haproxy' | 'nginx' | 'caddy';
  readonly path: string;
}

export interface RequestCounter {
  /** Whether the counts also list idle backends and servers, so that a missing one is not in use. */
  readonly listsIdle: boolean;
  /**
   * Returns the counts since the last call, by backend. Rejects if the proxy is unreachable. `findService` names the backend of
   * a request that has none.
   */
  read(findService: (endpoint: string) => string | undefined): Promise<ReadonlyMap<string, BackendCounts>>;
  close?(): void;
}
