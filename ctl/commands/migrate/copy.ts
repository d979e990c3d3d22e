/**
 * Syncs the target with the source at a single revision. Only differences are written, so a second run costs little
 * more than reading both stores.
 */
import { ChangeWriter } from '../../changes/change-writer.ts';
import { changesBetween, type Wanted } from '../../changes/changes.ts';
import { count, type Migration, Progress } from './migration.ts';
import { reasonsOf } from './origins.ts';
import { lookAt, pairsOf, renamedKey } from './side.ts';

/**
 * Concurrency is high because keys with different authors on the source are written in separate, small transactions.
 */
const TRANSACTIONS_AT_ONCE = 16;

/**
 * Returns the source revision that was copied. Rejects with Compacted if the source compacts that revision during the
 * copy.
 */
export async function copyAll(migration: Migration): Promise<number> {
  const { context, from, to, mark, leases, source } = migration;
  const { revision, keys } = await lookAt(from);
  await mark.write({ source, revision: 0 });
  if (from.prefix === '') await leases.adoptAll();
  const writer = new ChangeWriter(to.client, to.call, migration.opsMax, undefined, TRANSACTIONS_AT_ONCE);
  const progress = new Progress(context, 'copying');
  let read = 0;
  const wanted = async function* (): AsyncGenerator<Wanted[], void> {
    for await (const { pairs } of pairsOf(from, revision, to.prefix)) {
      await leases.adopt(pairs.map(({ lease }) => lease));
      const sources = pairs.map(({ key, mod_revision }) => ({ key: renamedKey(to, from.prefix, key), mod_revision }));
      const reasons = await reasonsOf(from, sources, to.call.reason ?? '');
      read += pairs.length;
      progress.show(read, Math.max(keys, read), 'key');
      yield pairs.map(({ key, value, lease }, i) => {
        return { key, value, lease: leases.has(lease) ? lease : 0n, reason: reasons[i]! };
      });
    }
  };
  const present = async function* () {
    for await (const { pairs } of pairsOf(to, 0)) yield pairs;
  };
  try {
    for await (const { changes } of changesBetween(wanted(), present())) await writer.write(changes);
    await writer.finish();
  } finally {
    progress.end();
  }
  await mark.write({ source, revision });
  context.print(
    `Copied revision ${revision}: ${count(read, 'key')}, ${writer.written.toLocaleString('en-US')} written.`,
  );
  return revision;
}
