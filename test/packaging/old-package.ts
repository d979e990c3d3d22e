import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { buildVersion } from '../e2e/cluster/releases.ts';
import { releaseDir } from '../support/executable.ts';
import { LAST_RELEASED } from '../support/released-versions.ts';
import { resolveDebianPackagePath } from './debian-package.ts';

const BUILD_TIMEOUT_MS = 1_200_000;

/** Returns a directory with old.deb, the package of the last released version, and new.deb. */
export async function buildPackages(): Promise<string> {
  const { commit, version } = LAST_RELEASED;
  const { folder, remove } = buildVersion(commit);
  onTestFinished(remove);
  const output = join(folder, 'release');
  mkdirSync(output);
  // Tests have no network access, so they cannot download Node.js.
  symlinkSync(join(dirname(releaseDir), 'parts'), join(output, 'parts'));
  const env = { ...process.env, DPKG_DEB_COMPRESSOR_TYPE: 'none' };
  for (const script of ['console/build.mjs', 'packaging/build.mjs', 'packaging/release/package.mjs']) {
    await promisify(execFile)(process.execPath, [script], { cwd: folder, env, timeout: BUILD_TIMEOUT_MS });
  }
  cpSync(resolveDebianPackagePath(output, version), join(output, 'old.deb'));
  cpSync(resolveDebianPackagePath(), join(output, 'new.deb'));
  return output;
}
