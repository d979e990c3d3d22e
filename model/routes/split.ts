/** Divides a route's instances into the canaries and the baseline of an analysis. */
import { type AnalysisRecord, isCanary } from '../traffic/analysis-records.ts';
import type { Claim, RoutedInstance } from './claims.ts';
import { isRedirect } from './route.ts';
import { isTcpRoute } from './tcp-port.ts';

/** A page's assets must come from its own build, so these are never sent to the canaries at random. */
export const ASSET_PATH = '[.](m?js|css|map|wasm|woff2?|ttf|otf|svg|png|jpe?g|gif|webp|avif|ico)$';

export interface RouteSplit {
  readonly canaries: readonly RoutedInstance[];
  readonly baseline: readonly RoutedInstance[];
  /** The share that the canaries' weights would give them. */
  readonly fullShare: number;
}

const sumWeights = (instances: readonly RoutedInstance[]): number =>
  instances.reduce((sum, { weight }) => sum + weight, 0);

/**
 * Only a route that forwards requests has sides. A sticky one has none, because its clients must not move. Neither has a route
 * whose baseline may be dead.
 */
export function splitRoute({ route, usable }: Claim, analysis: AnalysisRecord): RouteSplit | undefined {
  if (isTcpRoute(route.host) || isRedirect(route) || route.options?.sticky) return undefined;
  const canaries = usable.filter((instance) => !instance.held && isCanary(analysis, instance));
  const baseline = usable.filter((instance) => !canaries.includes(instance));
  if (baseline.every(({ held }) => held)) return undefined;
  return { canaries, baseline, fullShare: sumWeights(canaries) / sumWeights(usable) };
}
