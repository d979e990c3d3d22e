/** Divides a limit among services, so that one service cannot crowd out the others. */

export interface Demand {
  readonly service: string;
  readonly cost: number;
  /** Admitted before all other demands. */
  readonly isPreferred: boolean;
}

/**
 * Max-min fairness: a demand is admitted before those that would give their service a larger total. Within a service,
 * and between equal totals, earlier demands go first.
 */
export function admitFairly<T>(items: readonly T[], limit: number, describe: (item: T) => Demand): Set<T> {
  const totals = new Map<string, number>();
  const queue = items.map((item) => {
    const { service, cost, isPreferred } = describe(item);
    const total = (totals.get(service) ?? 0) + cost;
    totals.set(service, total);
    return { item, cost, total, isPreferred };
  });
  queue.sort((a, b) => Number(b.isPreferred) - Number(a.isPreferred) || a.total - b.total);
  const admitted = new Set<T>();
  let remaining = limit;
  for (const { item, cost } of queue) {
    if (cost > remaining) continue;
    remaining -= cost;
    admitted.add(item);
  }
  return admitted;
}
