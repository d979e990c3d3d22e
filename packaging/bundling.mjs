/** What the bundles of the programs and of the console have in common: where their packages are. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/** The folder whose node_modules has Vite: this package's, or a temporary one (tools.mjs) whose commands are on the PATH. */
export function toolsFolder() {
  const places = [root, ...process.env.PATH.split(delimiter).map((bin) => join(bin, '../..'))];
  const found = places.find((place) => existsSync(join(place, 'node_modules/vite')));
  if (found === undefined) throw new Error('the build requires Vite; run npm ci');
  return found;
}

/** Finds packages in `folder` that are not installed beside the sources. */
export function packagesFrom(folder) {
  return {
    name: 'packages-from-folder',
    enforce: 'pre',
    resolveId(source, importer, options) {
      if (!/^[@\w]/.test(source) || importer?.startsWith(root) !== true || importer.includes('node_modules'))
        return null;
      return this.resolve(source, join(folder, 'x.js'), { ...options, skipSelf: true });
    },
  };
}
