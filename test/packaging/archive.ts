import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { NPM_OFFLINE_ENV } from '../support/offline.ts';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));
const run = promisify(execFile);
const env = { ...process.env, ...NPM_OFFLINE_ENV };

/** Packs the compiled package, as `npm pack` does after its build, and returns the path of the archive. */
export async function packArchive(directory: string): Promise<string> {
  const args = ['pack', '--ignore-scripts', '--json', '--pack-destination', directory];
  const { stdout } = await run('npm', args, { cwd: PACKAGE_ROOT, env, maxBuffer: 1 << 26 });
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  return join(directory, filename);
}

/** Runs `npm install` in `project`, with packages from npm's cache. */
export async function installOffline(project: string, ...args: string[]): Promise<void> {
  await run('npm', ['install', ...args], { cwd: project, env });
}
