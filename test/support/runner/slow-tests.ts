import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { listTests } from './test-files.ts';

/** Tests that use real clusters or compare against etcd. */
const SLOW_DIRECTORIES = /^test\/(?:e2e|compatibility\/(?!consumers)[^/]+)\//;

/** Their callers run an agent, a renderer or another program in real time, and these spawn commands. */
const PROGRAM_HELPERS = ['test/support/embedded.ts', 'test/support/peers.ts'];

/** Whether `file`, or any test helper it imports, spawns other processes. */
function startsProcesses(file: string, seen = new Set<string>()): boolean {
  if (PROGRAM_HELPERS.includes(file)) return true;
  if (seen.has(file)) return false;
  seen.add(file);
  const text = readFileSync(file, 'utf8');
  if (text.includes("from 'node:child_process'")) return true;
  const helpers = [...text.matchAll(/ from '(\.[^']+)'/g)].map(([, path]) => join(dirname(file), path!));
  return helpers.some((helper) => helper.startsWith('test/') && startsProcesses(helper, seen));
}

/** Lists the test files that `npm run test:slow` runs and `npm test` excludes: those that spawn other processes. */
export function listSlowTests(): string[] {
  return listTests().filter((file) => SLOW_DIRECTORIES.test(file) || startsProcesses(file));
}
