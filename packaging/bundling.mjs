/** Package resolution shared by the Node.js and console bundles. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * Returns the directory whose node_modules contains Vite: either this package or a temporary install (tools.mjs) on the
 * PATH.
 */
export function findToolsDirectory() {
  const candidates = [root, ...process.env.PATH.split(delimiter).map((bin) => join(bin, '../..'))];
  const found = candidates.find((candidate) => existsSync(join(candidate, 'node_modules/vite')));
  if (found === undefined) throw new Error('the build requires Vite; run npm ci');
  return found;
}

/** Returns a plugin that resolves packages from `directory` when they are not installed next to the sources. */
export function createPackageResolver(directory) {
  return {
    name: 'packages-from-folder',
    enforce: 'pre',
    resolveId(source, importer, options) {
      if (!/^[@\w]/.test(source) || importer?.startsWith(root) !== true || importer.includes('node_modules'))
        return null;
      return this.resolve(source, join(directory, 'x.js'), { ...options, skipSelf: true });
    },
  };
}
