/** `--dry-run`: compares the keys that the agent would write with those in the store. Writes nothing. */

import type { Logger } from '../../lib/log/log.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import type { Layout } from '../layouts/layout.ts';
import { type LeaseLookup, planWrites } from '../write/plan.ts';
import { PreviousRun, type SweepOptions } from '../write/previous-run.ts';
import { isRecordKey } from '../write/records.ts';
import type { Registry } from '../write/registries/registry.ts';
import { StoredKeys } from '../write/stored-keys.ts';

export interface PreviewOptions extends SweepOptions {
  layouts: readonly Layout[];
}

/** Treats every lease as live, so that the preview shows only changed values and unleased keys. */
const ALL_LEASES_LIVE: LeaseLookup = { isOwn: () => false, isLive: (id) => id !== 0n };

/** Returns one line for each key that would be added (`+`), changed (`~`) or removed (`-`). */
export async function previewWrites(
  entries: ReadonlyMap<string, LayoutEntry>,
  options: PreviewOptions,
  registry: Registry,
  log: Logger,
): Promise<string[]> {
  const stored = new StoredKeys(registry, options.hostname, ALL_LEASES_LIVE, log);
  // Even with no services, verify that the store accepts the agent's requests.
  if (entries.size === 0)
    await registry.read(
      options.layouts.map(({ root }) => root || '/'),
      {},
    );
  await stored.verify(entries, {});
  const previous = new PreviousRun(registry, options, ALL_LEASES_LIVE);
  previous.recordLeases(stored.pairs);
  const removals = (await previous.planSweep(options.layouts, entries, {})).filter(({ key }) => !isRecordKey(key));
  const writes = [...planWrites(entries, stored.pairs, ALL_LEASES_LIVE), ...removals];
  const lines = writes.map((write) => {
    if (write.kind !== 'put') return `- ${write.key}`;
    const current = stored.pairs.get(write.key)?.value;
    if (current === undefined) return `+ ${write.key} = ${write.value}`;
    return current === write.value
      ? `~ ${write.key}: would be attached to a lease`
      : `~ ${write.key} = ${write.value} (currently ${current})`;
  });
  return lines.sort((a, b) => (a.slice(2) < b.slice(2) ? -1 : 1));
}
