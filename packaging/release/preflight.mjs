/** The checks that run before a release is built. Each throws an error that says what to do. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readCurrentCommit } from '../commit.mjs';
import { canRun, describeEmulator, describeStrip } from '../executable/toolchain.mjs';
import { findVersionMismatches } from './versions.mjs';

const formatList = (lines) => lines.map((line) => `\n  ${line}`).join('');

export function checkWorkingTree(root) {
  if (readCurrentCommit() === '') throw new Error(`${root} is not a Git checkout; clone the repository`);
  const status = execFileSync('git', ['status', '--porcelain', '--untracked-files=normal'], {
    cwd: root,
    encoding: 'utf8',
  });
  if (status === '') return;
  const changes = formatList(status.trimEnd().split('\n'));
  throw new Error(
    `the working tree has uncommitted changes; commit them or run git stash --include-untracked:${changes}`,
  );
}

export function checkVersions(root, version) {
  const mismatches = findVersionMismatches(version, (path) => readFileSync(join(root, path), 'utf8'));
  if (mismatches.length === 0) return;
  throw new Error(`package.json has version ${version}; set it in these files and commit:${formatList(mismatches)}`);
}

/** `npm run package` skips a step when its tool is missing, but a release must not depend on what is installed. */
export function checkTools(architectures) {
  if (!canRun('apt-get')) throw new Error('apt-get is not installed; build the release on Debian 12');
  const missing = architectures.flatMap((arch) => {
    const strip = describeStrip(arch);
    const { command, libraries, packages } = describeEmulator(arch);
    const hasEmulator = command.length === 0 || (canRun(...command) && libraries.every(existsSync));
    return [...(canRun(strip.program) ? [] : [strip.packages]), ...(hasEmulator ? [] : [packages])];
  });
  if (missing.length > 0) throw new Error(`build tools are missing; run apt-get install ${missing.join(' ')}`);
}
