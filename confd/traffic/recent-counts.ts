/** Keeps one proxy's counts of about the last minute in memory, by route. */
import { addLatency, createLatency, type Latency } from '../../model/traffic/latency.ts';
import type { CountedWindow, RouteCounts } from '../../model/traffic/rate-records.ts';

const SLICE_SECONDS = 10;
const SLICES_MAX = 6;
/** Keeps an answer far below the store's request limit. The busiest routes come first. */
export const ANSWERED_ROUTES_MAX = 1_000;

type Totals = Map<string, { service: string; route: string; requests: number; errors: number; latency?: Latency }>;

export class RecentCounts {
  readonly #listsIdle: boolean;
  /** Oldest first. */
  #slices: { seconds: number; readonly totals: Totals }[] = [];

  constructor(listsIdle: boolean) {
    this.#listsIdle = listsIdle;
  }

  /** `routes` are those that had requests during `seconds`. */
  record(seconds: number, routes: readonly RouteCounts[]): void {
    if ((this.#slices.at(-1)?.seconds ?? SLICE_SECONDS) >= SLICE_SECONDS)
      this.#slices = [...this.#slices.slice(1 - SLICES_MAX), { seconds: 0, totals: new Map() }];
    const slice = this.#slices.at(-1)!;
    slice.seconds += seconds;
    for (const counts of routes) add(slice.totals, counts);
  }

  /** Called when the counts have a gap of unknown length, after which they would no longer be recent. */
  clear(): void {
    this.#slices = [];
  }

  read(service: string | undefined): CountedWindow {
    const totals: Totals = new Map();
    for (const slice of this.#slices)
      for (const counts of slice.totals.values())
        if (counts.service === (service ?? counts.service)) add(totals, counts);
    return {
      seconds: this.#slices.reduce((sum, { seconds }) => sum + seconds, 0),
      routes: [...totals.values()].sort((a, b) => b.requests - a.requests).slice(0, ANSWERED_ROUTES_MAX),
      isComplete: this.#listsIdle && totals.size <= ANSWERED_ROUTES_MAX,
    };
  }
}

function add(totals: Totals, { service, route, requests, errors, latency }: RouteCounts): void {
  const total = totals.getOrInsertComputed(`${service} ${route}`, () => ({ service, route, requests: 0, errors: 0 }));
  total.requests += requests;
  total.errors += errors;
  if (latency !== undefined) total.latency = addLatency(total.latency ?? createLatency(), latency);
}
