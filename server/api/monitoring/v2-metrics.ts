/** Metrics for v2 operations, with the names used by etcd's v2 store. */
import type { Registry } from 'prom-client';
import type { V2Counts } from '../../../core/v2/counts.ts';
import { createPlainMetrics } from './plain-metrics.ts';

/** Maps etcd's action names to their counters. */
const WRITE_COUNTERS = {
  set: 'sets',
  delete: 'deletes',
  update: 'updates',
  create: 'creates',
  compareAndSwap: 'compareAndSwaps',
  compareAndDelete: 'compareAndDeletes',
} as const satisfies Record<string, keyof V2Counts>;

export function registerV2Metrics(registry: Registry, counts: V2Counts): void {
  const { counter } = createPlainMetrics(registry);
  const byAction = (name: string, help: string, read: () => readonly (readonly [string, number])[]) =>
    counter(name, help, ['action'], () => read().map(([action, value]) => ({ labels: { action }, value })));
  const writes = (outcome: 'success' | 'fail') => () =>
    Object.entries(WRITE_COUNTERS).map(([action, field]) => [action, counts[field][outcome]] as const);
  const reads = (outcome: 'success' | 'fail') => () => [['get', counts.gets[outcome]] as const];
  byAction('etcd_debugging_store_reads_total', 'Total number of successful v2 API reads.', reads('success'));
  byAction('etcd_debugging_store_reads_failed_total', 'Total number of failed v2 API reads.', reads('fail'));
  byAction('etcd_debugging_store_writes_total', 'Total number of successful v2 API writes.', writes('success'));
  byAction('etcd_debugging_store_writes_failed_total', 'Total number of failed v2 API writes.', writes('fail'));
  counter(
    'etcd_debugging_store_expires_total',
    'Total number of expired v2 keys and directories.',
    () => counts.expired,
  );
}
