/** Builds earlier releases from the history of the repository, to run them beside this one. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { atExit } from './at-exit.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const BUILD_TIMEOUT_MS = 100_000;
const EMIT_ONLY = ['--noCheck', '--declaration', 'false', '--sourceMap', 'false'];

export interface Release {
  readonly folder: string;
  /** The compiled `roster`. */
  readonly main: string;
  remove(): void;
}

/** Whether the sources of the commit are here. They are missing in an archive and in a shallow clone. */
export function hasRelease(commit: string): boolean {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** Compiles the commit with the packages of this checkout. */
export function buildRelease(commit: string): Release {
  const folder = mkdtempSync(join(tmpdir(), `roster-${commit}-`));
  const forget = atExit(() => rmSync(folder, { recursive: true, force: true }));
  const archive = join(folder, 'sources.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: ROOT });
  execFileSync('tar', ['-xf', archive, '-C', folder]);
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
  execFileSync(process.execPath, [tsc, '-p', 'tsconfig.build.json', ...EMIT_ONLY], {
    cwd: folder,
    timeout: BUILD_TIMEOUT_MS,
  });
  // Since 0.2.0, worker threads exist only as bundles.
  const bundle = join(folder, 'packaging/bundle.mjs');
  if (existsSync(bundle)) execFileSync(process.execPath, [bundle], { cwd: folder, timeout: BUILD_TIMEOUT_MS });
  return {
    folder,
    main: join(folder, 'dist/server/main.js'),
    remove() {
      rmSync(folder, { recursive: true, force: true });
      forget();
    },
  };
}
