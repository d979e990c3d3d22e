/**
 * `npm run build`: runs each step whose inputs have changed. npm also runs this script for `npm pack` and before every
 * `npx roster`, so a no-op build must be fast. It compares file contents because copies and checkouts change
 * modification times.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readCurrentCommit } from './commit.mjs';
import { readInventory } from './inventory.mjs';
import { formatSbom, SBOM_FILE } from './sbom.mjs';
import { installTools } from './tools.mjs';

process.chdir(fileURLToPath(new URL('..', import.meta.url)));

const OUTPUT_HASHES = 'dist/.build/outputs.json';
const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));
const { include, compilerOptions } = readJson('tsconfig.build.json');
const hasTools = existsSync('node_modules/typescript');

const configFiles = readdirSync('.').filter((name) => /^(?:package|tsconfig).*\.json$/.test(name));
const sources = include.flatMap(listFiles);
// The documentation site is not an input, and has its own node_modules.
const scripts = readdirSync('packaging', { withFileTypes: true })
  .filter(({ name }) => name !== 'site')
  .flatMap((entry) => (entry.isDirectory() ? listFiles(join('packaging', entry.name)) : join('packaging', entry.name)))
  .filter((path) => path.endsWith('.mjs'));
const consoleSources = listFiles('console');
const listBundledSources = (name) => readInventory(name)?.sources ?? [];

/** Build steps, in order. A step also runs whenever the step named in its `after` field runs. */
const STEPS = [
  { name: 'compile', inputs: () => sources, run: compile },
  {
    name: 'bundle',
    after: 'compile',
    inputs: () => [...scripts, ...listBundledSources('programs'), ...listBundledSources('threads')],
    commit: readCurrentCommit(),
    run: (tools) => runNode(tools, 'packaging/bundle.mjs'),
  },
  {
    name: 'console',
    stamp: 'dist/console/.inputs',
    inputs: () => [...scripts, ...consoleSources, ...listBundledSources('console')],
    run: (tools) => runNode(tools, 'console/build.mjs'),
  },
  { name: 'manuals', after: 'bundle', inputs: () => [], run: (tools) => runNode(tools, 'packaging/manuals.mjs') },
].map((step) => ({ stamp: `dist/.build/${step.name}`, ...step }));

function listFiles(directory) {
  if (!existsSync(directory)) return [];
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isDirectory())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

const hash = (data) => createHash('sha256').update(data).digest('hex');
const hashFile = (path) => (existsSync(path) ? hash(readFileSync(path)) : 'missing');

/** Each input is hashed once, before any step runs, so that a file edited during the build triggers another build. */
const inputHashes = new Map();
function hashInputs({ inputs, commit }) {
  const paths = [...new Set([...configFiles, ...inputs()])].sort();
  for (const path of paths) if (!inputHashes.has(path)) inputHashes.set(path, hashFile(path));
  return hash(JSON.stringify([commit, paths.map((path) => [path, inputHashes.get(path)])]));
}

/** The installed versions can lag behind the lockfile. */
function hashInstalledVersions() {
  const manifests = Object.keys(readJson('package-lock.json').packages).map((path) => join(path, 'package.json'));
  return hash(manifests.map((path) => (existsSync(path) ? readJson(path).version : '')).join());
}

function isCurrent(step, installed) {
  const inputs = hashInputs(step);
  if (!existsSync(step.stamp)) return false;
  const stamp = readFileSync(step.stamp, 'utf8').split('\n');
  // Uninstalling the dev dependencies does not invalidate the build output.
  return stamp[0] === inputs && (!hasTools || stamp[1] === installed);
}

/** Excludes the files that the simulator and the type checker keep in `dist`. */
const listOutputs = () => listFiles('dist').filter((path) => !/^dist[\\/](?:sim[\\/]|\.[^\\/]*$)/.test(path));

function hasModifiedOutputs() {
  if (!existsSync(OUTPUT_HASHES)) return false;
  return Object.entries(readJson(OUTPUT_HASHES)).some(([path, expected]) => hashFile(path) !== expected);
}

function runNode(tools, ...args) {
  const env = { ...process.env, PATH: `${join(tools, 'node_modules/.bin')}${delimiter}${process.env.PATH}` };
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit', env });
  if (status !== 0) process.exit(status ?? 1);
}

function compile(tools) {
  // tsc leaves the output of deleted sources behind, and the npm tarball would ship their declarations.
  for (const path of listOutputs()) {
    const [, name] = /^dist[\\/](.*)\.js\.map$/.exec(path) ?? [];
    if (name === undefined || existsSync(`${name}.ts`)) continue;
    for (const suffix of ['.js', '.d.ts', '.d.cts', '.js.map']) rmSync(`dist/${name}${suffix}`, { force: true });
  }
  // Without dev dependencies, the type packages are missing. Types were already checked when the change landed.
  const flags = hasTools ? [] : ['--noCheck', '--types', '', '--declaration', 'false', '--incremental', 'false'];
  runNode(tools, join(tools, 'node_modules/typescript/bin/tsc'), '-p', 'tsconfig.build.json', ...flags);
}

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function build() {
  const installed = hashInstalledVersions();
  const isDamaged = hasModifiedOutputs();
  const stale = [];
  for (const step of STEPS)
    if (!isCurrent(step, installed) || isDamaged || stale.some(({ name }) => name === step.after)) stale.push(step);
  if (stale.length === 0 && existsSync(OUTPUT_HASHES)) return;

  const tools = hasTools ? process.cwd() : installTools([...sources, ...scripts, ...consoleSources]);
  // The incremental compiler assumes that its earlier output is still there.
  if (isDamaged || !hasTools) rmSync(compilerOptions.tsBuildInfoFile, { force: true });
  // Remove the stamps first, so that a failed or interrupted build never looks up to date.
  for (const path of [...stale.map(({ stamp }) => stamp), OUTPUT_HASHES]) rmSync(path, { force: true });
  for (const step of stale) {
    step.run(tools);
    write(step.stamp, `${hashInputs(step)}\n${installed}\n`);
  }
  const components = ['programs', 'threads', 'console'].flatMap((name) => readInventory(name).components);
  write(join('dist', SBOM_FILE), formatSbom(components));
  write(OUTPUT_HASHES, JSON.stringify(Object.fromEntries(listOutputs().map((path) => [path, hashFile(path)]))));
}

build();
