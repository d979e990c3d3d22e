/** What the bundles of the programs have in common, for npm (bundle.mjs) and for the executable file. */
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { packagesFrom, toolsFolder } from './bundling.mjs';
import { currentCommit } from './commit.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const tools = toolsFolder();
const vite = createRequire(join(tools, 'x.js')).resolve('vite/package.json');
export const { rolldown } = await import(pathToFileURL(createRequire(vite).resolve('rolldown')));

/** Packages that `ws` uses if the user has installed them. */
export const OPTIONAL = ['bufferutil', 'utf-8-validate'];
/** Whether the path of a source, seen from the checkout, matches. */
const sources = (pattern) => (id) => pattern.test(relative(root, id));

/** Gives the name to the modules in `paths`, and to all that they import at their start. */
function neededBy(paths, name) {
  let needed;
  return (id, context) => {
    if (needed === undefined) {
      needed = new Set(paths.map((path) => join(root, path)));
      for (const each of needed) for (const next of context.getModuleInfo(each)?.importedIds ?? []) needed.add(next);
    }
    return needed.has(id) ? name : null;
  };
}

/**
 * `rosterctl get` opens little more than these files. Each may import those before it. Loading a module of Node.js takes
 * milliseconds, and `node:http2` as long as all of ours, so what a command does not need must not be in here.
 */
export const GROUPS = [
  {
    name: 'core',
    test: sources(
      /^(?:core\/(?:util|wire|rpc|errors)|lib\/flags\/(?:boolean|duration|environment)|lib\/grpc\/framing|lib\/host\/(?:wait|stop-requests|sleep)|client\/(?:key|history\/authors)\.)/,
    ),
    priority: 3,
  },
  {
    name: 'client',
    test: sources(
      /^(?:client\/(?!mirror\/(?!freshness)|recipes|discovery|live|config|text|presence)|lib\/flags\/connection)/,
    ),
    priority: 2,
  },
  // A program is in no group: others would run it with their imports.
  {
    name: neededBy(['ctl/cli/run.ts', 'ctl/input/raw-input.ts', 'ctl/etcdctl/v3/kv.ts'], 'ctl'),
    debugName: 'ctl',
    priority: 1,
  },
];

/** Opens a bundle for Node.js that knows the commit of the checkout. Warnings are errors. */
export function bundleFor(input, external, plugins = []) {
  return rolldown({
    cwd: root,
    input,
    platform: 'node',
    external,
    // The package's main file is UMD, whose imports cannot be bundled.
    resolve: { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } },
    transform: { define: { BUILD_COMMIT: JSON.stringify(currentCommit()) } },
    plugins: [packagesFrom(tools), ...plugins],
    // `lmdb` builds a function with `eval`.
    checks: { ineffectiveDynamicImport: false, eval: false },
    onLog(level, log) {
      if (level === 'warn') throw new Error(log.message);
    },
  });
}

/** For CommonJS, where both forms are the same: the bundler can only follow the plain one. */
export function plainRequire() {
  return { name: 'plain-require', transform: (code) => code.replaceAll('createRequire(import.meta.url)(', 'require(') };
}
