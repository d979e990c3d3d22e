/** A trial sends a steady load through one proxy to an instance on another host. */
import type { RoutingProxyName } from '../routes/trial.ts';

/** Requests per second. */
export const RATE = 2_000;
/** The load is measured in this many periods of equal length. */
export const PERIODS = 3;

export interface LinkTrial {
  readonly proxy: RoutingProxyName;
  readonly periodSeconds: number;
}

export interface Period {
  readonly perSecond: number;
  /** The proxy's CPU time per request. */
  readonly cpuUs: number;
  /** The load balancer's sockets in TIME_WAIT, at the end of the period. */
  readonly blockedPorts: number;
}
