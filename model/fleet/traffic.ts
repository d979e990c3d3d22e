/** The operator's view of what the load balancers publish about real requests. Shown by the CLI and the console. */
import { compareCodeUnits } from '../grouping.ts';
import type { Finding, TrafficRecord } from '../traffic/records.ts';

export type ServiceFinding = Finding & { readonly service: string };

export interface Traffic {
  /** Oldest first. */
  readonly findings: readonly ServiceFinding[];
  readonly verdicts: readonly (TrafficRecord & { readonly kind: 'routes' })[];
}

export function buildTraffic(records: readonly TrafficRecord[]): Traffic {
  return {
    findings: records
      .flatMap((record) => (record.kind === 'finding' ? { ...record.finding, service: record.service } : []))
      .sort((a, b) => a.sinceMs - b.sinceMs || compareCodeUnits(a.node, b.node)),
    verdicts: records.filter((record) => record.kind === 'routes'),
  };
}

/** The routes that fail as a whole, and the instances that fail. Each is listed once, whoever reports it. */
export function listFailing(findings: readonly Finding[]): { routes: string[]; instances: string[] } {
  return {
    routes: [...new Set(findings.flatMap(({ route, instance }) => (instance === undefined ? route : [])))],
    instances: [...new Set(findings.flatMap(({ instance }) => instance ?? []))],
  };
}
