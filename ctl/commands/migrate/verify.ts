/**
 * Compares the keys, values and leases of both stores, each at a single revision. Reports a hash of each store's
 * contents and lists the keys that differ.
 */
import { createHash } from 'node:crypto';
import type { KeyValue } from '../../../client/index.ts';
import { bytesEqual, fromByteString } from '../../../core/util/bytes.ts';
import { formatChangeLines } from '../../changes/change-format.ts';
import { mergeJoin } from '../../changes/changes.ts';
import { formatCount, type Migration, ProgressReporter } from './migration.ts';
import { type MigrationSide, readSidePairs, readSideStatus } from './side.ts';

const REPORTED_KEYS_MAX = 10;

/**
 * Compares the source at `revision` with the target's current state. Prints the result and returns true if they match.
 */
export async function verifyMigration(migration: Migration, revision: number): Promise<boolean> {
  const { context, from, to, leases } = migration;
  const targetStatus = await readSideStatus(to);
  const [sourceHash, targetHash] = [createHash('sha256'), createHash('sha256')];
  const progress = new ProgressReporter(context, 'comparing');
  const width = (context.io.stdout as { columns?: number }).columns ?? 80;
  const differences: string[] = [];
  let mismatches = 0;
  let keys = 0;
  const sources = readPairPages(from, revision, to.prefix);
  const targets = readPairPages(to, targetStatus.revision, to.prefix);
  for await (const rows of mergeJoin(sources, targets)) {
    for (const { a, b } of rows) {
      keys++;
      // A lease that has expired since `revision` no longer exists in either store, so ignore it.
      const lease = a !== undefined && b?.lease === 0n && !leases.has(a.lease) ? 0n : a?.lease;
      if (a !== undefined) hashPair(sourceHash, a, lease!);
      if (b !== undefined) hashPair(targetHash, b, b.lease);
      if (a !== undefined && b !== undefined && lease === b.lease && bytesEqual(a.value, b.value)) continue;
      if (mismatches++ >= REPORTED_KEYS_MAX) continue;
      const after = a === undefined ? undefined : { key: a.key, value: a.value, lease };
      differences.push(...formatChangeLines({ key: (a ?? b)!.key, before: b, after }, width));
    }
    progress.show(keys, Math.max(targetStatus.keys, keys), 'key');
  }
  progress.end();
  const mismatchedLeases = await leases.countMismatches();
  const at = `revision ${revision} of ${from.name} and revision ${targetStatus.revision} of ${to.name}`;
  if (mismatches === 0 && mismatchedLeases === 0) {
    context.print(`EQUAL: ${at}`);
    context.print(
      `  ${formatCount(keys, 'key')}, ${formatCount(leases.size, 'lease')}, hash ${sourceHash.digest('hex').slice(0, 32)} on both sides`,
    );
    return true;
  }
  context.print(`DIFFERENT: ${at}`);
  context.print(`  hashes ${sourceHash.digest('hex').slice(0, 32)} and ${targetHash.digest('hex').slice(0, 32)}`);
  if (mismatchedLeases > 0) context.print(`  ${formatCount(mismatchedLeases, 'lease')} missing on ${to.name}`);
  if (mismatches > 0) context.print(`  ${formatCount(mismatches, 'key')} out of sync; changes needed on ${to.name}:`);
  for (const line of differences) context.print(`  ${line}`);
  return false;
}

async function* readPairPages(side: MigrationSide, revision: number, prefix: string): AsyncGenerator<KeyValue[], void> {
  for await (const { pairs } of readSidePairs(side, revision, prefix)) yield pairs;
}

function hashPair(hash: ReturnType<typeof createHash>, { key, value }: KeyValue, lease: bigint): void {
  const head = Buffer.alloc(16);
  head.writeUInt32BE(key.length, 0);
  head.writeUInt32BE(value.length, 4);
  head.writeBigInt64BE(lease, 8);
  hash.update(head).update(fromByteString(key)).update(value);
}
