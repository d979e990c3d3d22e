import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { toSiteView } from '../../../confd/routes/site-view.ts';
import { parseRegistration } from '../../../model/holds/catalog-state.ts';
import type { StoredRegistration } from '../../../model/holds/tracked-instance.ts';
import { collectClaims, declaresRoutes, type ServiceClaims } from '../../../model/routes/claims.ts';
import { DEFAULT_POLICY } from '../../../model/routes/policy.ts';
import { arrangeSites } from '../../../model/routes/sites.ts';
import { buildRouteTable } from '../../../model/routes/table.ts';
import { scaleRuns } from '../../support/tier.ts';

const change = fc.record({
  name: fc.constantFrom('web', 'api', 'fallback'),
  port: fc.integer({ min: 1, max: 3 }),
  routes: fc.subarray(['a.com/x', 'a.com/x/y', 'w.a.com/x', 'w.a.com', '*.a.com', '/', '/z'], { maxLength: 2 }),
  certificate: fc.constantFrom(undefined, 'one.pem', 'two.pem'),
});

it('reuses a view only while it equals one that is built from scratch', async () => {
  let reused = 0;
  const property = fc.property(fc.array(change, { minLength: 10, maxLength: 30 }), (changes) => {
    const claims = new Map<string, ServiceClaims>();
    const seen = new Set<unknown>();
    for (const [revision, { name, port, routes, certificate }] of changes.entries()) {
      const value = JSON.stringify({ ip: '10.0.0.1', port, routes });
      const stored = { value, lease: '0', created: revision, modified: revision };
      const { instance } = parseRegistration({ prefix: '/catalog/', name, id: '1' }, stored) as StoredRegistration;
      claims.set(name, collectClaims(name, [instance].filter(declaresRoutes), DEFAULT_POLICY));
      for (const site of arrangeSites(buildRouteTable(claims.values(), DEFAULT_POLICY), DEFAULT_POLICY).sites) {
        const view = toSiteView(site, () => certificate);
        expect(view).toEqual(toSiteView(structuredClone(site), () => certificate));
        if (seen.has(view)) reused++;
        seen.add(view);
      }
    }
  });
  await fc.assert(property, { numRuns: scaleRuns(300) });
  expect(reused).toBeGreaterThan(0);
});
