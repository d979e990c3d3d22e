/** A trial compares two load balancers that differ only in whether they count requests. */

export const PROXIES = ['nginx', 'haproxy', 'caddy'] as const;
/** Requests per second. */
export const RATE = 2_000;

export interface CountingTrial {
  readonly proxy: (typeof PROXIES)[number];
  readonly rounds: number;
  readonly hasAccessLog: boolean;
}

export interface RequestCost {
  readonly perSecond: number;
  /** CPU time per request. */
  readonly proxyUs: number;
  readonly rendererUs: number;
}

export type CountingCosts = Readonly<Record<'plain' | 'counted', RequestCost>>;
export type CountingResult = Readonly<Record<'paced' | 'saturated', CountingCosts>>;
