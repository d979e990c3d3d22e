/** `npm run release`: builds everything that a version publishes. Does not require root, and publishes nothing. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { readCurrentCommit } from '../commit.mjs';
import { ARCHITECTURES, buildArtifacts } from './artifacts.mjs';
import { formatReleaseNotes } from './notes.mjs';
import { checkTools, checkVersions, checkWorkingTree } from './preflight.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));

const HELP = `usage: npm run release -- [flags]

Builds the checked-out commit into release/VERSION/: a Debian package, a tarball
and a container image for x64 and arm64, the npm package, SBOMs, release notes
and checksums. Requires Debian 12 and a clean working tree.

  --node-archives DIR  directory of unpacked nodejs.org archives for both
                       architectures; see npm run package -- --help
`;

const OPTIONS = { 'node-archives': { type: 'string' }, help: { type: 'boolean', short: 'h' } };

function release({ 'node-archives': nodeArchives }) {
  const read = (path) => readFileSync(join(root, path), 'utf8');
  const { version } = JSON.parse(read('package.json'));
  checkWorkingTree(root);
  checkVersions(root, version);
  const commit = readCurrentCommit();
  const notes = formatReleaseNotes(read('CHANGELOG.md'), version, commit);
  checkTools(ARCHITECTURES);

  const output = join(root, 'release', version);
  const packageFlags = nodeArchives === undefined ? [] : ['--node-archives', resolve(nodeArchives)];
  const onStep = (text) => process.stderr.write(`${`${Math.round(process.uptime())} s`.padStart(6)}  ${text}\n`);
  buildArtifacts({ root, commit, version, notes, output, packageFlags, onStep });
  onStep('done');
  for (const name of readdirSync(output)) process.stdout.write(`${join(output, name)}\n`);
}

try {
  const { values } = parseArgs({ options: OPTIONS });
  if (values.help) process.stdout.write(HELP);
  else release(values);
} catch (error) {
  process.stderr.write(`cannot build the release: ${error.message}\n`);
  process.exitCode = 1;
}
