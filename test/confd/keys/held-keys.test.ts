import { expect, it, onTestFinished } from 'vitest';
import { FreshnessTracker } from '../../../client/mirror/freshness.ts';
import type { MirrorClient } from '../../../client/mirror/mirror.ts';
import { HeldKeys } from '../../../confd/keys/held-keys.ts';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { BackingKeys } from '../../../confd/keys/stored-keys.ts';
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { collectCatalog, type SavedCatalog, type StreamedCatalog } from '../../../model/holds/saved-catalog.ts';

it('marks every instance in a directory as unproven when a restore brings it back', async () => {
  const [tree, tracker] = [new KeyTree(), new FreshnessTracker()];
  const stored = new BackingKeys(tree);
  const saved: SavedCatalog[] = [];
  const storage = {
    load: async () => undefined,
    save: async (catalog: StreamedCatalog) => void saved.push(collectCatalog(catalog)),
  };
  const deps = { client: {} as MirrorClient, tracker, log: silentLogger, tree, stored, onChange() {} };
  const keys = new HeldKeys({ maxMs: 0, storage }, deps);
  onTestFinished(() => tracker.close());
  const pairs = [1, 2, 3].map((number) => [`/services/web/${number}`, `10.0.0.${number}:80`] as const);

  for (const [key, value] of pairs) stored.set(key, value);
  for (const [key, value] of pairs) {
    const kv = { key: utf8ToByteString(key), value: Buffer.from(value), lease: 1n };
    keys.put(key, { ...kv, create_revision: 5, mod_revision: 5, version: 1 } as KeyValue, true);
  }
  keys.settle();
  await keys.close();

  expect(saved.at(-1)?.lists[0]?.instances.map(({ isUnproven }) => isUnproven)).toEqual([true, true, true]);
});
