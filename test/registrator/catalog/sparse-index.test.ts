import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { SetIndex } from '../../../core/util/set-index.ts';
import { SparseIndex } from '../../../registrator/catalog/sparse-index.ts';

it('lists the same items in the same order as a SetIndex', async () => {
  const step = fc.tuple(fc.constantFrom('add', 'delete'), fc.constantFrom('a', 'b'), fc.constantFrom('', 'x', 'y'));
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), (steps) => {
    const [index, reference] = [new SparseIndex<string>(), new SetIndex<string>()];
    for (const [method, key, item] of steps) {
      for (const target of [index, reference]) target[method](key, item);
      expect(index.get(key)).toEqual([...reference.get(key)]);
    }
  });
  await fc.assert(property);
});
