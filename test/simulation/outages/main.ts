/** Entry point for `npm run sim:outages`. The exit code is 1 if a check failed. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { findBug } from './bugs.ts';
import { runTasks } from './run-tasks.ts';
import { checkScripts } from './scripts/check-scripts.ts';
import { SCENARIOS, type Task } from './task.ts';

const USAGE = `Usage: npm run sim:outages -- [FLAGS]

  --scenario S   outages (default), rollouts, reloads, routes or scripts
  --script NAME  Run one script from test/simulation/outages/scripts/testdata (repeatable)
  --rewrite      Replace the expected traces of the scripts with the actual ones
  --seeds N      Run N seeds (default: 20)
  --from S       Start at seed S (default: 1)
  --seed S       Run one seed and print its timeline
  --logs         Include the logs in the timeline; with scripts, print the timeline
  --faults A,B   Inject only these faults; with reloads, also list the features to use
  --bug NAME     Plant a bug from test/simulation/outages/bugs.ts, and stop at the first failure
  --instances N  With rollouts: count the requests for one change to N instances
  --digests      Print a digest of each timeline
  --workers W    Number of processes (default: one per core)`;

const { values } = parseArgs({
  options: {
    scenario: { type: 'string', default: 'outages' },
    script: { type: 'string', multiple: true },
    rewrite: { type: 'boolean', default: false },
    instances: { type: 'string' },
    seeds: { type: 'string', default: '20' },
    from: { type: 'string', default: '1' },
    seed: { type: 'string' },
    logs: { type: 'boolean', default: false },
    faults: { type: 'string' },
    bug: { type: 'string' },
    digests: { type: 'boolean', default: false },
    workers: { type: 'string', default: String(availableParallelism()) },
    help: { type: 'boolean', default: false },
  },
});

function readNumber(name: 'seeds' | 'from' | 'seed' | 'workers' | 'instances'): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value > 0) return value;
  console.error(`--${name} must be a positive integer, not ${values[name]}\n\n${USAGE}`);
  process.exit(2);
}

async function main(): Promise<number> {
  if (values.scenario === 'scripts' || values.script !== undefined) {
    const { script: names, rewrite, logs } = values;
    const bug = values.bug === undefined ? undefined : findBug(values.bug).name;
    const seed = values.seed === undefined ? 1 : readNumber('seed');
    return (await checkScripts({ names, seed, bug, rewrite, logs, workers: readNumber('workers') })) ? 0 : 1;
  }
  const instances = values.instances === undefined ? undefined : readNumber('instances');
  const trace = values.seed !== undefined || instances !== undefined;
  const [from, count] = trace
    ? [values.seed === undefined ? 1 : readNumber('seed'), 1]
    : [readNumber('from'), readNumber('seeds')];
  const bug = values.bug === undefined ? undefined : findBug(values.bug);
  const scenario = bug?.scenario ?? SCENARIOS.find((name) => name === values.scenario);
  if (scenario === undefined) throw new Error(`unknown scenario ${values.scenario}; use ${SCENARIOS.join(', ')}`);
  const faults = values.faults?.split(',') ?? bug?.faults;
  const tasks = Array.from(
    { length: count },
    (_, index): Task => ({ seed: from + index, faults, instances, trace }),
  ).values();
  let [passed, failed] = [0, 0];
  const work = async () => {
    for await (const { seed, failure, digest, timeline } of runTasks(tasks, scenario, bug?.name)) {
      for (const line of timeline) if (values.logs || !line.includes(' log: ')) console.log(line);
      if (values.digests) console.log(`seed ${seed} has digest ${digest}`);
      if (failure === undefined) passed++;
      else {
        failed++;
        console.log(`seed ${seed} failed ${failure.message}`);
        if (bug !== undefined) return;
      }
    }
  };
  await Promise.all(Array.from({ length: bug === undefined ? Math.min(readNumber('workers'), count) : 1 }, work));
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

if (values.help) console.log(USAGE);
else process.exitCode = await main();
