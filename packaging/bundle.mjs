/**
 * Replaces the compiled entry points and libraries in `dist` with bundles, because Node.js spends most of its startup
 * time opening and compiling files. The bundles are not minified, so stack traces stay readable.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatLicenses, Inventory } from './inventory.mjs';
import {
  CHUNK_GROUPS,
  createBundle,
  createLazyHttpPlugin,
  createPlainRequirePlugin,
  OPTIONAL,
  rolldown,
} from './programs.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
const LIBRARIES = ['client/index.ts', 'server/programs/embedded/embedded.ts'];
const ENTRIES = ['server/main.ts', 'ctl/main.ts', ...LIBRARIES, 'packaging/commands.mjs'];
/** Native and rarely used packages. */
const EXTERNAL = ['lmdb', 'koffi', 'bcryptjs', 'yaml', ...OPTIONAL];
/** Maps each output name (the path in `dist`, without its extension) to its source file. */
const toInputMap = (paths) => Object.fromEntries(paths.map((path) => [path.replace(/\.\w+$/, ''), join(root, path)]));

/** Doc comments would add 1.6 MB. Editors show those of the declaration files. */
const comments = { jsdoc: false };

const [programs, threads] = [new Inventory(), new Inventory()];

const bundle = await createBundle(toInputMap(ENTRIES), EXTERNAL, [createLazyHttpPlugin(), programs.plugin()]);
const { output } = await bundle.generate({
  chunkFileNames: 'chunks/[name].js',
  codeSplitting: { groups: CHUNK_GROUPS },
  comments,
});

/** The browser client is a single file that pages can load directly. */
const browserBundle = await rolldown({
  cwd: root,
  input: toInputMap(['client/browser/index.ts']),
  plugins: [programs.plugin()],
});
output.push(...(await browserBundle.generate()).output);

/** For Jest and other tools that cannot `require` ES modules. Node.js itself always loads the ES modules above. */
const commonjs = await createBundle(toInputMap(LIBRARIES), EXTERNAL, [programs.plugin()]);
const names = { entryFileNames: '[name].cjs', chunkFileNames: 'chunks/[name].cjs' };
output.push(...(await commonjs.generate({ format: 'cjs', dynamicImportInCjs: false, comments, ...names })).output);

/** Worker threads receive their code as a string, so each of these bundles inlines its dependencies. */
const THREADS = {
  'threads/schemas': 'server/api/schemas/thread.ts',
  'threads/problems': 'server/api/monitoring/problems-thread.ts',
};
for (const [name, path] of Object.entries(THREADS)) {
  const thread = await createBundle({ [name]: join(root, path) }, [], [createPlainRequirePlugin(), threads.plugin()]);
  output.push(...(await thread.generate({ format: 'cjs', entryFileNames: '[name].cjs', comments })).output);
}

programs.save('programs');
threads.save('threads');
output.push({ fileName: 'licenses.txt', source: formatLicenses([...programs.components, ...threads.components]) });

// Write only changed files, so that rebuilding an unchanged checkout does not disturb running processes.
const chunks = join(dist, 'chunks');
mkdirSync(chunks, { recursive: true });
const written = new Set(output.map(({ fileName }) => fileName));
for (const name of readdirSync(chunks)) if (!written.has(`chunks/${name}`)) rmSync(join(chunks, name));
for (const { fileName, code, source } of output) {
  const path = join(dist, fileName);
  const content = code ?? source;
  if (existsSync(path) && readFileSync(path, 'utf8') === content) continue;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}
