/** Adds up one load balancer's counts for the two sides of one analysis. */
import { randomUUID } from 'node:crypto';
import type { ConnectionCounts } from '../../lib/net/tcp-table.ts';
import type { Claim, RoutedInstance } from '../../model/routes/claims.ts';
import { splitRoute } from '../../model/routes/split.ts';
import type { AnalysisRecord, AnalysisReport } from '../../model/traffic/analysis-records.ts';
import { addTallies, NO_REQUESTS, sumTallies, type Tally } from '../../model/traffic/judge.ts';
import { FAILURE_KINDS } from '../../model/traffic/records.ts';
import { type ObservedInstance, toTally } from '../../model/traffic/route-watch.ts';
import type { WatchedRoute } from './traffic-monitor.ts';

const RECENT_TICKS = 10;
/** A rate that is too low would give the canaries too much, so a surge counts at once. */
const SURGE_TICKS = 3;

/** The instances of the routes that can be split, by ID. */
export interface AnalysisSides {
  readonly canaries: ReadonlyMap<string, RoutedInstance>;
  readonly baseline: ReadonlyMap<string, RoutedInstance>;
  readonly fullShare: number;
}

export function findSides(claims: readonly Claim[], analysis: AnalysisRecord): AnalysisSides {
  const splits = claims.flatMap((claim) => (claim.service === analysis.service && splitRoute(claim, analysis)) || []);
  const index = (side: 'canaries' | 'baseline'): Map<string, RoutedInstance> =>
    new Map(splits.flatMap((split) => split[side].filter(({ held }) => !held).map((each) => [each.id, each])));
  const fullShare = Math.max(0, ...splits.map((split) => split.fullShare));
  return { canaries: index('canaries'), baseline: index('baseline'), fullShare };
}

/** A proxy sends nothing to an instance that it cannot reach, and a client may leave before the proxy's timeout. */
function countAttempts(instance: ObservedInstance): Tally {
  const unanswered = Number(instance.isUnreachable) + (instance.canceled ?? 0);
  return addTallies(toTally(instance), { requests: unanswered, failures: unanswered + (instance.unfinished ?? 0) });
}

export class AnalysisCounts {
  readonly #epoch = randomUUID();
  #own = NO_REQUESTS;
  #others = NO_REQUESTS;
  readonly #causes = { status: 0, connection: 0, response: 0 };

  /** Call this once per tick, with the service's routes. */
  add(routes: readonly WatchedRoute[], { canaries, baseline }: AnalysisSides): void {
    for (const instance of routes.flatMap(({ attempts }) => attempts)) {
      if (baseline.has(instance.id)) this.#others = addTallies(this.#others, countAttempts(instance));
      if (!canaries.has(instance.id)) continue;
      this.#own = addTallies(this.#own, countAttempts(instance));
      for (const kind of FAILURE_KINDS) this.#causes[kind] += instance.failures[kind];
      this.#causes.connection += Number(instance.isUnreachable);
      this.#causes.response += (instance.canceled ?? 0) + (instance.unfinished ?? 0);
    }
  }

  describe(
    routes: readonly WatchedRoute[],
    { canaries, baseline, fullShare }: AnalysisSides,
    tickSeconds: number,
    connections: ConnectionCounts | undefined,
  ): Omit<AnalysisReport, 'node'> {
    const countOpen = (side: AnalysisSides['canaries']): number =>
      side.values().reduce((sum, { ip, port }) => sum + (connections?.(ip, port) ?? 0), 0);
    const series = routes.map(({ watch }) => watch.listRecent(RECENT_TICKS));
    const measureRate = (ticks: number): number =>
      series
        .map((each) => each.slice(-ticks))
        .reduce((sum, last) => sum + sumTallies(last).requests / last.length / tickSeconds, 0);
    return {
      epoch: this.#epoch,
      evidence: { own: this.#own, others: this.#others },
      cause: FAILURE_KINDS.reduce((most, kind) => (this.#causes[kind] > this.#causes[most] ? kind : most)),
      ownOpen: countOpen(canaries),
      othersOpen: countOpen(baseline),
      recent: sumTallies(series.flat()),
      latest: sumTallies(series.flatMap((each) => each.slice(-SURGE_TICKS))),
      rate: Math.max(measureRate(RECENT_TICKS), measureRate(SURGE_TICKS)),
      baseline: baseline.size,
      canaries: canaries.size,
      fullShare,
    };
  }
}
