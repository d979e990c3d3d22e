/** Tells whether a user can take part in a group's rollouts. */
import { formatGroupPrefix, type GroupName } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { isPermitted } from '../kv/denial.ts';
import { prefixRange } from '../kv/key.ts';
import { del, get } from '../kv/txn.ts';

/** Only a denial counts, because an unreachable store is no reason for all instances to restart at once. */
export async function mayCoordinate(client: EtcdClient, name: GroupName, call: CallOptions): Promise<boolean> {
  const prefix = formatGroupPrefix(name);
  const answers = [get(prefixRange(prefix)), del(prefix)].map((operation) =>
    isPermitted(client, operation, call).catch(() => true),
  );
  return (await Promise.all(answers)).every(Boolean);
}
