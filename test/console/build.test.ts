import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

/** The built console as shipped in the package. `npm test` builds it first. */

const root = 'dist/console';

it('does not load the editor for the first screen', () => {
  const html = readFileSync(join(root, 'index.html'), 'utf8');
  const linked = [...html.matchAll(/(?:src|href)="\.\/([^"]+)"/g)].map(([, path]) => path!);
  const overview = readdirSync(join(root, 'assets'))
    .filter((name) => /^overview-.*\.(?:js|css)$/.test(name))
    .map((name) => `assets/${name}`);
  expect(overview).toHaveLength(2);
  const scripts = [...linked, ...overview].filter((path) => path.endsWith('.js'));
  // Static imports are loaded transitively.
  const imported = new Set<string>();
  for (const script of scripts) collectImports(script, imported);
  const files = new Set(['index.html', ...linked, ...overview, ...imported]);
  const bytes = [...files].reduce((sum, path) => sum + readFileSync(join(root, `${path}.gz`)).length, 0);
  process.stdout.write(`console, first screen: ${bytes} bytes compressed\n`);
  const editorScripts = readdirSync(join(root, 'assets'))
    .map((name) => `assets/${name}`)
    .filter((path) => path.endsWith('.js') && readFileSync(join(root, path), 'utf8').includes('cm-scroller'));
  expect(editorScripts).not.toEqual([]);
  expect(editorScripts.filter((path) => files.has(path))).toEqual([]);
});

function collectImports(path: string, seen: Set<string>): void {
  if (seen.has(path)) return;
  seen.add(path);
  const text = readFileSync(join(root, path), 'utf8');
  for (const [, name] of text.matchAll(/(?:from|import)\s*["']\.\/([^"']+)["']/g))
    collectImports(`assets/${name}`, seen);
}

it('includes a compressed copy of every file and references no external hosts', () => {
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /\.(?:html|js|css|svg)$/.test(name),
  );
  expect(files.length).toBeGreaterThan(5);
  for (const file of files) {
    for (const extension of ['.gz', '.br'])
      expect(readFileSync(join(root, file + extension)).length).toBeGreaterThan(0);
    const text = readFileSync(join(root, file), 'utf8');
    const addresses = [...text.matchAll(/https?:\/\/[\w.-]+/g)].map(([address]) => address);
    // Allow XML namespace names and an example address in a form field, since neither is fetched.
    expect([file, addresses.filter((address) => !/:\/\/(?:www\.w3\.org|10\.0\.0\.4)$/.test(address))]).toEqual([
      file,
      [],
    ]);
  }
});
