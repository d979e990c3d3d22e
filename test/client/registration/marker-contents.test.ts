import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type MarkedInstance,
  MarkerContents,
  type RegistrationContent,
} from '../../../client/registration/marker-contents.ts';
import { scaleRuns } from '../../support/tier.ts';

const BASE_INSTANCE: MarkedInstance = {
  ip: '10.0.0.1',
  port: 80,
  protocol: 'tcp',
  attrs: {},
  leases: new Map([['/a/', 1n]]),
};
const edit = fc.constantFrom<Partial<MarkedInstance> | undefined>(
  undefined,
  BASE_INSTANCE,
  { ip: '10.0.0.2' },
  { port: 0 },
  { port: 81 },
  { protocol: 'udp' },
  { attrs: { hold: '5s' } },
  { attrs: { zone: 'a' } },
  { leases: new Map([['/a/', 2n]]) },
  { leases: new Map([...BASE_INSTANCE.leases, ['/b/', 1n]]) },
);

it('matches a full recomputation after any edits, and lists exactly the changed keys', async () => {
  const batches = fc.array(fc.array(fc.tuple(fc.constantFrom('web/a', 'web/b', 'db/a'), edit), { maxLength: 3 }));
  const property = fc.property(batches, (all) => {
    const instances = new Map<string, MarkedInstance>();
    const contents = new MarkerContents();
    const partial = new MarkerContents();
    let stored = new Map<string, { content: RegistrationContent }>();
    for (const batch of all) {
      for (const [name, fields] of batch) {
        if (fields === undefined) instances.delete(name);
        else instances.set(name, { ...BASE_INSTANCE, ...instances.get(name), ...fields });
      }
      const fresh = new MarkerContents();
      for (const target of [contents, fresh]) target.update(instances);
      const names = new Set<string>(batch.map(([name]) => name));
      const keys = new Set(partial.update(new Map([...instances].filter(([name]) => names.has(name))), names));
      const expected = fresh.listChangedRecords(new Map());
      const differing = expected.filter(([key, content]) => !isDeepStrictEqual(stored.get(key)?.content, content));
      expect(new Map(contents.listChangedRecords(new Map()))).toEqual(new Map(expected));
      expect(new Map(contents.listChangedRecords(stored))).toEqual(new Map(differing));
      expect(new Map(partial.listChangedRecords(new Map()))).toEqual(new Map(expected));
      expect(new Map(partial.listChangedRecords(stored, keys))).toEqual(new Map(differing));
      stored = new Map(expected.map(([key, content]) => [key, { content }]));
    }
  });
  await fc.assert(property, { numRuns: scaleRuns(300) });
});
