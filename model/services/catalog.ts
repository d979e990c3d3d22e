/** The rules that turn the records of all layouts into the instances that receive traffic. */
import type { Instance } from './instance.ts';
import type { InstanceRecord } from './layout.ts';

/** Keeps one record for each service and ID. `json` wins over `address`; otherwise the later record wins. */
export function mergeRecords(records: Iterable<InstanceRecord>): InstanceRecord[] {
  const merged = new Map<string, InstanceRecord>();
  for (const record of records) {
    const key = `${record.instance.name}/${record.instance.id}`;
    if (record.layout === 'json' || merged.get(key)?.layout !== 'json') merged.set(key, record);
  }
  return [...merged.values()];
}

/** Whether an operator or a stop has taken the instance out of service, as opposed to a failure. */
export function isOutOfService({ state }: Pick<Instance, 'state'>): boolean {
  return state === 'draining' || state === 'maintenance';
}

/** Whether outputs serve the instance. Outputs that need a port, TCP or a positive weight check that separately. */
export function isUsable({ state }: Pick<Instance, 'state'>): boolean {
  return state === 'up';
}
