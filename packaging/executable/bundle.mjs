/**
 * Bundles the commands and their npm dependencies for the standalone binary. The output is CommonJS, because only
 * CommonJS modules can use V8's code cache there.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Inventory } from '../inventory.mjs';
import { CHUNK_GROUPS, createBundle, createPlainRequirePlugin, OPTIONAL } from '../programs.mjs';

const { resolve } = createRequire(import.meta.url);
const main = fileURLToPath(new URL('main.mjs', import.meta.url));

/** Packages kept as separate modules, because most runs do not need them or because worker threads load them. */
const PACKAGES = ['yaml', 'bcryptjs'];
/** LMDB and Koffi look for their addons on disk, so their loaders are replaced. */
const LMDB_LOADER = 'node-gyp-build-optional-packages';
const KOFFI = `module.exports = require('../addons/koffi.node');`;

/**
 * Returns each module's source, keyed by its name in the binary, and the components that the modules include. `main.js`
 * is the entry point.
 */
export async function bundlePrograms() {
  const texts = new Map([['modules/koffi.js', KOFFI]]);
  const inventory = new Inventory();
  const add = async (input, names = {}, external = [], plugins = []) => {
    const bundle = await createBundle(input, external, [...plugins, inventory.plugin()]);
    // The loader provides only `require`.
    const { output } = await bundle.generate({ format: 'cjs', dynamicImportInCjs: false, ...names });
    for (const { fileName, code } of output) texts.set(fileName, code);
  };
  const names = { chunkFileNames: 'chunks/[name].js', codeSplitting: { groups: CHUNK_GROUPS } };
  await add(
    { main },
    names,
    [...PACKAGES, ...OPTIONAL, 'koffi', /\.node$/],
    [createEmbeddedAddonPlugin(), createPlainRequirePlugin()],
  );
  for (const name of PACKAGES) await add({ [`modules/${name}`]: resolve(name) });
  return {
    modules: new Map([...texts].map(([name, text]) => [name, wrapModule(text)])),
    components: inventory.components,
  };
}

/** Returns a plugin that loads the LMDB addon from the binary instead of from disk. */
function createEmbeddedAddonPlugin() {
  return {
    name: 'inside-executable',
    resolveId: (source) => (source === LMDB_LOADER ? `\0${LMDB_LOADER}` : null),
    load: (id) => (id === `\0${LMDB_LOADER}` ? `export default () => require('../addons/lmdb.node');` : null),
  };
}

/**
 * Wraps a module in the function that the loader calls. Escapes non-ASCII characters, because V8 stores ASCII strings
 * in half the memory.
 */
function wrapModule(text) {
  const escapeCodeUnit = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `(function (exports, require, module, __filename) {${text.replace(/[^\0-\x7f]/g, escapeCodeUnit)}\n})`;
}
