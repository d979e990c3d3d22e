/**
 * Compiles the simulator to JavaScript in a temporary directory, so that tests can run it from the command line and
 * patch its source.
 */
import { execFile } from 'node:child_process';
import { copyFile, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

export interface CommandResult {
  code: number;
  output: string;
}

export interface CompiledSimulator {
  readonly folder: string;
  /** Runs `npm run sim -- ARGS`, or `npm run sim:issuer -- ARGS`. */
  runSimulator(...args: string[]): Promise<CommandResult>;
  remove(): Promise<void>;
}

export async function compileSimulator(name: 'cluster' | 'issuer' = 'cluster'): Promise<CompiledSimulator> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-sim-'));
  const tsc = join(ROOT, 'node_modules', '.bin', 'tsc');
  // Skip type checking, which `npm run check` covers.
  const options = ['--noCheck', '--outDir', directory, '--tsBuildInfoFile', join(directory, '.tsbuildinfo')];
  await run(tsc, ['-p', join(ROOT, 'test', 'simulation', name, 'tsconfig.json'), ...options]);
  // package.json marks the output as ES modules.
  await copyFile(join(ROOT, 'package.json'), join(directory, 'package.json'));
  await symlink(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  return {
    folder: directory,
    async runSimulator(...args) {
      const main = join(directory, 'test', 'simulation', name, 'main.js');
      try {
        const { stdout, stderr } = await run(process.execPath, [main, ...args], { maxBuffer: OUTPUT_BYTES_MAX });
        return { code: 0, output: stdout + stderr };
      } catch (error) {
        const { code, stdout, stderr } = error as { code: number; stdout: string; stderr: string };
        return { code, output: `${stdout}${stderr}` };
      }
    },
    remove: () => rm(directory, { recursive: true, force: true }),
  };
}
