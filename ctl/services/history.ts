/** Adds what the history of a Roster store knows to the status of instances. etcd keeps no times or reasons. */
import { authorsOf } from '../../client/history/authors.ts';
import { hasCode } from '../../client/presence/lease-writer.ts';
import type { InstanceStatus } from '../../model/fleet/instance-status.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import type { Context } from '../context.ts';
import { shownWho } from '../past/history-table.ts';
import type { StoredRecord, View } from './read-fleet.ts';

/** A later change of the same key, such as a new weight, makes `since` later than the start of the state. */
export async function addHistory(
  context: Context,
  view: View,
  instances: readonly InstanceStatus[],
): Promise<InstanceStatus[]> {
  const records = new Map(view.records.map((record) => [record.key, record]));
  const dated = instances.flatMap((instance) => {
    const change = instance.since === undefined ? findChange(instance, records) : undefined;
    return change === undefined ? [] : { instance, ...change };
  });
  const authors = await authorsOf(context.client, dated, context.call).catch((error: unknown) => {
    if (hasCode(error, 'PermissionDenied') || hasCode(error, 'Compacted')) return [];
    throw error;
  });
  const byInstance = new Map(dated.map(({ instance }, at) => [instance, authors[at]]));
  return instances.map((instance) => {
    const author = byInstance.get(instance);
    if (author === undefined) return instance;
    const note = isOverridden(instance) && author.reason !== undefined ? `${shownWho(author)}: ${author.reason}` : '';
    return { ...instance, since: author.time?.getTime(), detail: [instance.detail, note].filter(Boolean).join('; ') };
  });
}

const isOverridden = ({ state, override }: InstanceStatus): boolean => state === override.state;

function findChange(instance: InstanceStatus, records: ReadonlyMap<string, StoredRecord>) {
  const keys = isOverridden(instance) ? [`${OVERRIDES_PREFIX}${instance.name}/${instance.id}`] : instance.keys;
  const stored = keys.flatMap((key) => records.get(key) ?? []);
  // This key exists exactly while the instance is usable.
  const address = stored.find(
    (part) => part.kind === 'instance' && !(part.record instanceof InvalidRecord) && part.record.layout === 'address',
  );
  if (address !== undefined) return { key: address.pair.key, mod_revision: address.pair.create_revision };
  return stored[0] && { key: stored[0].pair.key, mod_revision: stored[0].pair.mod_revision };
}
