/** Counts requests by the version that clients report (metadata `client-api-version`), as etcd does. */
import type { Registry } from 'prom-client';
import type { CallContext, Method } from '../../../lib/grpc/call/service.ts';
import { CLIENT_API_VERSION_KEY } from '../rpc/guard.ts';
import { createPlainMetrics } from './plain-metrics.ts';

/** Maximum number of distinct versions, because clients can send any value. Additional versions count as `other`. */
export const CLIENT_VERSIONS_MAX = 100;
/** Longer values count as `other`. */
const VERSION_CHARS_MAX = 64;

export class ClientRequestCounter {
  readonly #counts = new Map<string, { unary: number; stream: number }>();

  add(kind: Method['kind'], call: CallContext): void {
    this.#getCounts(call.metadata(CLIENT_API_VERSION_KEY) ?? 'unknown')[kind]++;
  }

  register(registry: Registry): void {
    createPlainMetrics(registry).counter(
      'etcd_server_client_requests_total',
      'The total number of client requests per client version.',
      ['type', 'client_api_version'],
      () =>
        [...this.#counts].flatMap(([client_api_version, { unary, stream }]) => [
          ...(unary > 0 ? [{ labels: { type: 'unary', client_api_version }, value: unary }] : []),
          ...(stream > 0 ? [{ labels: { type: 'stream', client_api_version }, value: stream }] : []),
        ]),
    );
  }

  #getCounts(version: string): { unary: number; stream: number } {
    const existing = this.#counts.get(version);
    if (existing !== undefined) return existing;
    const fits = this.#counts.size < CLIENT_VERSIONS_MAX && version.length <= VERSION_CHARS_MAX;
    const name = fits ? version : 'other';
    const count = this.#counts.get(name) ?? { unary: 0, stream: 0 };
    this.#counts.set(name, count);
    return count;
  }
}
