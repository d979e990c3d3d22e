/**
 * npm's `prepare` step: builds a checkout, also after `npm ci --omit=dev`, which installs no compiler. Then the locked
 * tools come from npm's cache or registry for this one run. Also makes the manual pages and shell completions. Does nothing
 * where only package.json has been copied.
 */
import { execSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

const run = (command) => execSync(command, { stdio: 'inherit' });

/** Packages and scopes that the programs and the pages of the console are bundled with and contain. */
const BUNDLED = [
  '@codemirror',
  '@hono',
  '@lezer',
  '@preact',
  'chokidar',
  'commander',
  'diff',
  'dns-packet',
  'handlebars',
  'hono',
  'ioredis',
  'jose',
  'pino',
  'preact',
  'prom-client',
  'smol-toml',
  'vite',
  'ws',
  'zod',
];

/** Is written when everything else is complete. */
const BUILT = 'dist/man/roster.1';
/** The sources besides those that tsconfig.build.json names. */
const MORE_SOURCES = ['console', 'packaging'];
const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];

function isCurrent() {
  // A build without the development tools has no types.
  const hasTypes = existsSync('dist/client/index.d.ts') || !existsSync('node_modules/typescript');
  if (!existsSync(BUILT) || !hasTypes) return false;
  const { mtimeMs } = statSync(BUILT);
  const { include } = JSON.parse(readFileSync('tsconfig.build.json', 'utf8'));
  const folders = [...include, ...MORE_SOURCES].filter((folder) => existsSync(folder));
  // The time of a folder changes when a file is removed.
  const files = folders.flatMap((folder) => [
    folder,
    ...readdirSync(folder, { recursive: true }).map((name) => join(folder, name)),
  ]);
  return [...SETTINGS, ...files].every((file) => statSync(file).mtimeMs <= mtimeMs);
}

// npm also prepares the checkout for `npm pack` and before each `npx roster`.
if (existsSync('tsconfig.build.json') && !isCurrent()) {
  if (existsSync('node_modules/typescript')) run('npm run build');
  else {
    const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
    const locked = (name) => `--package=${name}@${packages[`node_modules/${name}`].version}`;
    // Types were checked when the change landed; their packages are not installed either.
    const flags = '--noCheck --types "" --declaration false --incremental false';
    run(`npm exec --yes ${locked('typescript')} -- tsc -p tsconfig.build.json ${flags}`);
    const names = Object.keys(packages[''].devDependencies).filter((name) => BUNDLED.includes(name.split('/')[0]));
    const commands = 'node packaging/bundle.mjs && node console/build.mjs';
    run(`npm exec --yes ${names.map(locked).join(' ')} --call "${commands}"`);
  }
  run('node packaging/build.mjs');
}
