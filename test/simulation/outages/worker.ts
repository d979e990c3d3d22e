/**
 * Worker process that runs seeds on request. Its arguments are the scenario and, optionally, a bug to plant before the
 * product is loaded.
 */
import { Prng } from '../../../core/util/prng.ts';
import { installPatches, type Patch } from '../cluster/patch-loader.ts';
import { Violation } from '../cluster/violation.ts';
import { findBug } from './bugs.ts';
import { formatTime, Journal } from './journal.ts';
import { installPlatform, resetPlatform } from './platform/install.ts';
import { nowMs, simulate } from './platform/scheduler.ts';
import { SEAMS } from './reloads/seams.ts';
import type { Outcome, Scenario, Task } from './task.ts';

/** Replaces dynamic imports with static ones, because a dynamic import completes at an arbitrary virtual time. */
const STATIC_IMPORTS: readonly Patch[] = [
  { file: 'client/config/config', find: "await import('./release-subscription.js')", replace: 'subscriptions' },
  {
    file: 'client/config/config',
    find: 'export const LAYERS_MAX',
    replace: 'import * as subscriptions from "./release-subscription.js"; export const LAYERS_MAX',
  },
];

const FILE_BACKEND_SEAM: Patch = {
  file: 'confd/keys/backends/files',
  find: 'watcher = watch(',
  replace: 'watcher = globalThis.simulated.watch(',
};

const [scenario, bug] = process.argv.slice(2);
const patches = [
  ...STATIC_IMPORTS,
  ...(scenario === 'outages' ? [] : SEAMS),
  ...(scenario === 'scripts' ? [FILE_BACKEND_SEAM] : []),
  ...(bug === undefined ? [] : findBug(bug).patches),
];
installPatches(patches);
installPlatform();

const loaders = {
  outages: () => import('./scenario.ts'),
  rollouts: () => import('./rollouts/scenario.ts'),
  routes: () => import('./routes/scenario.ts'),
  reloads: () => import('./reloads/scenario.ts'),
  scripts: () => import('./scripts/scenario.ts'),
};
const { run } = await loaders[scenario as Scenario]();
const { STORE_HOST } = await import('./system/store.ts');

async function runSeed(task: Task): Promise<Outcome> {
  const { seed, trace } = task;
  const journal = new Journal();
  let failure: Outcome['failure'];
  let output: string | undefined;
  resetPlatform(seed);
  // Skip stack traces unless tracing, because every timeout and failed check creates an error.
  Error.stackTraceLimit = trace ? 10 : 0;
  try {
    // The operator runs on the store's host, so it is never partitioned from the store.
    await simulate(STORE_HOST, async () => {
      output = (await run(new Prng(seed), task, journal)) ?? undefined;
    });
  } catch (error) {
    const isViolation = error instanceof Violation;
    const text = isViolation ? error.message : `error: ${(error as Error).stack}`;
    failure = { checker: isViolation ? error.checker : 'error', message: `at ${formatTime(nowMs())}, ${text}` };
  }
  return { seed, failure, digest: journal.digest, timeline: trace ? journal.lines : [], output };
}

process.on('message', (task: Task) => void runSeed(task).then((outcome) => process.send!(outcome)));
process.on('disconnect', () => process.exit());
