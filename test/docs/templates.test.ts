import { expect, it } from 'vitest';
import { textHelpers } from '../../confd/templates/text-helpers.ts';
import { utilityHelpers } from '../../confd/templates/utility-helpers.ts';
import { confdFunctions } from '../../lib/go-template/confd-functions.ts';
import { utilityFunctions } from '../../lib/go-template/utility-functions.ts';
import { readPage } from './pages.ts';

it('docs/templates.md names every template function', () => {
  const named = new Set(
    [...readPage('docs/templates.md').matchAll(/`([^`\n]+)`/g)].flatMap(([, code]) => code!.match(/\w+/g) ?? []),
  );
  const functions = [confdFunctions, utilityFunctions, textHelpers, utilityHelpers].flatMap((group) =>
    Object.keys(group),
  );
  expect(functions.length).toBeGreaterThan(100);
  expect(functions.filter((name) => !named.has(name))).toEqual([]);
});
