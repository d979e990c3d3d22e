/** Counts the DNS queries for the metrics. */

export type Transport = 'udp' | 'tcp';
/**
 * The response code of the answer, or `LIMITED` if the client has sent too many queries, or `INVALID` if the query could
 * not be read.
 */
export type Outcome = 'NOERROR' | 'NXDOMAIN' | 'REFUSED' | 'SERVFAIL' | 'LIMITED' | 'INVALID';

/** Other types are counted together, because clients can ask for thousands of them. */
const TYPES: ReadonlySet<string> = new Set(['A', 'AAAA', 'SRV', 'TXT', 'PTR', 'SOA', 'NS', 'ANY']);

export interface QueryCount {
  readonly transport: Transport;
  readonly type: string;
  readonly outcome: Outcome;
  count: number;
}

export class QueryCounts {
  readonly #counts = new Map<string, QueryCount>();

  /** `asked`: the type of the query, if it could be read. */
  add(transport: Transport, asked: string | undefined, outcome: Outcome): void {
    const type = asked !== undefined && TYPES.has(asked) ? asked : 'other';
    const key = `${transport} ${type} ${outcome}`;
    const found = this.#counts.get(key);
    if (found === undefined) this.#counts.set(key, { transport, type, outcome, count: 1 });
    else found.count++;
  }

  all(): Iterable<QueryCount> {
    return this.#counts.values();
  }
}
