/** Maps access to a service to permissions on the keys that the agent writes for it. */

import { buildEntries } from '../../../layouts/entries.ts';
import type { Layout } from '../../../layouts/layout.ts';
import type { AgentService } from '../../../service/service.ts';
import { withoutImplicitLayout } from '../../../write/permissions/permitted-layouts.ts';
import { type KeyAccess, keyAccess, prefixAccess } from './caller.ts';

export function listServiceAccesses(
  services: readonly AgentService[],
  layouts: readonly Layout[],
  writes: boolean,
): KeyAccess[] {
  return services.flatMap((service) => {
    const keys = [...buildEntries([{ ...service, state: 'up' }], withoutImplicitLayout(layouts)).keys()];
    // If no layout writes the service, require access to every layout instead of allowing all users.
    return keys.length === 0 ? listLayoutAccesses(layouts, writes) : keys.map((key) => keyAccess(key, writes));
  });
}

/** Lists the permissions required by requests that affect all services. */
export function listLayoutAccesses(layouts: readonly Layout[], writes: boolean): KeyAccess[] {
  return withoutImplicitLayout(layouts).map(({ root }) => prefixAccess(root, writes));
}
