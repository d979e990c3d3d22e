/** The permissions that stand for a service: those on the keys that the agent writes for it. */

import { entriesOf } from '../../../layouts/entries.ts';
import type { Layout } from '../../../layouts/layout.ts';
import type { Service } from '../../../service/service.ts';
import { withoutImplicit } from '../../../write/permissions/permitted-layouts.ts';
import { type Access, keyAccess, prefixAccess } from './caller.ts';

export function serviceAccesses(services: readonly Service[], layouts: readonly Layout[], writes: boolean): Access[] {
  return services.flatMap((service) => {
    const keys = [...entriesOf([{ ...service, state: 'up' }], withoutImplicit(layouts)).keys()];
    // A service that no layout writes must not be open to every user.
    return keys.length === 0 ? layoutAccesses(layouts, writes) : keys.map((key) => keyAccess(key, writes));
  });
}

/** For requests that concern all services. */
export function layoutAccesses(layouts: readonly Layout[], writes: boolean): Access[] {
  return withoutImplicit(layouts).map(({ root }) => prefixAccess(root, writes));
}
