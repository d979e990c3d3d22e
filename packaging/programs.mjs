/** Bundler configuration shared by the npm package (bundle.mjs) and the standalone binary. */
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { createPackageResolver, findToolsDirectory } from './bundling.mjs';
import { readCurrentCommit } from './commit.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const tools = findToolsDirectory();
const vite = createRequire(join(tools, 'x.js')).resolve('vite/package.json');
export const { rolldown } = await import(pathToFileURL(createRequire(vite).resolve('rolldown')));

/** Packages that `ws` uses if the user has installed them. */
export const OPTIONAL = ['bufferutil', 'utf-8-validate'];
/** Returns a predicate that matches module paths relative to the repository root. */
const matchSources = (pattern) => (id) => pattern.test(relative(root, id));

/** Assigns the modules in `paths` and their transitive static imports to the chunk `name`. */
function groupWithImports(paths, name) {
  let needed;
  return (id, context) => {
    if (needed === undefined) {
      needed = new Set(paths.map((path) => join(root, path)));
      for (const moduleId of needed)
        for (const next of context.getModuleInfo(moduleId)?.importedIds ?? []) needed.add(next);
    }
    return needed.has(id) ? name : null;
  };
}

/**
 * Chunk groups. `rosterctl get` loads little more than these chunks, and each may import the ones before it. Loading a
 * Node.js built-in takes milliseconds (`node:http2` takes as long as all of our code), so keep out anything that a
 * command does not need.
 */
export const CHUNK_GROUPS = [
  {
    name: 'core',
    test: matchSources(
      /^(?:core\/(?:util|wire|rpc|errors)|lib\/flags\/(?:boolean|duration|environment)|lib\/grpc\/framing|lib\/(?:async\/wait|files\/decode-text|process\/stop-requests|host\/sleep)|client\/(?:key|history\/authors)\.)/,
    ),
    priority: 3,
  },
  {
    name: 'client',
    test: matchSources(/^client\/(?!mirror\/(?!freshness)|recipes|discovery|live|config|text|presence)/),
    priority: 2,
  },
  // Entry points must stay out of every group, or importing the group would run them.
  {
    name: groupWithImports(['ctl/cli/run.ts', 'ctl/input/raw-input.ts', 'ctl/etcdctl/v3/kv.ts'], 'ctl'),
    debugName: 'ctl',
    priority: 1,
  },
];

/** Creates a Node.js bundle with the current commit embedded. Warnings are treated as errors. */
export function createBundle(input, external, plugins = []) {
  return rolldown({
    cwd: root,
    input,
    platform: 'node',
    external,
    // The package's main file is UMD, whose imports cannot be bundled.
    resolve: { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } },
    transform: { define: { BUILD_COMMIT: JSON.stringify(readCurrentCommit()) } },
    plugins: [createPackageResolver(tools), ...plugins],
    // `lmdb` builds a function with `eval`.
    checks: { ineffectiveDynamicImport: false, eval: false },
    onLog(level, log) {
      if (level === 'warn') throw new Error(log.message);
    },
  });
}

/**
 * Loads `node:http` as CommonJS. Importing it evaluates all of its exports, and on current versions of Node.js the
 * `WebSocket` export loads undici, which costs every command 40 ms.
 */
export function createLazyHttpPlugin() {
  const id = '\0node-http.cjs';
  return {
    name: 'lazy-http',
    resolveId: { order: 'pre', filter: { id: /^node:http$/ }, handler: () => id },
    load: (other) => (other === id ? "module.exports = process.getBuiltinModule('node:http');" : null),
  };
}

/**
 * Rewrites `createRequire(...)` calls to plain `require`, the only form that the bundler can trace. The two are
 * equivalent in CommonJS.
 */
export function createPlainRequirePlugin() {
  return { name: 'plain-require', transform: (code) => code.replaceAll('createRequire(import.meta.url)(', 'require(') };
}
