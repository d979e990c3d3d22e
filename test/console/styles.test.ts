import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

/**
 * Tests the built stylesheets. walk.test.ts checks in a browser that no screen depends on which stylesheets have
 * loaded.
 */

const ASSETS = 'dist/console/assets';
const readRules = (path: string) => readFileSync(path, 'utf8').replaceAll(/\/\*[\s\S]*?\*\//g, '');
const builtStylesheets = readdirSync(ASSETS)
  .filter((name) => name.endsWith('.css'))
  .map((name) => readRules(`${ASSETS}/${name}`));
const sources = readdirSync('console/screens', { recursive: true, encoding: 'utf8' }).filter((name) =>
  name.endsWith('.css'),
);

it.each(sources)('scopes the rules in %s to its screen', (path) => {
  const scope = `:where([data-screen=${path.split('/')[0]}])`;
  const classes = [...readRules(`console/screens/${path}`).matchAll(/^\.([\w-]+)/gm)].map(([, name]) => name!);
  expect(classes.length).toBeGreaterThan(0);
  expect(classes.filter((name) => !builtStylesheets.some((sheet) => sheet.includes(`${scope} .${name}`)))).toEqual([]);
});
