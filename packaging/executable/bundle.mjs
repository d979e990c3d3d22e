/**
 * Bundles the programs for the executable file: CommonJS modules, because only these can use V8's code cache there, with
 * the packages that otherwise come from npm.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Inventory } from '../inventory.mjs';
import { bundleFor, GROUPS, OPTIONAL, plainRequire } from '../programs.mjs';

const { resolve } = createRequire(import.meta.url);
const main = fileURLToPath(new URL('main.mjs', import.meta.url));

/** Packages that stay modules of their own, because most starts do not need them, or because threads load them. */
const PACKAGES = ['yaml', 'bcryptjs'];
/** These look for their addon on disk. */
const LMDB_LOADER = 'node-gyp-build-optional-packages';
const KOFFI = `module.exports = require('../addons/koffi.node');`;

/**
 * Returns the text of each module by its name in the executable, where `main.js` is the first one, and the components
 * in them.
 */
export async function bundlePrograms() {
  const texts = new Map([['modules/koffi.js', KOFFI]]);
  const inventory = new Inventory();
  const add = async (input, names = {}, external = [], plugins = []) => {
    const bundle = await bundleFor(input, external, [...plugins, inventory.plugin()]);
    // The loader provides only `require`.
    const { output } = await bundle.generate({ format: 'cjs', dynamicImportInCjs: false, ...names });
    for (const { fileName, code } of output) texts.set(fileName, code);
  };
  const names = { chunkFileNames: 'chunks/[name].js', codeSplitting: { groups: GROUPS } };
  await add({ main }, names, [...PACKAGES, ...OPTIONAL, 'koffi', /\.node$/], [insideExecutable(), plainRequire()]);
  for (const name of PACKAGES) await add({ [`modules/${name}`]: resolve(name) });
  return {
    modules: new Map([...texts].map(([name, text]) => [name, wrapped(text)])),
    components: inventory.components,
  };
}

/** Makes the modules load what the executable contains, where they would look for files. */
function insideExecutable() {
  return {
    name: 'inside-executable',
    resolveId: (source) => (source === LMDB_LOADER ? `\0${LMDB_LOADER}` : null),
    load: (id) => (id === `\0${LMDB_LOADER}` ? `export default () => require('../addons/lmdb.node');` : null),
  };
}

/** As the loader calls it. V8 keeps ASCII in half of the memory. */
function wrapped(text) {
  const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `(function (exports, require, module, __filename) {${text.replace(/[^\0-\x7f]/g, escaped)}\n})`;
}
