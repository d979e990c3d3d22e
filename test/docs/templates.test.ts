import { expect, it } from 'vitest';
import { textHelpers } from '../../confd/templates/text-helpers.ts';
import { utilityHelpers } from '../../confd/templates/utility-helpers.ts';
import { confdFunctions } from '../../lib/go-template/confd-functions.ts';
import { consulHelpers } from '../../lib/go-template/consul-helpers.ts';
import { consulKeyFunctions } from '../../lib/go-template/consul-key-functions.ts';
import { serviceFunctions } from '../../lib/go-template/service-functions.ts';
import { utilityFunctions } from '../../lib/go-template/utility-functions.ts';
import { readPage } from './pages.ts';

it('docs/templates.md documents every template function', () => {
  const documented = new Set(
    [...readPage('docs/templates.md').matchAll(/`([^`\n]+)`/g)].flatMap(([, code]) => code!.match(/\w+/g) ?? []),
  );
  const functions = [
    confdFunctions,
    utilityFunctions,
    serviceFunctions,
    consulKeyFunctions,
    consulHelpers,
    textHelpers,
    utilityHelpers,
  ].flatMap((group) => Object.keys(group));
  expect(functions.length).toBeGreaterThan(100);
  expect(functions.filter((name) => !documented.has(name))).toEqual([]);
});
