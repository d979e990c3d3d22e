/**
 * Copies the client's declarations to `.d.cts` files. With `module: node16` or `node18`, TypeScript rejects a `require`
 * of a module with ESM declarations, even though Node.js can load it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Copies `file`, which ends in `.d.ts`, and all files that it imports. */
export function copyDeclarations(file, copied = new Set()) {
  if (copied.has(file)) return;
  copied.add(file);
  const text = readFileSync(file, 'utf8').replace(/(["'])(\.{1,2}\/[^"']+)\.[jt]s\1/g, (_, quote, path) => {
    copyDeclarations(join(dirname(file), `${path}.d.ts`), copied);
    return `${quote}${path}.cjs${quote}`;
  });
  writeFileSync(file.replace(/\.ts$/, '.cts'), text);
}
