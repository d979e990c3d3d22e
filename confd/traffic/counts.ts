/** What a proxy has counted during one tick. It holds no URL, header or client address. */
import type { Attempts } from '../../model/traffic/route-watch.ts';

export const STATUS_CLASSES = ['1xx', '2xx', '3xx', '4xx', '5xx'] as const;
export type StatusCounts = Readonly<Record<(typeof STATUS_CLASSES)[number], number>>;

export interface BackendCounts {
  /** The responses that clients received. */
  readonly responses: StatusCounts;
  /** By endpoint. */
  readonly servers: ReadonlyMap<string, Attempts>;
}

export interface RequestCounter {
  /** Returns the counts since the last call, by backend. Rejects if the proxy is unreachable. */
  read(): Promise<ReadonlyMap<string, BackendCounts>>;
}
