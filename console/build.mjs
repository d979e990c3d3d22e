/** Builds the console into `dist/console`, with precompressed copies of each file. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, relative, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import { createPackageResolver, findToolsDirectory } from '../packaging/bundling.mjs';
import { formatLicenses, Inventory, readNotice } from '../packaging/inventory.mjs';

const root = fileURLToPath(new URL('.', import.meta.url));
const outDir = fileURLToPath(new URL('../dist/console', import.meta.url));

const listFiles = (directory) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));

/** Each `NAME.woff2` has a `NAME.LICENSE`. */
const fonts = listFiles(join(root, 'styles/fonts'))
  .filter((path) => path.endsWith('.LICENSE'))
  .sort()
  .map((path) => {
    const notice = readNotice(path);
    if (!notice.includes('SIL Open Font License, Version 1.1'))
      throw new Error(`cannot identify the license in ${path}`);
    return { type: 'file', name: `${basename(path, '.LICENSE')}.woff2`, license: 'OFL-1.1', notice };
  });

/**
 * Groups all modules that `path` imports into one named chunk. Many small files compress worse than one large file, and
 * the initial load should stay small.
 */
function createChunkNamer(name, path) {
  let needed;
  return (id, context) => {
    if (needed === undefined) {
      needed = new Set([join(root, path)]);
      for (const each of needed) for (const next of context.getModuleInfo(each)?.importedIds ?? []) needed.add(next);
    }
    return needed.has(id) && id !== join(root, path) && !id.endsWith('.css') ? name : null;
  };
}

/**
 * The main chunk, which every visit loads, then the overview and the fleet model, which other screens need soon after.
 */
const chunks = [
  { name: createChunkNamer('main', 'main.tsx'), priority: 2 },
  { name: createChunkNamer('fleet', 'screens/overview/overview.tsx'), priority: 1 },
];

/** The first load lists the file of every chunk, so hashes are short, and small shared chunks have no name. */
function nameChunkFile({ name, isDynamicEntry }) {
  return isDynamicEntry || name === 'main' || name === 'fleet' ? 'assets/[name]-[hash:8].js' : 'assets/[hash:8].js';
}

/**
 * A screen's styles stay loaded after the user leaves it, so they apply only inside that screen's element (app.tsx).
 * `:where` adds no specificity.
 */
const scopeScreenStyles = {
  postcssPlugin: 'scope-screen-styles',
  Once(sheet) {
    const [directory, screen] = relative(root, sheet.source.input.file).split(sep);
    if (directory !== 'screens') return;
    sheet.walkRules((rule) => {
      if (rule.parent.name === 'keyframes') return;
      rule.selectors = rule.selectors.map((selector) => `:where([data-screen="${screen}"]) ${selector}`);
    });
  },
};

const inventory = new Inventory(fonts);
const tools = findToolsDirectory();
const vite = createRequire(join(tools, 'x.js')).resolve('vite/package.json');
const { build } = await import(pathToFileURL(join(dirname(vite), 'dist/node/index.js')));
await build({
  root,
  base: './',
  configFile: false,
  logLevel: 'warn',
  plugins: [createPackageResolver(tools), inventory.plugin()],
  resolve: { alias: { './yaml-package.ts': join(root, '../lib/formats/yaml-package.browser.ts') } },
  worker: { format: 'es', plugins: () => [createPackageResolver(tools), inventory.plugin()] },
  css: { postcss: { plugins: [scopeScreenStyles] } },
  build: {
    rolldownOptions: {
      checks: { pluginTimings: false },
      output: { codeSplitting: { groups: chunks }, chunkFileNames: nameChunkFile },
    },
    outDir,
    emptyOutDir: true,
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    target: 'es2022',
  },
});
inventory.save('console');
writeFileSync(join(outDir, 'licenses.txt'), formatLicenses(inventory.components));
for (const path of listFiles(outDir)) {
  // Already compressed.
  if (path.endsWith('.woff2')) continue;
  const content = readFileSync(path);
  writeFileSync(`${path}.br`, brotliCompressSync(content));
  writeFileSync(`${path}.gz`, gzipSync(content, { level: 9 }));
}
