/**
 * Downloads the packages that the slow tests install, because those tests have no network access. Run it after `npm
 * ci`; it fetches only what is missing. A failed download prints a notice and causes its tests to be skipped, unless
 * ROSTER_REQUIRE_PEERS is set, in which case it is an error.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ARCHIVE_PROJECT, DEBIAN, DOWNLOADS, EXAMPLE_DEBIAN } from './download-cache.mjs';
import { LAST_RELEASED } from './released-versions.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const TIMEOUT_MS = 15 * 60_000;
const NPM_FLAGS = ['--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', '--include=dev'];
const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` };

const note = (text) => process.stderr.write(`downloads: ${text}\n`);
const isInstalled = (program) => spawnSync('sh', ['-c', `command -v ${program}`], { env }).status === 0;

function run(program, args, cwd) {
  return execFileSync(program, args, { cwd, env, encoding: 'utf8', stdio: 'pipe', timeout: TIMEOUT_MS });
}

function withTempDirectory(prefix, action) {
  const directory = mkdtempSync(prefix);
  try {
    action(directory);
  } finally {
    // An interrupted debootstrap leaves file systems mounted.
    if (process.platform === 'linux') run('rm', ['-rf', '--one-file-system', directory]);
    else rmSync(directory, { recursive: true, force: true });
  }
}

/**
 * Creates `path` if it is missing. `create` writes to a temporary name first so that tests never see a partial result.
 */
function createAtomically(path, create) {
  if (existsSync(path)) return;
  note(`creating ${path}`);
  mkdirSync(dirname(path), { recursive: true });
  withTempDirectory(`${path}.partial-`, (directory) => {
    create(join(directory, 'new'));
    // A concurrent run may have finished first.
    if (!existsSync(path)) renameSync(join(directory, 'new'), path);
  });
}

function installArchiveDependencies(...flags) {
  withTempDirectory(join(tmpdir(), 'roster-downloads-'), (project) => {
    writeFileSync(join(project, 'package.json'), JSON.stringify(ARCHIVE_PROJECT));
    run('npm', ['install', ...NPM_FLAGS, ...flags], project);
  });
}

function installLockedPackages(...flags) {
  withTempDirectory(join(tmpdir(), 'roster-downloads-'), (project) => {
    for (const name of ['package.json', 'package-lock.json']) copyFileSync(join(ROOT, name), join(project, name));
    run('npm', ['ci', ...NPM_FLAGS, ...flags], project);
  });
}

/** True after `npm ci`. If npm changes its cache layout, the only cost is a redundant install. */
function areLockedPackagesCached() {
  const content = join(run('npm', ['config', 'get', 'cache'], ROOT).trim(), '_cacache/content-v2');
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  return Object.entries(packages).every(([path, { integrity, optional }]) => {
    if (integrity === undefined || (optional && !existsSync(join(ROOT, path)))) return true;
    const [algorithm, digest] = integrity.split('-');
    const hex = Buffer.from(digest, 'base64').toString('hex');
    return existsSync(join(content, algorithm, hex.slice(0, 2), hex.slice(2, 4), hex.slice(4)));
  });
}

function fillNpmCache() {
  if (!areLockedPackagesCached()) {
    note("adding the locked packages to npm's cache");
    installLockedPackages();
  }
  // Always run this: since the last run, another npm command may have cached a newer version's metadata without its
  // tarball.
  installArchiveDependencies();
  mkdirSync(dirname(DOWNLOADS.npm), { recursive: true });
  writeFileSync(DOWNLOADS.npm, '');
}

function installReleasedPackages() {
  const { commit } = LAST_RELEASED;
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status !== 0)
    return note(`skipping the packages of ${commit}, which is not in this checkout`);
  createAtomically(DOWNLOADS.releasedPackages, (project) => {
    mkdirSync(project);
    for (const name of ['package.json', 'package-lock.json'])
      writeFileSync(join(project, name), run('git', ['show', `${commit}:${name}`], ROOT));
    run('npm', ['ci', ...NPM_FLAGS], project);
  });
}

function createImageCache() {
  createAtomically(DOWNLOADS.imageCache, (cache) => installArchiveDependencies('--cache', cache));
}

function createBuildCache() {
  createAtomically(DOWNLOADS.buildCache, (cache) => {
    installLockedPackages('--cache', cache);
    installArchiveDependencies('--cache', cache);
  });
}

function createDebianRoot(path, { suite, packages }) {
  if (existsSync(path)) return;
  // Prefer mmdebstrap, which uses a fraction of the CPU time.
  const program = ['mmdebstrap', 'debootstrap'].find(isInstalled);
  if (program === undefined) return note('skipping the Debian root: apt-get install mmdebstrap');
  const flags = [`--variant=${program === 'mmdebstrap' ? 'essential' : 'minbase'}`, `--include=${packages}`];
  createAtomically(path, (root) => run(program, [...flags, suite, root, 'http://deb.debian.org/debian']));
}

const isRoot = process.platform === 'linux' && process.getuid() === 0;
if (!isRoot) note('skipping the Debian root and the packages for container images: their tests need root on Linux');
const downloads = [fillNpmCache, installReleasedPackages];
if (isRoot) downloads.push(createImageCache, () => createDebianRoot(DOWNLOADS.debianRoot, DEBIAN));
if (isRoot && process.env.ROSTER_TEST_TIER === 'soak')
  downloads.push(createBuildCache, () => createDebianRoot(DOWNLOADS.exampleRoot, EXAMPLE_DEBIAN));
for (const download of downloads) {
  try {
    download();
  } catch (error) {
    note(`${error.message}\n${error.stdout ?? ''}`.trim());
    if (process.env.ROSTER_REQUIRE_PEERS) process.exitCode = 1;
  }
}
