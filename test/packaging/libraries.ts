import { execFileSync } from 'node:child_process';
import { machine } from 'node:os';

/**
 * Returns the paths of the loader and the shared libraries that `program` needs. Prefers the distribution's libraries to
 * those of a separately installed compiler, which the loader of another root file system would not find.
 */
export function listLibraries(program: string): string[] {
  const env = { ...process.env, LD_LIBRARY_PATH: `/lib/${machine()}-linux-gnu` };
  return execFileSync('ldd', [program], { encoding: 'utf8', env }).match(/\/\S+(?= \()/g) ?? [];
}
