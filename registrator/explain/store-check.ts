/** Diagnoses why a Service's instances are missing from the store, for `explain`. */

import type { Client } from '../../client/etcd/client.ts';
import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial } from '../../client/kv/denial.ts';
import type { Layout } from '../layouts/layout.ts';
import { findNameConflict, readSharedState } from '../replication/shared-state.ts';
import type { AgentService } from '../service/service.ts';
import { withoutImplicitLayout, withPermittedLayouts } from '../write/permissions/permitted-layouts.ts';
import { explainDenial, listKeys } from '../write/permissions/permitted-services.ts';
import { toBatches } from '../write/plan.ts';
import { EtcdRegistry } from '../write/registries/etcd-registry.ts';
import { isWritable } from '../write/registries/registry.ts';

export interface StoreCheckTarget {
  readonly client: Client;
  readonly layouts: readonly Layout[];
}

/** `instances` must all belong to one service. Resolves to undefined if any of them is registered. */
export async function diagnoseMissingInstances(
  { client, layouts }: StoreCheckTarget,
  { cluster, uid }: { cluster: string; uid: string },
  instances: readonly AgentService[],
  options: CallOptions,
): Promise<string | undefined> {
  const shared = await readSharedState(client, cluster, options).catch(ignoreDenial);
  const conflict = shared && findNameConflict(cluster, uid, shared);
  if (conflict !== undefined) return conflict;
  const registry = new EtcdRegistry(client);
  const isStored = async (permitted: readonly Layout[]): Promise<boolean> => {
    for (const keys of toBatches(instances.flatMap((instance) => listKeys(instance, permitted)))) {
      if ((await registry.read(keys, options)).some(Boolean)) return true;
    }
    return false;
  };
  if (await withPermittedLayouts(layouts, isStored).catch(ignoreDenial)) return undefined;
  if (shared?.candidates.length === 0) return `no agent is the leader of cluster "${cluster}"`;
  const first = instances[0]!;
  return (await isWritable(registry, listKeys(first, withoutImplicitLayout(layouts)), options))
    ? `the store has no instance of ${first.name} from this cluster; check the leader's /ready`
    : explainDenial(first, layouts);
}
