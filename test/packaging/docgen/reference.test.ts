import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { generateReference, listGeneratedPaths } from '../../../packaging/docgen/reference.ts';

const { files, entries } = await generateReference();

const FILLER = new Set('a an the of to for is and or in set sets get gets return returns this its'.split(' '));

function splitWords(text: string): string[] {
  const words = text.replace(/([a-z0-9])([A-Z])/g, '$1 $2').match(/[a-z0-9]+/gi) ?? [];
  return words.map((word) => word.toLowerCase().replace(/s$/, ''));
}

function saysMoreThanName({ name, description }: { name: string; description: string }): boolean {
  const known = new Set([...splitWords(name), ...splitWords([...FILLER].join(' '))]);
  return splitWords(description).some((word) => !known.has(word));
}

it.each(files)('$path is up to date; if not, run npm run reference', ({ path, text }) => {
  expect(readFileSync(path, 'utf8')).toBe(text);
});

it('leaves no obsolete generated files', () => {
  expect(listGeneratedPaths().sort()).toEqual(files.map(({ path }) => path).sort());
});

it('describes every item with more than its name', () => {
  expect(saysMoreThanName({ name: '--log-level', description: 'Sets the log level.' })).toBe(false);
  expect(saysMoreThanName({ name: 'leaseGrant', description: '' })).toBe(false);
  expect(entries.filter((entry) => !saysMoreThanName(entry))).toEqual([]);
});
