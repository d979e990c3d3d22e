/** Builds earlier versions from the Git history, so that they can run alongside the current version. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { DOWNLOADS } from '../../support/download-cache.mjs';
import { findDownload } from '../../support/offline.ts';
import { atExit } from './at-exit.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const BUILD_TIMEOUT_MS = 100_000;
const EMIT_ONLY_FLAGS = ['--noCheck', '--declaration', 'false', '--sourceMap', 'false'];

export interface VersionBuild {
  readonly folder: string;
  /** Path to the compiled `roster` entry point. */
  readonly main: string;
  remove(): void;
}

/** Whether the commit and its packages exist locally. The commit is missing from source archives and shallow clones. */
export function hasCommit(commit: string): boolean {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' });
  } catch {
    return false;
  }
  return findDownload('releasedPackages') !== undefined;
}

/** Compiles the commit with the packages of the last released version. Each caller gets its own copy. */
export function buildVersion(commit: string): VersionBuild {
  const dir = mkdtempSync(join(tmpdir(), `roster-${commit}-`));
  const unregisterCleanup = atExit(() => rmSync(dir, { recursive: true, force: true }));
  const cached = process.env.ROSTER_TEST_CACHE && join(process.env.ROSTER_TEST_CACHE, `${commit}.tar`);
  if (cached && existsSync(cached)) execFileSync('tar', ['-xf', cached, '-C', dir]);
  else {
    compile(commit, dir);
    if (cached) {
      // Another test process may look for the archive at any moment.
      execFileSync('tar', ['-cf', `${cached}.${process.pid}`, '-C', dir, '.']);
      renameSync(`${cached}.${process.pid}`, cached);
    }
  }
  return {
    folder: dir,
    main: join(dir, 'dist/server/main.js'),
    remove() {
      rmSync(dir, { recursive: true, force: true });
      unregisterCleanup();
    },
  };
}

function compile(commit: string, dir: string): void {
  const archive = join(dir, 'sources.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: ROOT });
  execFileSync('tar', ['-xf', archive, '-C', dir]);
  rmSync(archive);
  symlinkSync(join(DOWNLOADS.releasedPackages, 'node_modules'), join(dir, 'node_modules'));
  const tsc = join(dir, 'node_modules/typescript/bin/tsc');
  execFileSync(process.execPath, [tsc, '-p', 'tsconfig.build.json', ...EMIT_ONLY_FLAGS], {
    cwd: dir,
    timeout: BUILD_TIMEOUT_MS,
  });
  // Worker threads exist only as bundles, except in the first commits.
  const bundle = join(dir, 'packaging/bundle.mjs');
  if (existsSync(bundle)) execFileSync(process.execPath, [bundle], { cwd: dir, timeout: BUILD_TIMEOUT_MS });
}
