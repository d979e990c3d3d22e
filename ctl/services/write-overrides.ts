/** Changes one field of overrides and keeps the other, even if another operator writes at the same time. */
import { textOf } from '../../client/text/entry.ts';
import { del, get, pairAt, put, unchanged } from '../../client/txn.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import type { InstanceName } from '../../model/services/instance.ts';
import { OVERRIDES_PREFIX, type Override, readOverride, writeOverride } from '../../model/services/override.ts';
import { CommandError, type Context } from '../context.ts';

/** Within etcd's default limit of 128 operations in a transaction. */
const BATCH_KEYS_MAX = 64;
const ATTEMPTS_MAX = 10;

/** A field of `change` that is present but undefined is removed. */
export async function writeOverrides(
  context: Context,
  instances: readonly InstanceName[],
  change: Override,
): Promise<void> {
  const keys = instances.map(({ name, id }) => `${OVERRIDES_PREFIX}${name}/${id}`);
  for (let at = 0; at < keys.length; at += BATCH_KEYS_MAX) {
    const batch = keys.slice(at, at + BATCH_KEYS_MAX);
    for (let attempt = 1; !(await writeBatch(context, batch, change)); attempt++) {
      if (attempt === ATTEMPTS_MAX) throw new CommandError('the overrides keep changing; run the command again');
    }
  }
}

async function writeBatch({ client, call }: Context, keys: readonly string[], change: Override): Promise<boolean> {
  const read = await client.txn({ success: keys.map((key) => get(key)) }, call);
  const success = keys.flatMap((key, index) => {
    const stored = pairAt(read, index);
    const before = stored && textOf(stored.value);
    const override = readOverride(before ?? '{}');
    const after = writeOverride({ ...(override instanceof InvalidRecord ? {} : override), ...change });
    // A weight change must not make a temporary drain permanent, and a new state must not expire.
    const lease = 'state' in change ? 0n : (stored?.lease ?? 0n);
    if (after === before && lease === (stored?.lease ?? 0n)) return [];
    return after === undefined ? del(key) : put(key, Buffer.from(after), lease);
  });
  if (success.length === 0) return true;
  const compare = keys.map((key, index) => unchanged(key, pairAt(read, index)?.mod_revision ?? 0));
  return (await client.txn({ compare, success }, call)).succeeded;
}
