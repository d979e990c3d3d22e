/** DNS query counters, exported as metrics. */

export type DnsTransport = 'udp' | 'tcp';
/** The response code, `LIMITED` if the client was rate-limited, or `INVALID` if the query could not be parsed. */
export type QueryOutcome = 'NOERROR' | 'NXDOMAIN' | 'REFUSED' | 'SERVFAIL' | 'LIMITED' | 'INVALID';

/** All other types share one counter, because clients can query thousands of different types. */
const COUNTED_QUERY_TYPES: ReadonlySet<string> = new Set(['A', 'AAAA', 'SRV', 'TXT', 'PTR', 'SOA', 'NS', 'ANY']);

export interface QueryCount {
  readonly transport: DnsTransport;
  readonly type: string;
  readonly outcome: QueryOutcome;
  count: number;
}

export class QueryCounts {
  readonly #counts = new Map<string, QueryCount>();

  /** `queryType` is undefined if the query could not be parsed. */
  add(transport: DnsTransport, queryType: string | undefined, outcome: QueryOutcome): void {
    const type = queryType !== undefined && COUNTED_QUERY_TYPES.has(queryType) ? queryType : 'other';
    const key = `${transport} ${type} ${outcome}`;
    const found = this.#counts.get(key);
    if (found === undefined) this.#counts.set(key, { transport, type, outcome, count: 1 });
    else found.count++;
  }

  all(): Iterable<QueryCount> {
    return this.#counts.values();
  }
}
