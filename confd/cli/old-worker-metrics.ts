/** The renderer's metrics for the old workers of nginx and HAProxy. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { OldWorkerKeeper, OldWorkerUsage } from '../reload/old-workers/keeper.ts';

export function addOldWorkerMetrics(
  registry: Registry,
  read: () => Pick<OldWorkerKeeper, 'usage' | 'stops'> | undefined,
): void {
  const registers = [registry];
  const addGauge = (name: string, help: string, field: keyof OldWorkerUsage): void => {
    new Gauge({
      name,
      help,
      registers,
      collect() {
        const usage = read()?.usage;
        // Zero would claim that there are none.
        if (usage === undefined) this.remove();
        else this.set(usage[field]);
      },
    });
  };
  addGauge(
    'roster_confd_old_workers',
    'Number of proxy workers that still serve connections from before a reload.',
    'count',
  );
  addGauge('roster_confd_old_worker_bytes', 'Estimated memory of the old proxy workers, in bytes.', 'bytes');
  addGauge('roster_confd_old_worker_budget_bytes', 'Memory budget of the old proxy workers, in bytes.', 'budgetBytes');
  new Counter({
    name: 'roster_confd_old_worker_stops_total',
    help: 'Total number of old proxy workers that the renderer has stopped, by reason (memory or timeout).',
    labelNames: ['reason'],
    registers,
    collect() {
      this.reset();
      for (const [reason, count] of Object.entries(read()?.stops ?? {})) this.inc({ reason }, count);
    },
  });
}
