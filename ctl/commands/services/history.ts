/** Enriches instance status with timestamps and reasons from a Roster store's history. etcd records neither. */

import { fetchAuthors } from '../../../client/history/authors.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeText } from '../../../client/kv/key.ts';
import { hasCode } from '../../../core/errors.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { findStateRevision } from '../../../model/fleet/state-change.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import type { Context } from '../../context/context.ts';
import { formatAuthor } from '../../output/author.ts';
import type { FleetView, StoredFleetRecord } from './read-fleet.ts';

/**
 * For an instance without an override, `since` can be later than the actual state change if its key was modified
 * afterward.
 */
export async function addHistory(
  context: Context,
  view: FleetView,
  instances: readonly InstanceStatus[],
): Promise<InstanceStatus[]> {
  const records = new Map(view.records.map((record) => [record.key, record]));
  const dated = [];
  for (const instance of instances) {
    if (instance.since !== undefined) continue;
    const override = isOverridden(instance) && records.get(`${OVERRIDES_PREFIX}${instance.name}/${instance.id}`);
    const change = override ? await findOverrideChange(context, override.pair) : findChange(instance, records);
    if (change !== undefined) dated.push({ instance, ...change });
  }
  const authors = await fetchAuthors(context.client, dated, context.call).catch((error: unknown) => {
    if (isDenial(error) || hasCode(error, 'Compacted')) return [];
    throw error;
  });
  const byInstance = new Map(dated.map(({ instance }, at) => [instance, authors[at]]));
  return instances.map((instance) => {
    const author = byInstance.get(instance);
    if (author === undefined) return instance;
    const note =
      isOverridden(instance) && author.reason !== undefined ? `${formatAuthor(author)}: ${author.reason}` : '';
    return { ...instance, since: author.time?.getTime(), detail: [instance.detail, note].filter(Boolean).join('; ') };
  });
}

const isOverridden = ({ state, override }: InstanceStatus): boolean => state === override.state;

const toVersion = ({ value, mod_revision: modRevision, version }: KeyValue) => ({
  value: decodeText(value),
  modRevision,
  version,
});

async function findOverrideChange({ client, call }: Context, pair: KeyValue) {
  const revision = await findStateRevision(toVersion(pair), async (at) => {
    try {
      return (await client.range({ key: pair.key, revision: at }, call)).kvs.map(toVersion)[0];
    } catch (error) {
      if (hasCode(error, 'Compacted')) return undefined;
      throw error;
    }
  });
  return revision === undefined ? undefined : { key: pair.key, mod_revision: revision };
}

function findChange(instance: InstanceStatus, records: ReadonlyMap<string, StoredFleetRecord>) {
  const stored = instance.keys.flatMap((key) => records.get(key) ?? []);
  // The address key exists if and only if the instance is usable.
  const address = stored.find(
    (part) => part.kind === 'instance' && !(part.record instanceof InvalidRecord) && part.record.layout === 'address',
  );
  if (address !== undefined) return { key: address.pair.key, mod_revision: address.pair.create_revision };
  return stored[0] && { key: stored[0].pair.key, mod_revision: stored[0].pair.mod_revision };
}
