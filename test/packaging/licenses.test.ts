import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const SEPARATOR = `\n${'-'.repeat(80)}\n\n`;

it.each([
  ['the programs', 'dist/licenses.txt', ['chokidar', 'handlebars', 'hono', 'ioredis', 'ws']],
  ['the console', 'dist/console/licenses.txt', ['@codemirror/view', 'preact']],
])('bundles for %s include the license of every bundled package', (_, file, expectedNames) => {
  const entries = readFileSync(file, 'utf8').split(SEPARATOR);
  const names = entries.map((entry) => /^(\S+) \d\S* \(.+\)\n\n/.exec(entry)?.[1]);
  expect(names).toEqual(expect.arrayContaining(expectedNames));
  for (const entry of entries) expect(entry).toMatch(/without\s+warrant|"AS\s+IS"/i);
});
