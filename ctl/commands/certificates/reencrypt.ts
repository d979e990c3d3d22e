/** `certificate reencrypt`: rewrites a group's records with the newest key in a key file. */
import { decodeText } from '../../../client/kv/key.ts';
import { isPathOf } from '../../../model/certificates/record-keys.ts';
import { parseEnvelope } from '../../../model/certificates/records.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { formatQuantity, isJson } from '../services/format.ts';
import { type GroupFlags, GroupRecords, type StoredGroupRecord } from './group-records.ts';

export async function reencryptRecords(context: Context, flags: GroupFlags): Promise<void> {
  const json = isJson(context);
  const records = await GroupRecords.open(context, flags);
  const { group, keyName: key } = records;
  const rewritten: string[] = [];
  const unreadable: StoredGroupRecord[] = [];
  const all = await records.list();
  if (all.length === 0 && flags.group !== undefined)
    throw new CommandError(`group ${group} has no records; check --group`);
  for (const known of all) {
    // A renderer rewrites its own leased record.
    if (isPathOf(known.path, 'members')) continue;
    const isWritten = await records.update(known, (stored) => {
      if (stored === undefined) return undefined;
      const { record, pair } = stored;
      if (!(record instanceof InvalidRecord))
        return parseEnvelope(decodeText(pair.value))?.key === key ? undefined : record;
      unreadable.push(stored);
      return undefined;
    });
    if (isWritten) rewritten.push(known.path);
  }
  if (json) {
    context.print(JSON.stringify({ group, key, records: rewritten, failed: unreadable.map(({ path }) => path) }));
  } else if (rewritten.length > 0) {
    printText(context, `Re-encrypted ${formatQuantity(rewritten.length, 'record')} of group ${group} with key ${key}.`);
    printText(context, 'Earlier snapshots and backups still need the old key.');
  } else if (unreadable.length === 0) printText(context, `Nothing to change in group ${group}.`);
  if (unreadable.length > 0) throw records.createUnreadableError(unreadable);
}
