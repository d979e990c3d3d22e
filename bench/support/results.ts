/** Stores suite results under bench/results/, as `2026-11-22T1930.json`, or `...-quick.json` for quick runs. */
import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { BenchmarkResults } from './measurement.ts';

export const RESULTS_DIRECTORY = 'bench/results';

/** Returns the path of the saved file. */
export async function saveResults(results: BenchmarkResults, directory = RESULTS_DIRECTORY): Promise<string> {
  await mkdir(directory, { recursive: true });
  const name = `${results.startedAt.slice(0, 16).replaceAll(':', '')}${results.quick ? '-quick' : ''}.json`;
  const path = join(directory, name);
  await writeFile(path, `${JSON.stringify(results, roundFloats, 2)}\n`);
  await formatFile(path);
  return path;
}

/**
 * Formats a file so that it passes `npm run check`. Ignores errors, because the formatter may be missing or may reject
 * files outside the project.
 */
export async function formatFile(path: string): Promise<void> {
  await promisify(execFile)(join('node_modules', '.bin', 'biome'), ['format', '--write', path]).catch(() => {});
}

/**
 * JSON replacer that rounds non-integers to four significant digits, which is already beyond the measurements'
 * precision.
 */
function roundFloats(_key: string, value: unknown): unknown {
  return typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(4)) : value;
}

export async function readResults(path: string): Promise<BenchmarkResults> {
  return JSON.parse(await readFile(path, 'utf8')) as BenchmarkResults;
}

/** Returns the path of the latest full run, or undefined if there is none. */
export async function findLatestResults(directory = RESULTS_DIRECTORY): Promise<string | undefined> {
  const names = await readdir(directory).catch(() => []);
  const full = names.filter((name) => name.endsWith('.json') && !name.endsWith('-quick.json')).sort();
  const newest = full.at(-1);
  return newest === undefined ? undefined : join(directory, newest);
}
