/** Finds the instances that are ignoring a deleted prefix, for `failing`. */
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import { type Deletion, isDeleted } from '../../../model/releases/deletion.ts';
import { ReleaseReader } from '../../../model/releases/reader.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import { getStableRelease } from '../../../model/releases/state.ts';
import { groupReports, parseReport } from '../../../model/releases/subscribers.ts';
import { listEntries, readIfPermitted, type Store } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { openStore } from '../releases/releases.ts';

export interface IgnoredDeletion extends Deletion {
  readonly instances: readonly string[];
}

/** Reads only the configurations that an instance has rejected. */
export async function findIgnoredDeletions(context: Context, service: string | undefined): Promise<IgnoredDeletion[]> {
  const [readable, store] = [new ReadableStore(context), openStore(context)];
  const entries = (await readIfPermitted(readable, listEntries(readable, SUBSCRIBERS_PREFIX))) ?? [];
  const rejections = entries
    .flatMap((entry) => parseReport(entry) ?? [])
    .filter(({ refuses }) => Object.keys(refuses).length > 0)
    .filter(({ reporter }) => service === undefined || reporter.service === service);
  const found: IgnoredDeletion[] = [];
  for (const [prefix, reports] of groupReports(rejections)) {
    const deletion = await readIfPermitted(store, readDeletion(store, prefix));
    if (deletion !== undefined) found.push({ ...deletion, instances: [...new Set(reports.map(({ name }) => name))] });
  }
  return found;
}

async function readDeletion(store: Store, prefix: string): Promise<Deletion | undefined> {
  const status = await new ReleaseReader(store).readStatus(utf8ToByteString(prefix));
  const keys = await listEntries(store, status.prefix, { revision: status.revision, keysOnly: true });
  return isDeleted(keys.length, status.stable) ? { prefix, release: getStableRelease(status) } : undefined;
}
