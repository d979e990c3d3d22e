/** Runs the programs of any version, given the directory that contains its `package.json` and `dist`. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

export type Program = 'roster' | 'rosterctl';
/** Runs a command that exits on its own, and resolves with its output. */
export type Run = (program: Program, args: readonly string[]) => Promise<string>;

export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly bin: Readonly<Record<Program, string>>;
  readonly exports: Readonly<Record<string, { readonly default: string }>>;
}

const COMMAND_TIMEOUT_MS = 60_000;

export function readManifest(build: string): Manifest {
  return JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'));
}

export function findProgram(build: string, program: Program): string {
  return join(build, readManifest(build).bin[program]);
}

/** The environment is empty, because the programs read their flags from environment variables too. */
export function createRunner(build: string): Run {
  return async (program, args) => {
    const options = { env: {}, timeout: COMMAND_TIMEOUT_MS };
    return (await promisify(execFile)(process.execPath, [findProgram(build, program), ...args], options)).stdout;
  };
}
