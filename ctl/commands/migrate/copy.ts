/**
 * Syncs the target with the source at a single revision. Only differences are written, so a second run costs little
 * more than reading both stores.
 */
import { ChangeWriter } from '../../changes/change-writer.ts';
import { computeChanges, type DesiredEntry } from '../../changes/changes.ts';
import { formatCount, type Migration, ProgressReporter } from './migration.ts';
import { buildReasons } from './reasons.ts';
import { readSidePairs, readSideStatus, rewriteKey } from './side.ts';

/**
 * Concurrency is high because keys with different authors on the source are written in separate, small transactions.
 */
const TRANSACTION_CONCURRENCY = 16;

/**
 * Returns the source revision that was copied. Rejects with Compacted if the source compacts that revision during the
 * copy.
 */
export async function copyAll(migration: Migration): Promise<number> {
  const { context, from, to, mark, leases, source } = migration;
  const { revision, keys } = await readSideStatus(from);
  await mark.write({ source, revision: 0 });
  if (from.prefix === '') await leases.mirrorAll();
  const writer = new ChangeWriter(to.client, to.call, migration.opsMax, undefined, TRANSACTION_CONCURRENCY);
  const progress = new ProgressReporter(context, 'copying');
  let read = 0;
  const readSource = async function* (): AsyncGenerator<DesiredEntry[], void> {
    for await (const { pairs } of readSidePairs(from, revision, to.prefix)) {
      await leases.mirror(pairs.map(({ lease }) => lease));
      const sources = pairs.map(({ key, mod_revision }) => ({ key: rewriteKey(to, from.prefix, key), mod_revision }));
      const reasons = await buildReasons(from, sources, to.call.reason ?? '');
      read += pairs.length;
      progress.show(read, Math.max(keys, read), 'key');
      yield pairs.map(({ key, value, lease }, i) => {
        return { key, value, lease: leases.has(lease) ? lease : 0n, reason: reasons[i]! };
      });
    }
  };
  const readTarget = async function* () {
    for await (const { pairs } of readSidePairs(to, 0)) yield pairs;
  };
  try {
    for await (const { changes } of computeChanges(readSource(), readTarget())) await writer.write(changes);
    await writer.finish();
  } finally {
    progress.end();
  }
  await mark.write({ source, revision });
  context.print(
    `Copied revision ${revision}: ${formatCount(read, 'key')}, ${writer.writtenCount.toLocaleString('en-US')} written.`,
  );
  return revision;
}
