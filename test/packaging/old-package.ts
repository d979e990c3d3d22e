import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { buildVersion } from '../e2e/cluster/releases.ts';
import { releaseDir } from '../support/executable.ts';
import { resolveDebianPackagePath } from './debian-package.ts';

const BUILD_TIMEOUT_MS = 1_200_000;

/** Returns a directory with old.deb and new.deb. */
export async function buildPackages(commit: string, version: string): Promise<string> {
  const { folder, remove } = buildVersion(commit);
  onTestFinished(remove);
  const output = join(folder, 'release');
  mkdirSync(output);
  // Tests have no network access, so they cannot download Node.js.
  symlinkSync(join(dirname(releaseDir), 'parts'), join(output, 'parts'));
  const env = { ...process.env, DPKG_DEB_COMPRESSOR_TYPE: 'none' };
  // The script moved in 0.4.0.
  const packageScript = ['packaging/package.mjs', 'packaging/release/package.mjs'].find((path) =>
    existsSync(join(folder, path)),
  )!;
  for (const script of ['console/build.mjs', 'packaging/build.mjs', packageScript]) {
    await promisify(execFile)(process.execPath, [script], { cwd: folder, env, timeout: BUILD_TIMEOUT_MS });
  }
  cpSync(resolveDebianPackagePath(output, version), join(output, 'old.deb'));
  cpSync(resolveDebianPackagePath(), join(output, 'new.deb'));
  return output;
}
