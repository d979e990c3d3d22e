import { expect, it } from 'vitest';
import { StoredSchemas } from '../../../../server/api/schemas/stored-schemas.ts';
import { Harness } from '../../../core/apply/harness.ts';

const SCHEMAS_PREFIX = '/_roster/schemas/';

it("tracks a store's schemas across writes, lease revocation and a snapshot", () => {
  const [member, leader] = [new Harness(), new Harness()];
  const stored = new StoredSchemas(member.machine);
  const readSchemas = () => Object.fromEntries(stored.sources);
  expect(readSchemas()).toEqual({});
  member.grant(1n);
  member.put(`${SCHEMAS_PREFIX}/a/`, 'a');
  member.put(`${SCHEMAS_PREFIX}/b/`, 'b', { lease: 1n });
  // Imported data can contain this invalid prefix.
  member.put(`${SCHEMAS_PREFIX}/`, 'all');
  expect(readSchemas()).toEqual({ '/a/': 'a', '/b/': 'b' });
  member.revoke(1n);
  expect(readSchemas()).toEqual({ '/a/': 'a' });

  for (let i = 0; i < 10; i++) leader.put(`${SCHEMAS_PREFIX}/c/`, `c${i}`);
  leader.commit();
  member.commit();
  member.installFrom(leader);
  expect(readSchemas()).toEqual({ '/c/': 'c9' });
  member.del(`${SCHEMAS_PREFIX}/c/`);
  expect(readSchemas()).toEqual({});
});
