/** Queries the store for a service's usable instances across all nodes. */
import { RosterError } from '../../core/errors.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isUsable, mergeRecords } from '../../model/services/catalog.ts';
import { type InstanceRecord, parseInstanceRecord } from '../../model/services/layout.ts';
import type { UsableInstanceFinder } from '../health/flap-damper.ts';
import type { Layout } from '../layouts/layout.ts';
import type { Registry } from '../write/registries/registry.ts';

/** Kept short, because a service's last instance may be waiting on the result. */
export const LOOKUP_TIMEOUT_MS = 1_000;

/** Only the `address` and `json` layouts can be read back. A layout that cannot be listed contributes no instances. */
export function createUsableFinder(registry: Pick<Registry, 'list'>, layouts: readonly Layout[]): UsableInstanceFinder {
  const roots = layouts.filter(({ kind }) => kind !== undefined).map(({ root }) => root);
  const list = async (root: string, name: string, signal: AbortSignal): Promise<InstanceRecord[]> => {
    try {
      const keys = await registry.list(`${root}${name}/`, { signal, timeoutMs: LOOKUP_TIMEOUT_MS });
      return keys.flatMap(({ key, value }) => {
        const record = parseInstanceRecord(key.slice(root.length), value);
        return record instanceof InvalidRecord ? [] : [record];
      });
    } catch (error) {
      if (error instanceof RosterError || signal.aborted) return [];
      throw error;
    }
  };
  return async (name, signal) => {
    const records = await Promise.all(roots.map((root) => list(root, name, signal)));
    const instances = mergeRecords(records.flat()).map(({ instance }) => instance);
    return instances.filter(isUsable);
  };
}
