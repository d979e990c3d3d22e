/**
 * Compares the keys, values and leases of both stores, each at a single revision. Reports a hash of each store's
 * contents and lists the keys that differ.
 */
import { createHash } from 'node:crypto';
import type { KeyValue } from '../../../client/index.ts';
import { bytesEqual, fromByteString } from '../../../core/util/bytes.ts';
import { changeLines } from '../../changes/change-text.ts';
import { sideBySide } from '../../changes/changes.ts';
import { count, type Migration, Progress } from './migration.ts';
import { lookAt, pairsOf, type Side } from './side.ts';

const NAMED_MAX = 10;

/**
 * Compares the source at `revision` with the target's current state. Prints the result and returns true if they match.
 */
export async function verdict(migration: Migration, revision: number): Promise<boolean> {
  const { context, from, to, leases } = migration;
  const there = await lookAt(to);
  const [here, copy] = [createHash('sha256'), createHash('sha256')];
  const progress = new Progress(context, 'comparing');
  const width = (context.io.stdout as { columns?: number }).columns ?? 80;
  const differences: string[] = [];
  let different = 0;
  let keys = 0;
  const sources = pagesAt(from, revision, to.prefix);
  const targets = pagesAt(to, there.revision, to.prefix);
  for await (const met of sideBySide(sources, targets)) {
    for (const { a, b } of met) {
      keys++;
      // A lease that has expired since `revision` no longer exists in either store, so ignore it.
      const lease = a !== undefined && b?.lease === 0n && !leases.has(a.lease) ? 0n : a?.lease;
      if (a !== undefined) add(here, a, lease!);
      if (b !== undefined) add(copy, b, b.lease);
      if (a !== undefined && b !== undefined && lease === b.lease && bytesEqual(a.value, b.value)) continue;
      if (different++ >= NAMED_MAX) continue;
      const after = a === undefined ? undefined : { key: a.key, value: a.value, lease };
      differences.push(...changeLines({ key: (a ?? b)!.key, before: b, after }, width));
    }
    progress.show(keys, Math.max(there.keys, keys), 'key');
  }
  progress.end();
  const wrongLeases = await leases.differences();
  const at = `revision ${revision} of ${from.name} and revision ${there.revision} of ${to.name}`;
  if (different === 0 && wrongLeases === 0) {
    context.print(`EQUAL: ${at}`);
    context.print(
      `  ${count(keys, 'key')}, ${count(leases.size, 'lease')}, hash ${here.digest('hex').slice(0, 32)} on both sides`,
    );
    return true;
  }
  context.print(`DIFFERENT: ${at}`);
  context.print(`  hashes ${here.digest('hex').slice(0, 32)} and ${copy.digest('hex').slice(0, 32)}`);
  if (wrongLeases > 0) context.print(`  ${count(wrongLeases, 'lease')} missing on ${to.name}`);
  if (different > 0) context.print(`  ${count(different, 'key')} out of sync; changes needed on ${to.name}:`);
  for (const line of differences) context.print(`  ${line}`);
  return false;
}

async function* pagesAt(side: Side, revision: number, prefix: string): AsyncGenerator<KeyValue[], void> {
  for await (const { pairs } of pairsOf(side, revision, prefix)) yield pairs;
}

function add(hash: ReturnType<typeof createHash>, { key, value }: KeyValue, lease: bigint): void {
  const head = Buffer.alloc(16);
  head.writeUInt32BE(key.length, 0);
  head.writeUInt32BE(value.length, 4);
  head.writeBigInt64BE(lease, 8);
  hash.update(head).update(fromByteString(key)).update(value);
}
