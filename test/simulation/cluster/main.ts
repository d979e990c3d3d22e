/**
 * Entry point for `npm run sim`. Runs many seeds on all CPUs, replays one seed with a trace, or searches for the
 * planted bugs. Output is human-readable; the exit code is 1 if a check failed.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { searchForBug } from './bug-search.ts';
import { findPlantedBug, PLANTED_BUGS } from './planted-bugs.ts';
import { type Outcome, runSeed, type Task } from './seed-run.ts';
import { deriveSettings, type Settings } from './settings.ts';
import { Sweep } from './sweep.ts';
import { WorkerPool } from './workers.ts';

const USAGE = `npm run sim -- [--seeds N] [--from S] [--workers W] [--settings JSON] [--no-shrink]   N runs, from seed S on
npm run sim -- --seed N [--settings JSON] [--trace] [--canary NAME]   one run again
npm run sim -- --canaries [--only TEXT] [--schedules N] [--workers W]  each known bug put back, and found`;

const DEFAULT_SEED_COUNT = 200;

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: String(DEFAULT_SEED_COUNT) },
    from: { type: 'string', default: '1' },
    workers: { type: 'string', default: String(availableParallelism()) },
    'no-shrink': { type: 'boolean', default: false },
    seed: { type: 'string' },
    settings: { type: 'string', default: '{}' },
    trace: { type: 'boolean', default: false },
    canary: { type: 'string' },
    canaries: { type: 'boolean', default: false },
    only: { type: 'string', default: '' },
    schedules: { type: 'string', default: '1000000' },
    help: { type: 'boolean', default: false },
  },
});

function readNumberFlag(name: 'seeds' | 'from' | 'workers' | 'seed' | 'schedules'): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  console.error(`--${name} takes a number, not ${values[name]}\n${USAGE}`);
  process.exit(2);
}

async function runSweep(): Promise<boolean> {
  const sweep = new Sweep({
    seeds: readNumberFlag('seeds'),
    from: readNumberFlag('from'),
    settings: JSON.parse(values.settings) as Partial<Settings>,
    workers: readNumberFlag('workers'),
    shouldShrink: !values['no-shrink'],
    print: console.log,
  });
  return sweep.run();
}

/** Runs the seed in-process so that a debugger can attach. */
async function runSingleSeed(): Promise<boolean> {
  const seed = readNumberFlag('seed');
  const overrides = JSON.parse(values.settings) as Partial<Settings>;
  if (values.trace) console.log(JSON.stringify({ ...deriveSettings(seed), ...overrides }));
  const task = { seed, settings: overrides, trace: values.trace };
  const outcome = values.canary === undefined ? runSeed(task) : await runWithPlantedBug(values.canary, task);
  console.log(outcome.ok ? JSON.stringify(outcome) : `seed ${seed} fails: ${outcome.message}`);
  return outcome.ok;
}

async function runWithPlantedBug(bugName: string, task: Task): Promise<Outcome> {
  const workers = new WorkerPool(1, findPlantedBug(bugName).name);
  try {
    return await workers.run(task);
  } finally {
    workers.close();
  }
}

async function searchPlantedBugs(): Promise<boolean> {
  const selected = PLANTED_BUGS.filter(({ name }) => name.includes(values.only));
  let missed = 0;
  let schedules = 0;
  for (const bug of selected) {
    const schedulesMax = Math.min(bug.schedulesMax, readNumberFlag('schedules'));
    const found = await searchForBug({ ...bug, schedulesMax }, readNumberFlag('workers'));
    schedules += found.schedules;
    if (!found.ok) missed++;
    console.log(`${found.ok ? String(found.schedules).padStart(5) : ' none'}  ${bug.name}: ${found.text}`);
  }
  console.log(`${selected.length - missed} of ${selected.length} found in ${schedules} schedules`);
  return missed === 0;
}

if (values.help) console.log(USAGE);
else {
  const ok = await (values.canaries ? searchPlantedBugs() : values.seed === undefined ? runSweep() : runSingleSeed());
  process.exitCode = ok ? 0 : 1;
}
