/** Runs the scripts in testdata/ in workers, and compares or rewrites their expected traces. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { unifiedDiff } from '../../../../confd/targets/diff.ts';
import { runTasks } from '../run-tasks.ts';
import type { Outcome, Task } from '../task.ts';

/** Relative to the repository, because the compiled simulator can be anywhere. */
const DIRECTORY = 'test/simulation/outages/scripts/testdata';

export interface ScriptOptions {
  /** Default: all scripts. */
  readonly names: readonly string[] | undefined;
  readonly seed: number;
  readonly bug: string | undefined;
  readonly rewrite: boolean;
  readonly logs: boolean;
  readonly workers: number;
}

export const listScripts = (): string[] =>
  readdirSync(DIRECTORY)
    .filter((file) => file.endsWith('.txt'))
    .map((file) => basename(file, '.txt'));

/** Resolves to whether all scripts have passed. */
export async function checkScripts({ names, seed, bug, rewrite, logs, workers }: ScriptOptions): Promise<boolean> {
  const paths = (names ?? listScripts()).map((name) => join(DIRECTORY, `${basename(name, '.txt')}.txt`));
  const pending = paths.values();
  let failed = 0;
  const judge = (path: string, script: string, { failure, output = script, timeline }: Outcome): void => {
    for (const line of timeline) console.log(line);
    if (failure === undefined && output === script) return;
    if (failure === undefined && rewrite) {
      writeFileSync(path, output);
      return;
    }
    if (failure !== undefined) console.log(`${path} failed ${failure.message}`);
    else console.log(unifiedDiff(script, output, `${path} (expected)`, `${path} (actual)`));
    failed++;
  };
  const work = async () => {
    const current = { path: '', script: '' };
    const tasks = pending.map((path): Task => {
      Object.assign(current, { path, script: readFileSync(path, 'utf8') });
      return { seed, script: current.script, trace: logs };
    });
    for await (const outcome of runTasks(tasks, 'scripts', bug)) judge(current.path, current.script, outcome);
  };
  await Promise.all(Array.from({ length: Math.min(workers, paths.length) }, work));
  console.log(`${paths.length - failed} passed, ${failed} failed`);
  return failed === 0;
}
